/** Injects faults into one role of a running cluster, for tests: add, list and heal. See proto/synod/v1/fault.proto. */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { readFault, writeFault } from '#shared/wire/codec/fault.ts';
import type { Fault } from '#shared/wire/codec/fault.ts';
import { FaultServiceService } from '#shared/wire/gen/synod/v1/fault_service.ts';
import { clientHeader } from './client.ts';
import { errorReader } from './errors.ts';
import { asOperator } from './local-clusters.ts';
import { securedBy } from './tls.ts';
import type { TlsFiles } from './tls.ts';

export type { Fault, FaultAction, FaultDirection, FaultPeer } from '#shared/wire/codec/fault.ts';

/** A fault to inject. By default, the member generates its id, and it lasts until it is healed. */
export type NewFault = Pick<Fault, 'action' | 'peers' | 'direction'> & Partial<Pick<Fault, 'id' | 'forMs'>>;

export interface FaultsInForce {
  /** The active faults, oldest first. `forMs` is the remaining time, or 0 for a fault that lasts until it is healed. */
  readonly faults: readonly Fault[];
  /** Messages dropped and delayed since the process started. */
  readonly messagesDropped: number;
  readonly messagesDelayed: number;
  /** The id of the member that answered. */
  readonly memberId?: number | undefined;
}

const noId = (): string => '';

/**
 * Calls to the fault service of the member at `address`. They reject with a ClientError, which is FAILED_PRECONDITION
 * with outcome none if the member's setting `faults` is off. `timeoutMs` defaults to 5,000, and `tls` is as for
 * `connect`. Calls can be repeated safely if the fault has an id.
 */
export const faults = {
  /** Injects a fault, replacing any with the same id. Resolves with the fault as the member has stored it. */
  add(address: string, fault: NewFault, timeoutMs = DEFAULT_TIMING.callMs, tls?: TlsFiles): Promise<Fault> {
    const wire = writeFault({ id: '', forMs: 0, ...fault });
    return withRole(address, tls, async (role) => {
      const request = { header: clientHeader(), fault: wire };
      const answer = await role.unary(FaultServiceService.add, request, { timeoutMs });
      return readFault(answer.fault, noId);
    });
  },

  list(address: string, timeoutMs = DEFAULT_TIMING.callMs, tls?: TlsFiles): Promise<FaultsInForce> {
    return withRole(address, tls, async (role) => {
      const answer = await role.unary(FaultServiceService.list, { header: clientHeader() }, { timeoutMs });
      const { messagesDropped, messagesDelayed } = answer;
      const inForce = answer.faults.map((each) => readFault(each, noId));
      return { faults: inForce, messagesDropped, messagesDelayed, memberId: answer.header?.id };
    });
  },

  /** Heals faults by id, or all faults of the role. Resolves with those that were in force. */
  heal(
    address: string,
    ids: readonly string[] = [],
    timeoutMs = DEFAULT_TIMING.callMs,
    tls?: TlsFiles,
  ): Promise<Fault[]> {
    return withRole(address, tls, async (role) => {
      const request = { header: clientHeader(), ids: [...ids] };
      const answer = await role.unary(FaultServiceService.heal, request, { timeoutMs });
      return answer.healed.map((each) => readFault(each, noId));
    });
  },
} as const;

async function withRole<T>(
  address: string,
  tls: TlsFiles | undefined,
  run: (role: Connection) => Promise<T>,
): Promise<T> {
  // Use a new connection, so that this call does not wait out the reconnect backoff of an earlier failure at this
  // address.
  const role = connect(address, {
    fromStatus: errorReader(address),
    secured: securedBy(tls),
  });
  try {
    return await asOperator([address], () => run(role));
  } finally {
    role.close();
  }
}
