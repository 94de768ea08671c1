/** Finding out which store answers at a connection. */
import type { ServiceError } from '@grpc/grpc-js';
import type { Connection } from '../../rpc/connection.ts';
import type { CallTuning } from '../../rpc/tuning.ts';
import { WatchCreateRequest, WatchService } from '../../wire/gen-store/etcd/rpc.ts';
import type { ResponseHeader, WatchResponse } from '../../wire/gen-store/etcd/rpc.ts';
import { ClientError, closedError } from '../errors.ts';

/** Its range is empty, so no watch comes of it. */
const NO_WATCH = WatchCreateRequest.fromPartial({ key: Uint8Array.of(2), rangeEnd: Uint8Array.of(1) });

type Tuning = Required<Pick<CallTuning, 'timeoutMs' | 'signal'>>;

/**
 * Has a store name itself without a login. Undefined if it does not in time, for whatever reason: a slow link, or a
 * proxy that fails or holds streams, must never keep the client from logging in. Rejects if the store is of another
 * cluster.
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
 * A store with users refuses a watch by an answer that has a header, and other calls only by a status. So does etcd.
 * Undefined if the stream ends without an answer.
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
    // An `error` event comes before this one.
    stream.on('status', () => setImmediate(resolve, undefined));
    stream.write({ requestUnion: { $case: 'createRequest', value: NO_WATCH } });
  }).finally(() => {
    signal.removeEventListener('abort', cancel);
    cancel();
  });
}

/** A check that is made once each time that a connection has connected: a name or a port may lead elsewhere then. */
export class Checks {
  readonly #check: (connection: Connection) => Promise<void>;
  readonly #begun = new Map<Connection, Promise<void>>();
  /** Those whose end is waited for. */
  readonly #watched = new Set<Connection>();

  constructor(check: (connection: Connection) => Promise<void>) {
    this.#check = check;
  }

  /**
   * Resolves once the check has passed. Callers share one that is under way; after a failure, the next caller begins
   * another.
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
