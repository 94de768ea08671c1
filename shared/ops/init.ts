/** R5: creates a cluster from acceptors that are waiting with empty disks, or adopts an existing one. */
import { setTimeout as sleep } from 'node:timers/promises';
import { SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { clientHeader } from '#shared/client/client.ts';
import { errorReader } from '#shared/client/errors.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { securedBy } from '#shared/client/tls.ts';
import { stepInit } from '#shared/reconfiguration/init.ts';
import type { Initialised, InitPorts, InitRecord } from '#shared/reconfiguration/init.ts';
import type { Disks } from '#shared/membership/introduction.ts';
import { connect } from '#shared/rpc/connection.ts';
import { MembershipSecret } from '#shared/rpc/membership-secret.ts';
import { hexOf, ID_BYTES } from '#shared/wire/codec/fields.ts';
import { writeDisks } from '#shared/wire/codec/introduction.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';

export interface InitOptions {
  /** The addresses of the initial acceptors by id, as in the setting `acceptors`. */
  readonly acceptors: ReadonlyMap<number, string>;
  /** An operator's TLS files or, without TLS, the cluster's secret. */
  readonly credentials?: { readonly tls?: TlsFiles | undefined; readonly secret?: string | undefined };
  /** Writes the progress record durably. */
  readonly save: InitPorts['save'];
  /** Aborts the wait, which then rejects with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
  /** Receives progress lines that say what init is waiting for, if the wait is long. */
  readonly say?: (line: string) => void;
}

/** Waits shorter than this are not reported. */
const QUIET_MS = 2 * DEFAULT_TIMING.tickMs;

/**
 * Runs init until the record is finished, waiting for the acceptors as long as it takes. It is safe to interrupt at any
 * point and to call again with the last saved record.
 */
export async function initialise(begun: InitRecord, options: InitOptions): Promise<void> {
  const { acceptors, save, signal, say } = options;
  const ports: InitPorts = {
    acceptors: [...acceptors.keys()],
    call: (id, roster) => call(begun.cluster, id, roster, options),
    save,
  };
  const beganAt = performance.now();
  let lastReported: string | undefined;
  for (let record = begun; record.isFinished !== true;) {
    if (signal?.aborted === true)
      throw new SynodError('CANCELLED', `init was given up${lastReported === undefined ? '' : `: ${lastReported}`}`);
    const step = await stepInit(record, ports);
    ({ record } = step);
    if (step.waitsFor === undefined) continue;
    const waitedMs = performance.now() - beganAt;
    if (waitedMs > QUIET_MS && step.waitsFor !== lastReported) say?.(`Waiting: ${step.waitsFor}`);
    if (waitedMs > QUIET_MS) lastReported = step.waitsFor;
    const ms = Math.min(Math.max(waitedMs / 10, DEFAULT_TIMING.backoffMsMin), DEFAULT_TIMING.backoffMsMax);
    await sleep(ms, undefined, { signal }).catch(() => undefined); // the next round sees the signal
  }
}

/**
 * Calls one acceptor over a new connection, because an old connection could still be in its reconnect backoff when the
 * acceptor comes up.
 */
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
    const callOptions = { timeoutMs: 2 * DEFAULT_TIMING.callMs, ...(signal && { signal }) };
    const answer = await connection.unary(AcceptorServiceService.initialise, request, callOptions);
    if (answer.acceptor !== id)
      throw new SynodError('UNAVAILABLE', `acceptor ${answer.acceptor} answers at ${address}`);
    return { ...answer, disk: hexOf(answer.disk, ID_BYTES, 'disk') };
  } finally {
    connection.close();
  }
}
