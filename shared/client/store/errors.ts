/** Translates the errors of a store into readable messages and reasons, and decides whether a retry may help. */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { LOCAL_READ_ADVICE, hasReason } from '#shared/base/errors.ts';
import type { Reason } from '#shared/base/reasons.ts';
import { isTransient } from '#shared/base/retry.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { OUTCOME_TRAILER } from '#shared/wire/status.ts';
import type { ReceivedStatus } from '#shared/wire/status.ts';
import { ClientError, errorReader } from '../errors.ts';

/** The names of the caller's settings, for the advice in error messages. */
export interface Advice {
  /** The setting that turns TLS on for this store. Default: the usual settings for the CA file. */
  readonly tlsSetting?: string;
  /** What to tell the user if the store requires a login. Default: the flags of synodctl. */
  readonly userAdvice?: string;
}

/** Tracks the connections that have led to a different store since the client's own store last answered. */
export class OtherStores {
  readonly #connections = new Set<Connection>();
  /**
   * True if every address has led to a different store. A single address must have done so on two connections, because
   * it may be a load balancer with just one learner of another store behind it.
   */
  #isEveryAddress = false;
  #since: number | undefined;
  #failedAt = -Infinity;

  /**
   * Called at the start of an attempt. After a pause without failures, forget what was seen: the addresses may lead
   * elsewhere by now.
   */
  attempting(): void {
    if (this.#since !== undefined && performance.now() - this.#failedAt > 2 * DEFAULT_TIMING.backoffMsMax) this.clear();
  }

  /** Records the time of a failed attempt, whatever its cause. */
  failed(): void {
    this.#failedAt = performance.now();
  }

  add(connection: Connection, addresses: readonly string[]): void {
    this.failed();
    this.#since ??= performance.now();
    const met = [...this.#connections.add(connection)];
    // The list is empty while the client is discovering its addresses.
    if (addresses.length > 0)
      this.#isEveryAddress = met.length > 1 && addresses.every((each) => met.some(({ address }) => address === each));
  }

  clear(): void {
    // This runs for every answer, and `Set.clear` allocates.
    if (this.#connections.size > 0) this.#connections.clear();
    this.#isEveryAddress = false;
    this.#since = undefined;
  }

  /**
   * Whether to retry after reaching a different store. The answer is no if every address leads to one, or if that store
   * may have executed the request, which the caller must learn. It is also no after `patienceMs`, because the remaining
   * addresses may never answer.
   */
  isRetryable(error: ClientError, patienceMs: number): boolean {
    const isTaken = error.outcome === 'unknown';
    return !this.#isEveryAddress && !isTaken && performance.now() - (this.#since ?? Infinity) < patienceMs;
  }
}

/** Whether a retry, at another address or later, may succeed. */
export function isRetryable(error: ClientError): boolean {
  // The rate limit is the only limit of a store that clears by itself.
  if (error.code === 'RESOURCE_EXHAUSTED') return error.reason === 'too-many-requests';
  return isTransient(error) || error.reason === 'log-stopped';
}

export function isSilentOrUnavailable(error: ClientError): boolean {
  return error.silent || error.code === 'UNAVAILABLE';
}

/**
 * Converts the error of a check that precedes the request. The request itself was not sent, so it may go to the next
 * address.
 */
export function asUnsent(error: ClientError, address: string): ClientError {
  const { message, unreachable, silent } = error;
  return new ClientError('UNAVAILABLE', message, 'none', { address, unreachable, silent, cause: error });
}

/** Whether the client must log in: its token has expired, or authentication was turned on after it connected. */
export function isLoggedOut(error: ClientError): boolean {
  return hasReason(error, 'token-expired', 'user-required');
}

/** The trailer in which Synod gives a more precise cause than etcd's fixed error texts can. */
const CAUSE_TRAILER = 'synod-cause';

/** The start of the error text of grpc-js for a request that is too large to send. */
const TOO_LARGE = 'Attempted to send message with a size larger than';

/**
 * etcd's protocol identifies each refusal only by a fixed sentence, and gRPC does the same for a message that is too
 * large. This table is the only place that matches those texts.
 */
const SENTENCES: readonly (readonly [RegExp, Reason])[] = [
  [/required revision has been compacted$/, 'compacted'],
  [/required revision is a future revision$/, 'future-revision'],
  [/too many requests$/, 'too-many-requests'],
  [/request is too large$|message larger than max/, 'message-too-large'],
  [/database space exceeded$/, 'no-space'],
  [/the store has keys$/, 'store-not-empty'],
  [/(lease|role name|user name) already exists$/, 'already-exists'],
  [/requested lease not found$/, 'no-such-lease'],
  [/^election: no leader$/, 'no-election-leader'],
  [/authentication is not enabled$/, 'auth-disabled'],
  [/authentication failed, invalid user ID or password$/, 'auth-failed'],
  [/user name is empty$/, 'user-required'],
  [/(invalid auth token|revision of auth store is old)$/, 'token-expired'],
  [/permission denied$/, 'permission-denied'],
];

function reasonIn(sentence: string): Reason | undefined {
  return SENTENCES.find(([words]) => words.test(sentence))?.[1];
}

/** Advice that is appended to the message of some refusals. */
const ADVICE: Partial<Record<Reason, string>> = {
  'user-required':
    'the store has users: give --user NAME:PASSWORD (--to-user for the store that import writes), or the certificate of a user',
  'no-space':
    'the store is full, or the disk of a learner: delete keys and compact, or make room; then let it go on with synodctl kv alarm --off --endpoint HOST:PORT',
  compacted: 'it cannot be read any more',
};

export function endedWatchError(cancelReason: string): ClientError {
  const message = `the store ended the watch: ${cancelReason}`;
  return new ClientError('FAILED_PRECONDITION', message, 'none').because(reasonIn(cancelReason));
}

/**
 * Creates the function that turns a gRPC status into a ClientError, and strips prefixes such as `etcdserver:`. etcd
 * reports no outcome, but a request that it refuses has had no effect.
 */
export function storeErrorReader(
  address: string,
  { tlsSetting, userAdvice }: Advice,
): (status: ReceivedStatus) => ClientError {
  const read = errorReader(address, 'store with the API of etcd', tlsSetting);
  return (status) => {
    if (status.details.startsWith(TOO_LARGE))
      return new ClientError('INVALID_ARGUMENT', `the request is too large to be sent: ${status.details}`, 'none');
    const error = read(status);
    const reason = reasonIn(status.details) ?? error.reason;
    const [, sentence] = /^(?:etcdserver: (?:mvcc: )?|(?=election: |mutex: ))(.*)$/.exec(status.details) ?? [];
    if (sentence === undefined) return error.because(reason);
    const advice = (reason === 'user-required' ? userAdvice : undefined) ?? ADVICE[reason];
    const message = status.get(CAUSE_TRAILER) ?? (advice === undefined ? sentence : `${sentence}: ${advice}`);
    const isRefusal = status.get(OUTCOME_TRAILER) === undefined && error.code !== 'UNAVAILABLE';
    return new ClientError(error.code, message, isRefusal ? 'none' : error.outcome, { address, cause: error }).because(
      reason,
    );
  };
}

/**
 * Adds the error of the preceding quorum probe, `read`, to a write that timed out. A learner holds a write for longer
 * than most callers wait, so the write's own error never names the cause.
 */
export function withHint(error: ClientError, read: ClientError | undefined): ClientError {
  if (!error.silent || read === undefined || read.silent) return error;
  const why = read.message.replace(LOCAL_READ_ADVICE, '');
  return error.with({ message: `${error.message}; just before, a read failed: ${why}` });
}
