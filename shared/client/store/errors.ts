/** What the errors of a store mean, in words for people, and whether another attempt may help. */
import { DEFAULT_TIMING } from '../../base/timing.ts';
import { LOCAL_READ_ADVICE, hasReason } from '../../base/errors.ts';
import type { Reason } from '../../base/reasons.ts';
import { isTransient } from '../../base/retry.ts';
import type { Connection } from '../../rpc/connection.ts';
import { OUTCOME_TRAILER } from '../../wire/status.ts';
import type { ReceivedStatus } from '../../wire/status.ts';
import { ClientError, errorReader } from '../errors.ts';

/** How errors name the caller's settings. */
export interface Advice {
  /** What switches TLS on for this store. Default: the usual setting. */
  readonly tlsSetting?: string;
  /** What to do if the store wants a user. Default: the flags of synodctl. */
  readonly userAdvice?: string;
}

/** The connections that have led to another store since the client's own has last answered. */
export class OtherStores {
  readonly #connections = new Set<Connection>();
  /**
   * All addresses did. The only one must have done so on two connections, because a balancer may have chosen one
   * learner of another store.
   */
  #isEveryAddress = false;
  #since: number | undefined;
  #failedAt = -Infinity;

  /** An attempt begins. What the client met before a pause says nothing about where its addresses lead now. */
  attempting(): void {
    if (this.#since !== undefined && performance.now() - this.#failedAt > 2 * DEFAULT_TIMING.backoffMsMax) this.clear();
  }

  /** An attempt has failed, for whatever reason. */
  failed(): void {
    this.#failedAt = performance.now();
  }

  add(connection: Connection, addresses: readonly string[]): void {
    this.failed();
    this.#since ??= performance.now();
    const met = [...this.#connections.add(connection)];
    // A client that is looking for its addresses knows none.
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
   * Whether another attempt should follow this error. Not if the other store may have taken the request, which its
   * caller must hear; and not after `patienceMs`, because the remaining addresses may never answer.
   */
  mayPass(error: ClientError, patienceMs: number): boolean {
    const isTaken = error.outcome === 'unknown';
    return !this.#isEveryAddress && !isTaken && performance.now() - (this.#since ?? Infinity) < patienceMs;
  }
}

/** Whether an attempt elsewhere or later may succeed. */
export function mayPass(error: ClientError): boolean {
  // Of the limits of a store, only this one passes by itself.
  if (error.code === 'RESOURCE_EXHAUSTED') return error.reason === 'too-many-requests';
  return isTransient(error) || error.reason === 'log-stopped';
}

export function isSilentOrUnavailable(error: ClientError): boolean {
  return error.silent || error.code === 'UNAVAILABLE';
}

/** For a check before the request itself: nothing was sent yet, so the next address may be asked. */
export function asUnsent(error: ClientError, address: string): ClientError {
  const { message, unreachable, silent } = error;
  return new ClientError('UNAVAILABLE', message, 'none', { address, unreachable, silent, cause: error });
}

/** Also a client that came before authentication was switched on. */
export function isLoggedOut(error: ClientError): boolean {
  return hasReason(error, 'token-expired', 'user-required');
}

/** In which Synod says what etcd's texts cannot. */
const CAUSE_TRAILER = 'synod-cause';

/** What grpc-js says of a request that it does not send. */
const TOO_LARGE = 'Attempted to send message with a size larger than';

/**
 * The protocol of etcd names a refusal by a fixed sentence, and gRPC a message that is too large. They are read here
 * and nowhere else.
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

/** What to do about some refusals. */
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

/** Errors without etcd's prefixes. etcd names no outcome, but what it refuses has no effect. */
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
 * A learner keeps a write for longer than most callers wait, so it cannot say why the write fails. The `read` just
 * before it may have given the reason.
 */
export function withHint(error: ClientError, read: ClientError | undefined): ClientError {
  if (!error.silent || read === undefined || read.silent) return error;
  const why = read.message.replace(LOCAL_READ_ADVICE, '');
  return error.with({ message: `${error.message}; just before, a read failed: ${why}` });
}
