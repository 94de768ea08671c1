/** Helpers for verifying which store a connection leads to. */
import type { ServiceError } from '@grpc/grpc-js';
import type { Connection } from '#shared/rpc/connection.ts';
import type { CallTuning } from '#shared/rpc/tuning.ts';
import { WatchCreateRequest, WatchService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { ResponseHeader, WatchResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ClientError, closedError } from '../errors.ts';

/** A watch request with an empty range, which gets a response header but creates no watch. */
const NO_WATCH = WatchCreateRequest.fromPartial({ key: Uint8Array.of(2), rangeEnd: Uint8Array.of(1) });

type Tuning = Required<Pick<CallTuning, 'timeoutMs' | 'signal'>>;

/**
 * Gets a response header, which identifies the store, without logging in. Returns undefined if none arrives in time,
 * for whatever reason: a slow link, or a proxy that breaks or holds streams, must never keep the client from logging
 * in. Rejects if the store belongs to another cluster.
 */
export async function headerWithoutLogin(connection: Connection, tuning: Tuning): Promise<ResponseHeader | undefined> {
  try {
    return await readWatchHeader(connection, tuning);
  } catch (error) {
    if (!(error instanceof ClientError) || error.reason === 'other-store') throw error;
    if (tuning.signal.aborted) throw closedError('none');
    return undefined;
  }
}

/**
 * Opens a watch without a token, and returns the header of its first response. A store with authentication, like etcd,
 * refuses a watch with a response that has a header, and all other calls only with a status. Returns undefined if the
 * stream ends without a response.
 */
function readWatchHeader(connection: Connection, { timeoutMs, signal }: Tuning): Promise<ResponseHeader | undefined> {
  const stream = connection.bidi(WatchService.watch, { timeoutMs, headers: { token: '' } });
  const cancel = (): void => {
    stream.cancel();
  };
  signal.addEventListener('abort', cancel);
  return new Promise<ResponseHeader | undefined>((resolve, reject) => {
    stream.on('data', ({ header }: WatchResponse) => {
      resolve(header);
    });
    stream.on('error', (error: ServiceError) => {
      reject(connection.errorOf(error));
    });
    // If the status is an error, the `error` event has already rejected the promise.
    stream.on('status', () => setImmediate(resolve, undefined));
    stream.write({ requestUnion: { $case: 'createRequest', value: NO_WATCH } });
  }).finally(() => {
    signal.removeEventListener('abort', cancel);
    cancel();
  });
}

/**
 * Runs a check once per connection, and again after each reconnect, when the name or the port may lead to another
 * server.
 */
export class Checks {
  readonly #check: (connection: Connection) => Promise<void>;
  readonly #begun = new Map<Connection, Promise<void>>();
  /** The connections that already have a listener for going down. */
  readonly #watched = new Set<Connection>();

  constructor(check: (connection: Connection) => Promise<void>) {
    this.#check = check;
  }

  /**
   * Resolves once the check has passed. Concurrent callers share one check. After a failure, the next caller starts a
   * new one.
   */
  pass(connection: Connection): Promise<void> {
    const begun = this.#begun.get(connection);
    if (begun !== undefined) return begun;
    const check = this.#check(connection);
    this.#begun.set(connection, check);
    check.catch(() => {
      if (this.#begun.get(connection) === check) this.forget(connection);
    });
    if (this.#watched.has(connection)) return check;
    this.#watched.add(connection);
    connection.onceDown(() => {
      this.#watched.delete(connection);
      this.forget(connection);
    });
    return check;
  }

  forget(connection: Connection): void {
    this.#begun.delete(connection);
  }
}
