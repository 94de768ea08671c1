/** Sends an operator's requests to individual members. */
import { addAbortListener } from 'node:events';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { errorReader, isOtherRole } from '#shared/client/errors.ts';
import { ClientError } from '#shared/client/index.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { securedBy } from '#shared/client/tls.ts';
import { clientHeader } from '#shared/client/client.ts';
import { connect as connectTo } from '#shared/rpc/connection.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import type { Method } from '#shared/rpc/methods.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { MoveLeaderResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { Endpoints, RoleName } from './endpoints.ts';

/** What is needed to call a cluster's members: their addresses, a timeout, and TLS files. */
export interface Reach {
  readonly endpoints: Endpoints;
  /** The timeout of one request. */
  readonly timeoutMs: number;
  /** Undefined if the cluster does not use TLS. */
  readonly tls?: TlsFiles | undefined;
}

/**
 * Connects to a member of this role. Rejects with a ClientError, outcome none, if there is no connection within
 * `msMax`, as when packets are silently dropped. A slow DNS lookup may take up to `lookUpMsMax`.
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

/**
 * Whether the error proves that the process is not running. Only a refused connection does; a timeout, or a DNS or TLS
 * failure, does not.
 */
export function isDown(error: unknown): boolean {
  return (
    error instanceof ClientError &&
    error.refused &&
    (error.cause === undefined || error.reason === 'connection-refused')
  );
}

/** Sends one request to the member of this role at an address. Rejects with a ClientError. */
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
 * Sends a request to the first member of a role that responds. It tries the next member only if the request was
 * certainly not delivered or, for an idempotent request (`repeatable`), if there was no response.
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
    // Use a short connect timeout while there are other addresses to try.
    const connectMs = address === addresses.at(-1) ? timeoutMs : Math.min(2 * DEFAULT_TIMING.tickMs, timeoutMs);
    try {
      return await ask(reach, role, address, method, request, timeoutMs, connectMs);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      const isUnsent = (error.code === 'UNAVAILABLE' || isOtherRole(error)) && error.outcome === 'none';
      if (!isUnsent && !(repeatable && error.silent)) throw error;
      // Keep an error with an unknown outcome over later errors, since the request may have taken effect there.
      if (!(last instanceof ClientError) || last.outcome === 'none') last = error;
    }
  }
  throw last;
}

/**
 * Resolves with the result, or with undefined as soon as the signal aborts. Use it for queries that follow a change, so
 * that Ctrl-C does not turn the change's known outcome into an unknown one.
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

/** Moves a log's leadership to proposer `to`, or to any other proposer if `to` is 0. Rejects with a ClientError. */
export function askToLead(reach: Reach, log: string, to: number): Promise<MoveLeaderResponse> {
  const request = { header: clientHeader(), log, to };
  const { moveLeader: method } = ProposerServiceService;
  return askAny(reach, 'proposer', method, request, { repeatable: to !== 0 }).catch((error: unknown) => {
    // Only the leader can hand over a log. Another proposer refuses and names the leader, so retry there.
    if (!(error instanceof ClientError) || error.leader === undefined || error.outcome !== 'none') throw error;
    return ask(reach, 'proposer', error.leader, method, request, reach.timeoutMs);
  });
}
