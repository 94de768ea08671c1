/** Requests to single members, as an operator's tools make them. */
import { addAbortListener } from 'node:events';
import { DEFAULT_TIMING } from '../base/timing.ts';
import { errorReader, isOtherRole } from '../client/errors.ts';
import { ClientError } from '../client/index.ts';
import type { TlsFiles } from '../client/index.ts';
import { securedBy } from '../client/tls.ts';
import { clientHeader } from '../client/client.ts';
import { connect as connectTo } from '../rpc/connection.ts';
import type { Connection } from '../rpc/connection.ts';
import type { Method } from '../rpc/methods.ts';
import { ProposerServiceService } from '../wire/gen/synod/v1/proposer_service.ts';
import type { MoveLeaderResponse } from '../wire/gen/synod/v1/proposer_service.ts';
import type { Endpoints, RoleName } from './endpoints.ts';

/** How a cluster is reached. */
export interface Reach {
  readonly endpoints: Endpoints;
  /** For one request. */
  readonly timeoutMs: number;
  /** Undefined: no TLS. */
  readonly tls?: TlsFiles | undefined;
}

/**
 * A connection to an address where a member of this role should be. Rejects with a ClientError, outcome none, where it does not stand
 * within so many milliseconds: packets to the address may be swallowed. A slow lookup of its name may take up to `lookUpMsMax`.
 */
export async function openTo(
  { tls }: Pick<Reach, 'tls'>,
  role: RoleName,
  address: string,
  msMax: number,
  lookUpMsMax = msMax,
): Promise<Connection> {
  const connection = connectTo(address, { fromStatus: errorReader(address, role), secured: securedBy(tls, role) });
  if (await connection.connectsOnceFound(msMax, lookUpMsMax)) return connection;
  connection.close();
  const why = connection.whyNotConnected(msMax);
  throw new ClientError('UNAVAILABLE', why, 'none', { address, unreachable: true });
}

/** Whether the error shows that a process has ended. Only a closed port does; silence, or a failure of DNS or TLS, does not. */
export function isDown(error: unknown): boolean {
  return (
    error instanceof ClientError &&
    error.refused &&
    (error.cause === undefined || error.reason === 'connection-refused')
  );
}

/** One request to one address, where a member of this role should be. Rejects with a ClientError. */
export async function ask<Req, Res>(
  reach: Pick<Reach, 'tls'>,
  role: RoleName,
  address: string,
  method: Method<Req, Res>,
  request: Req,
  timeoutMs: number,
  connectMs = timeoutMs,
): Promise<Res> {
  const connection = await openTo(reach, role, address, connectMs, timeoutMs);
  try {
    return await connection.unary(method, request, { timeoutMs });
  } finally {
    connection.close();
  }
}

/**
 * One request to the first of a role that answers. Another is asked only where one did not get it or, if the request does the same when
 * it is made twice (`repeatable`), where one is silent.
 */
export async function askAny<Req, Res>(
  reach: Reach,
  role: RoleName,
  method: Method<Req, Res>,
  request: Req,
  { repeatable = false } = {},
): Promise<Res> {
  const { timeoutMs } = reach;
  const addresses = reach.endpoints.reachable(role);
  let last: unknown;
  for (const address of addresses) {
    // How long an address may take to accept a connection where another one can be asked instead.
    const connectMs = address === addresses.at(-1) ? timeoutMs : Math.min(2 * DEFAULT_TIMING.tickMs, timeoutMs);
    try {
      return await ask(reach, role, address, method, request, timeoutMs, connectMs);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      const isUnsent = (error.code === 'UNAVAILABLE' || isOtherRole(error)) && error.outcome === 'none';
      if (!isUnsent && !(repeatable && error.silent)) throw error;
      // That one may have had it counts for more than that another did not.
      if (!(last instanceof ClientError) || last.outcome === 'none') last = error;
    }
  }
  throw last;
}

/**
 * The answer, or undefined as soon as the signal is aborted. For questions that follow a change: Ctrl-C must not make its known outcome
 * unknown.
 */
export function untilInterrupted<T>(answer: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const listener = addAbortListener(signal, () => {
      resolve(undefined);
    });
    void answer.then(resolve, reject).finally(() => {
      listener[Symbol.dispose]();
    });
  });
}

/** Resolves once proposer `to` leads the log; 0: any but the one that leads it now. Rejects with a ClientError. */
export function askToLead(reach: Reach, log: string, to: number): Promise<MoveLeaderResponse> {
  const request = { header: clientHeader(), log, to };
  const { moveLeader: method } = ProposerServiceService;
  return askAny(reach, 'proposer', method, request, { repeatable: to !== 0 }).catch((error: unknown) => {
    // Only who leads can move a log, and whoever refused for that names it.
    if (!(error instanceof ClientError) || error.leader === undefined || error.outcome !== 'none') throw error;
    return ask(reach, 'proposer', error.leader, method, request, reach.timeoutMs);
  });
}
