/** What the errors of a store mean, in words for people, and whether another attempt may help. */
import { LOCAL_READ_ADVICE } from '../../base/errors.ts';
import type { Connection } from '../../rpc/connection.ts';
import { OUTCOME_TRAILER } from '../../wire/status.ts';
import type { ReceivedStatus } from '../../wire/status.ts';
import { ClientError, errorReader, isStoppedThere, worthRetrying } from '../errors.ts';

/** How errors name the caller's settings. */
export interface Advice {
  /** What switches TLS on for this store. Default: the usual setting. */
  readonly tlsSetting?: string;
  /** What to do if the store wants a user. Default: the flags of synodctl. */
  readonly userAdvice?: string;
}

/** The store that answers at an address is not the one that answered first. */
export class OtherStore extends ClientError {}

/** Whether the address leads to another store than the client has used. */
export function isOtherStore(error: ClientError): boolean {
  return error instanceof OtherStore || error.cause instanceof OtherStore;
}

/** Longer than any wait between two attempts. Milliseconds. */
const IDLE_MS = 2_000;

/** The connections that have led to another store since the client's own has last answered. */
export class Strangers {
  readonly #met = new Set<Connection>();
  /** All addresses did. The only one must have done so on two connections, because a balancer may have chosen one stray learner. */
  #areAll = false;
  #since: number | undefined;
  #failedAt = -Infinity;

  /** An attempt begins. What the client met before a pause says nothing about where its addresses lead now. */
  attempting(): void {
    if (this.#since !== undefined && performance.now() - this.#failedAt > IDLE_MS) this.clear();
  }

  /** An attempt has failed, for whatever reason. */
  failed(): void {
    this.#failedAt = performance.now();
  }

  add(connection: Connection, addresses: readonly string[]): void {
    this.failed();
    this.#since ??= performance.now();
    const met = [...this.#met.add(connection)];
    // A client that is looking for its addresses knows none.
    if (addresses.length > 0)
      this.#areAll = met.length > 1 && addresses.every((each) => met.some(({ address }) => address === each));
  }

  clear(): void {
    // This runs for every answer, and `Set.clear` allocates.
    if (this.#met.size > 0) this.#met.clear();
    this.#areAll = false;
    this.#since = undefined;
  }

  /**
   * Whether another attempt should follow this error. Not if the other store may have taken the request, which its caller must hear; and not
   * after `patienceMs`, because the remaining addresses may never answer.
   */
  mayPass(error: ClientError, patienceMs: number): boolean {
    const isTaken = error instanceof OtherStore && error.outcome === 'unknown';
    return !this.#areAll && !isTaken && performance.now() - (this.#since ?? Infinity) < patienceMs;
  }
}

/** Whether an attempt elsewhere or later may succeed. */
export function mayPass(error: ClientError): boolean {
  // Of the limits of a store, only this one passes by itself.
  if (error.code === 'RESOURCE_EXHAUSTED') return error.message.includes('too many requests');
  return worthRetrying(error) || isStoppedThere(error);
}

export function isAway(error: ClientError): boolean {
  return error.silent || error.code === 'UNAVAILABLE';
}

/** For a check before the request itself: nothing was sent yet, so the next address may be asked. */
export function asUnsent(error: ClientError, address: string): ClientError {
  const { message, unreachable, silent } = error;
  return new ClientError('UNAVAILABLE', message, 'none', { address, unreachable, silent, cause: error });
}

/** Also a client that came before authentication was switched on. */
export function isLoggedOut({ message }: ClientError): boolean {
  return /^(the store ended the watch: .*)?(invalid auth token|user name is empty|revision of auth store is old)/.test(
    message,
  );
}

/** In which Synod says what etcd's texts cannot. */
const CAUSE_TRAILER = 'synod-cause';

/** What grpc-js says of a request that it does not send. */
const TOO_LARGE = 'Attempted to send message with a size larger than';

/** What to do about some refusals of etcd. */
const WAYS_OUT: Readonly<Record<string, string>> = {
  'user name is empty': 'the store has users: give --user NAME:PASSWORD (--to-user for the store that import writes)',
  'database space exceeded':
    'the store is full, or the disk of a learner: delete keys and compact, or make room; then let it go on with synodctl kv alarm --off --endpoint HOST:PORT',
  'required revision has been compacted': 'it cannot be read any more',
};

/** Errors without etcd's prefixes. etcd names no outcome, but what it refuses has no effect. */
export function readerOf(address: string, { tlsSetting, userAdvice }: Advice): (status: ReceivedStatus) => ClientError {
  const read = errorReader(address, 'store with the API of etcd', tlsSetting);
  return (status) => {
    if (status.details.startsWith(TOO_LARGE))
      return new ClientError('INVALID_ARGUMENT', `the request is too large to be sent: ${status.details}`, 'none');
    const error = read(status);
    const [, said] = /^(?:etcdserver: (?:mvcc: )?|(?=election: |mutex: ))(.*)$/.exec(status.details) ?? [];
    if (said === undefined) return error;
    const wayOut = (said === 'user name is empty' ? userAdvice : undefined) ?? WAYS_OUT[said];
    const message = status.get(CAUSE_TRAILER) ?? (wayOut === undefined ? said : `${said}: ${wayOut}`);
    const isRefusal = status.get(OUTCOME_TRAILER) === undefined && error.code !== 'UNAVAILABLE';
    return new ClientError(error.code, message, isRefusal ? 'none' : error.outcome, { address, cause: error });
  };
}

/** A learner keeps a write for longer than most callers wait, so it cannot say why the write fails. The `read` just before it may have given the reason. */
export function withHint(error: ClientError, read: ClientError | undefined): ClientError {
  if (!error.silent || read === undefined || read.silent) return error;
  const { code, message, outcome, address, unreachable } = error;
  const place = { address, unreachable, silent: true, cause: error };
  const reason = read.message.replace(LOCAL_READ_ADVICE, '');
  return new ClientError(code, `${message}; just before, a read failed: ${reason}`, outcome, place);
}

/** What the failed attempts of one call to a store have shown. `Misses` does this for calls that use `Routes`. */
export class Failures {
  /** How many were not answered in time. */
  late = 0;
  /** How many of the last ones, in a row, had their connection refused. */
  refused = 0;
  /** How long the last one took that a learner answered; 0 if that was before the request itself. Milliseconds. */
  refusalMs: number | undefined;
  #reason: ClientError | undefined;

  /**
   * Returns the error to tell if the time is over. An attempt that was cut short says less than an earlier one that had the time to find the
   * cause. A learner that is down says less than another one that answers.
   */
  add(error: ClientError, attempt: { tookMs: number; isCutShort: boolean }, addresses: number): ClientError {
    this.late += Number(error.silent);
    this.refused = error.refused ? this.refused + 1 : 0;
    if (!error.silent && !error.unreachable) this.refusalMs = attempt.tookMs;
    const saysLittle = attempt.isCutShort || (error.refused && this.refused < addresses);
    if (this.#reason === undefined || (!error.silent && (!saysLittle || this.#reason.silent))) this.#reason = error;
    return this.#reason;
  }
}
