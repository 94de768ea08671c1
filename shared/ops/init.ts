/** Creates a cluster of acceptors that wait with empty disks, or adopts one that exists (R5). */
import { setTimeout as sleep } from 'node:timers/promises';
import { SynodError } from '../base/errors.ts';
import { DEFAULT_TIMING } from '../base/timing.ts';
import { clientHeader } from '../client/client.ts';
import { errorReader } from '../client/errors.ts';
import type { TlsFiles } from '../client/index.ts';
import { securedBy } from '../client/tls.ts';
import { stepInit } from '../reconfiguration/init.ts';
import type { Initialised, InitPorts, InitRecord } from '../reconfiguration/init.ts';
import type { Disks } from '../membership/introduction.ts';
import { connect } from '../rpc/connection.ts';
import { MembershipSecret } from '../rpc/membership-secret.ts';
import { hexOf, ID_BYTES } from '../wire/codec/fields.ts';
import { writeDisks } from '../wire/codec/introduction.ts';
import { AcceptorServiceService } from '../wire/gen/synod/v1/acceptor_service.ts';

export interface InitOptions {
  /** The first acceptors, as in the setting `acceptors`: addresses by id. */
  readonly acceptors: ReadonlyMap<number, string>;
  /** The files of an operator, or without TLS the cluster's secret. */
  readonly credentials?: { readonly tls?: TlsFiles | undefined; readonly secret?: string | undefined };
  /** Makes the record durable. */
  readonly save: InitPorts['save'];
  /** Ends the wait, with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
  /** Lines for a person: what is waited for, if that takes long. */
  readonly say?: (line: string) => void;
}

/** A shorter wait is no news. */
const QUIET_MS = 2 * DEFAULT_TIMING.tickMs;

/**
 * Resolves when the record is finished, at once if it was. It waits for the acceptors as long as it takes, and may be cut off at any
 * moment and called again with the record that was saved last.
 */
export async function initialise(begun: InitRecord, options: InitOptions): Promise<void> {
  const { acceptors, save, signal, say } = options;
  const ports: InitPorts = {
    acceptors: [...acceptors.keys()],
    call: (id, roster) => call(begun.cluster, id, roster, options),
    save,
  };
  const beganAt = performance.now();
  let said: string | undefined;
  for (let record = begun; record.isFinished !== true;) {
    if (signal?.aborted === true)
      throw new SynodError('CANCELLED', `init was given up${said === undefined ? '' : `: ${said}`}`);
    const step = await stepInit(record, ports);
    ({ record } = step);
    if (step.waitsFor === undefined) continue;
    const waitedMs = performance.now() - beganAt;
    if (waitedMs > QUIET_MS && step.waitsFor !== said) say?.(`Waiting: ${step.waitsFor}`);
    if (waitedMs > QUIET_MS) said = step.waitsFor;
    const ms = Math.min(Math.max(waitedMs / 10, DEFAULT_TIMING.backoffMsMin), DEFAULT_TIMING.backoffMsMax);
    await sleep(ms, undefined, { signal }).catch(() => undefined); // the next round sees the signal
  }
}

/** Over a connection of its own: an old one may be waiting to try again at an acceptor that has come up. */
async function call(
  cluster: string,
  id: number,
  roster: Disks | undefined,
  { acceptors, credentials: { tls, secret } = {}, signal }: InitOptions,
): Promise<Initialised> {
  const address = acceptors.get(id) ?? '';
  const connection = connect(address, {
    fromStatus: errorReader(address, 'acceptor'),
    secured: securedBy(tls, 'acceptor'),
    ...(tls === undefined && secret !== undefined ? new MembershipSecret(secret).towards() : {}),
  });
  try {
    const request = { header: clientHeader(cluster), roster: writeDisks(roster) };
    const patience = { timeoutMs: 2 * DEFAULT_TIMING.callMs, ...(signal && { signal }) };
    const answer = await connection.unary(AcceptorServiceService.initialise, request, patience);
    if (answer.acceptor !== id)
      throw new SynodError('UNAVAILABLE', `acceptor ${answer.acceptor} answers at ${address}`);
    return { ...answer, disk: hexOf(answer.disk, ID_BYTES, 'disk') };
  } finally {
    connection.close();
  }
}
