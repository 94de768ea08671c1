/**
 * Calls a store with the API of etcd, which may be Synod or a real etcd. It chooses an address that answers, logs in,
 * and makes sure that all addresses lead to the same store.
 *
 * There are two ways to call. `call` and `using` try each address at most once, which suits a command line. `ask` and
 * `persist` keep trying until a deadline. Both run on the loop in `../retry.ts`.
 */
import { setMaxListeners } from 'node:events';
import { Metadata } from '@grpc/grpc-js';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { realClock } from '#shared/process/clock.ts';
import type { Interceptor } from '@grpc/grpc-js';
import { hasReason } from '#shared/base/errors.ts';
import type { RetryOptions } from '#shared/base/retry.ts';
import { securedBy } from '../tls.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import type { CallTuning } from '#shared/rpc/tuning.ts';
import { FOR_VALUES } from '#shared/rpc/tuning.ts';
import type { Method } from '#shared/rpc/methods.ts';
import { AuthService, ClusterService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { ResponseHeader } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ClientError, asClientError, closedError, isOtherRole } from '../errors.ts';
import { ATTEMPT_MS } from '../failures.ts';
import { Link } from '../link.ts';
import { withRetries } from '../retry.ts';
import type { Call, Target } from '../retry.ts';
import { cancellationError, linkedTo } from '../streams.ts';
import type { TlsFiles } from '../tls.ts';
import type { CallOptions, Outcome } from '../types.ts';
import { within } from '../waiting.ts';
import { Checks, headerWithoutLogin } from './checks.ts';
import {
  asUnsent,
  isSilentOrUnavailable,
  isLoggedOut,
  isRetryable,
  storeErrorReader,
  OtherStores,
  withHint,
} from './errors.ts';
import type { Advice } from './errors.ts';
import { Silence } from './silence.ts';

export interface StorePlace extends Advice {
  /** The addresses of the store. A call may go to any of them. */
  readonly addresses: readonly string[];
  /**
   * Discovers the addresses if none are given. It runs before the first call, and again after all of them have failed.
   */
  readonly find?: (() => Promise<readonly string[]>) | undefined;
  /** Undefined means no TLS. */
  readonly tls: TlsFiles | undefined;
  readonly user: { readonly name: string; readonly password: string } | undefined;
  readonly timeoutMs: number;
  /** The name of `timeoutMs` in error messages. Default `--timeout`. */
  readonly timeoutName?: string;
  /**
   * The time limit of one attempt of `persist`, and of the quorum probe before a first write. Milliseconds, default
   * 2,000.
   */
  readonly attemptMs?: number;
  /** Makes a `persist` with a finite time limit fail as soon as every address refuses the connection. Default false. */
  readonly failFast?: boolean;
  /**
   * Set this if the store may be a real etcd, which closes connections that ping as often as Synod's do. Default false.
   */
  readonly mayBeEtcd?: boolean;
  /** The gRPC interceptors for all calls. Default: none. */
  readonly interceptors?: readonly Interceptor[];
}

/** The options of `ask` and `persist`. `timeoutMs` may be Infinity. */
export interface Persistence extends CallOptions, Pick<RetryOptions, 'effect'> {
  /**
   * A fixed time limit for each attempt, in milliseconds. Default: the client's `attemptMs`, which doubles when every
   * address has timed out.
   */
  readonly attemptMs?: number;
}

/** Matches the read-only methods, whose failures always have the outcome none. */
const READS =
  /\/(Range|Changes|MemberList|Status|HashKV|LeaseTimeToLive|LeaseLeases|AuthStatus|(User|Role)(Get|List))$/;

/** Sends a request once. `isRetry` is true if an earlier attempt of the same call may have taken effect. */
type Send<T> = (connection: Connection, tuning: CallTuning, isRetry: boolean) => Promise<T>;

/** The limits of `using`. Its target decides by itself which failures allow the request to be sent again. */
const WITHOUT_TIME_LIMIT: Call = {
  effect: 'repeatable',
  deadline: { leftMs: Infinity, signal: undefined },
  attemptMs: Infinity,
};

export interface StoreCall {
  /** Sending the request twice is harmless, so it may go to the next address if one does not answer. */
  readonly repeatable?: boolean;
  /** The time limit at each address, in milliseconds. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/**
 * With this header, a learner that is partitioned from the cluster refuses `MemberList` and ends watches. Without it, a
 * watch there would stay open and receive nothing.
 */
export const WITH_LEADER = { hasleader: 'true' };

export class StoreClient {
  readonly #place: StorePlace;
  readonly #links = new Map<string, Link>();
  #addresses: readonly string[];
  /** The address discovery in progress. It is shared, because it may outlast the attempt that started it. */
  #finding: Promise<readonly string[]> | undefined;
  /** The index of the address that calls currently go to. */
  #at = 0;
  readonly #closed = new AbortController();
  readonly #silence = new Silence(this.#closed.signal);
  /** Aborted after `closed`, once all calls of `cleanUp` have finished. */
  readonly #ended = new AbortController();
  readonly #cleanups = new Set<Promise<boolean>>();
  /** The addresses at which an attempt of `persist`, or its quorum probe, has succeeded. */
  readonly #answered = new Set<string>();
  readonly #otherStores = new OtherStores();
  #hasSoughtQuorum = false;
  /** The login token. It is undefined before the login, and empty if there is no user or authentication is off. */
  #token: string | undefined;
  /**
   * Verifies that each new connection leads to the same store. An ordinary response cannot replace this check: it may
   * arrive late, from the server that the connection led to before it reconnected.
   */
  readonly #checks = new Checks((connection) => this.#requireSame(connection));
  /**
   * The same verification before a login, so that the password is not sent to a different store that identifies itself
   * in time.
   */
  readonly #checksWithoutLogin = new Checks((connection) => this.#requireSameWithoutLogin(connection));
  #first: { readonly address: string; readonly store: bigint } | undefined;

  constructor(place: StorePlace) {
    this.#place = place;
    this.#addresses = place.addresses;
    setMaxListeners(0, this.closed, this.#ended.signal);
  }

  /** Aborted by `close`. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /** The default time limit of a call, in milliseconds. */
  get timeoutMs(): number {
    return this.#place.timeoutMs;
  }

  /**
   * Whether a call of `persist`, or its quorum probe, has ever succeeded. If so, the addresses are correct, and later
   * silence means an outage.
   */
  get hasAnswered(): boolean {
    return this.#answered.size > 0;
  }

  /** Decides whether a watch that receives nothing on this connection should move to another one. */
  async shouldLeave(connection: Connection): Promise<boolean> {
    if (!(await this.#silence.check(connection))) return false;
    const link = this.#onlyLink(connection);
    if (link === undefined) return true;
    link.switchFrom(connection);
    // With a single address and no load balancer, a new connection leads to the same silent learner. So move the watch
    // only if the new connection comes up.
    const other = link.connection;
    return other !== connection && (await other.connects(ATTEMPT_MS)) && other.isUp;
  }

  /** Whether calls have moved from this address to another one. */
  hasLeft(address: string): boolean {
    return (this.#addresses[this.#at] ?? address) !== address;
  }

  /**
   * Makes a unary call, trying each address at most once as `using` does. Rejects with a ClientError. Before the
   * client's first write, it may spend 2 s on each address to find one with a quorum.
   */
  async call<Req, Res>(method: Method<Req, Res>, request: Req, options: StoreCall = {}): Promise<Res> {
    const { timeoutMs = this.#place.timeoutMs, signal, repeatable = false } = options;
    const tuning = signal === undefined ? { timeoutMs } : { timeoutMs, signal };
    const isRead = READS.test(method.path);
    const readError = repeatable || isRead || this.#hasSoughtQuorum ? undefined : await this.#seekQuorum(tuning);
    return this.using((connection) => connection.unary(method, request, tuning), repeatable).catch((error: unknown) => {
      if (!(error instanceof ClientError)) throw error;
      throw isRead ? error.withOutcome('none') : withHint(error, readError);
    });
  }

  /**
   * Uses a linearizable read to move to an address that has a quorum. A partitioned learner would hold a write until
   * the deadline, and its outcome would be unknown. If no address has a quorum, the write may still wait for one, so
   * this resolves with the error of the last read. It rejects only if no connection could be made.
   */
  async #seekQuorum(tuning: CallTuning & { readonly timeoutMs: number }): Promise<ClientError | undefined> {
    const timeoutMs = Math.min(tuning.timeoutMs, this.#place.attemptMs ?? ATTEMPT_MS);
    const look = async (connection: Connection): Promise<undefined> => {
      this.#hasSoughtQuorum = true;
      if (this.#addresses.length > 1)
        await connection.unary(ClusterService.memberList, { linearizable: true }, { ...tuning, timeoutMs });
    };
    return this.using(look, true).catch((error: unknown) => {
      if (!(error instanceof ClientError) || !this.#hasSoughtQuorum) throw error;
      return error;
    });
  }

  /**
   * Runs `run` on a connection, and tries each address at most once. It moves on to the next address if the request was
   * not sent, or if it is `repeatable` and the address is silent or unavailable. Unlike `persist`, it sets no time
   * limit: it is for downloads, and for callers that retry by themselves.
   *
   * Rejects with the last error, or with an earlier refusal if the last address is down. The outcome covers all attempts.
   */
  using<T>(run: (connection: Connection) => Promise<T>, repeatable = false): Promise<T> {
    let logins = 0;
    let refusal: ClientError | undefined;
    const target: Target = {
      size: () => this.#addresses.length,
      pick: () => this.connection(),
      failed: (error, connection, { number }) => {
        if (isLoggedOut(error) && logins++ === 0 && this.recover(error, error.address)) return 'now';
        this.failed(error, connection);
        const isUnsent = error.code === 'UNAVAILABLE' && error.outcome === 'none';
        const mayMoveOn =
          (isUnsent || (repeatable && isSilentOrUnavailable(error))) && number - logins < this.#addresses.length;
        if (!mayMoveOn || !this.recover(error, error.address)) return 'never';
        if (!error.silent && this.#links.get(error.address)?.connection.isUp === true) refusal = error;
        return 'now';
      },
      finalError: ({ last, outcome }) => {
        const error = asClientError(last, '');
        return (error.unreachable ? (refusal ?? error) : error).withOutcome(outcome);
      },
    };
    return withRetries(WITHOUT_TIME_LIMIT, target, ({ connection }) => run(connection));
  }

  /** Makes a unary call, and retries it as `persist` does. */
  ask<Req, Res>(method: Method<Req, Res>, request: Req, how: Persistence): Promise<Res> {
    return this.persist(how, (connection, tuning) => connection.unary(method, request, tuning));
  }

  /**
   * Runs `send` until it succeeds or its time limit passes, going round the addresses as often as needed. Rejects with
   * a ClientError whose outcome covers all attempts.
   */
  async persist<T>(how: Persistence, send: Send<T>): Promise<T> {
    const over = linkedTo(how.signal, this.closed);
    try {
      return await this.#persist({ ...how, signal: over.signal }, send);
    } finally {
      over.abort();
    }
  }

  /**
   * Makes a cleanup call, such as revoking a lease, which `close` waits for instead of cancelling it. Resolves with
   * whether the call succeeded.
   */
  cleanUp(timeoutMs: number | undefined, send: Send<unknown>): Promise<boolean> {
    const how = { effect: 'none', timeoutMs: timeoutMs ?? this.timeoutMs, signal: this.#ended.signal } as const;
    const cleanup = this.#persist(how, send)
      .then(
        () => true,
        (error: unknown) => {
          if (error instanceof ClientError) return false;
          throw error;
        },
      )
      .finally(() => this.#cleanups.delete(cleanup));
    this.#cleanups.add(cleanup);
    return cleanup;
  }

  #persist<T>(how: Persistence & { readonly signal: AbortSignal }, send: Send<T>): Promise<T> {
    const { signal, effect, timeoutMs = this.#place.timeoutMs } = how;
    const began = performance.now();
    const target: Target = {
      size: () => this.#addresses.length,
      pick: ({ attemptMs, upTo }) => this.#connectWithin(upTo(attemptMs), signal),
      prepare: async (connection, { attemptMs, upTo }) => {
        if (effect === 'once' && this.#addresses.length > 1 && !this.#answered.has(connection.address))
          await this.#requireQuorum(connection, { began, timeoutMs }, { timeoutMs: upTo(attemptMs), signal });
      },
      failed: (error, connection, { number, failures }) => {
        const hasUntriedAddress = number < this.#addresses.length;
        const failsFast = this.closed.aborted || (this.#place.failFast === true && timeoutMs < Infinity);
        this.failed(error, connection);
        const mayRetry = this.recover(error, connection?.address ?? error.address);
        if (!mayRetry || (failsFast && failures.isNobodyThere)) return 'never';
        return hasUntriedAddress ? 'now' : 'later';
      },
      finalError: ({ why, last, outcome }, { cause }) => {
        if (why === 'aborted') return cancellationError(signal, outcome);
        const error = asClientError(last, '');
        return why === 'late' ? this.#timeoutError(cause ?? error, timeoutMs, outcome) : error.withOutcome(outcome);
      },
    };
    const call: Call = {
      effect,
      deadline: { leftMs: timeoutMs, signal },
      attemptMs: how.attemptMs ?? this.#place.attemptMs ?? ATTEMPT_MS,
      isAttemptFixed: how.attemptMs !== undefined,
    };
    return withRetries(call, target, async (attempt) => {
      const { connection } = attempt;
      const answer = await send(connection, { timeoutMs: attempt.timeoutMs, signal }, attempt.retry);
      this.checkStore(connection, answer, effect === 'none' ? 'none' : 'unknown');
      this.#answered.add(connection.address);
      return answer;
    });
  }

  /**
   * Probes for a quorum before a write that may be sent only once, because a partitioned learner would hold that write
   * until the deadline.
   *
   * A linearizable read detects a partition, but it needs a phase-1 quorum, which a write does not. So the probe is
   * linearizable only in the first half of the call's time, for at most 10 s, and gets at most half of the remaining
   * time. After that, it is enough that the learner reports contact with a quorum, although it notices a partition only
   * after some seconds.
   */
  async #requireQuorum(
    connection: Connection,
    call: { began: number; timeoutMs: number },
    tuning: CallTuning,
  ): Promise<void> {
    const usedMs = performance.now() - call.began;
    const linearizable = usedMs < Math.min(call.timeoutMs / 2, 2 * DEFAULT_TIMING.callMs);
    const timeoutMs = linearizable ? Math.min(tuning.timeoutMs, (call.timeoutMs - usedMs) / 2) : tuning.timeoutMs;
    await connection.unary(ClusterService.memberList, { linearizable }, { ...tuning, timeoutMs, headers: WITH_LEADER });
    // Record the probe even if the write then times out, so that the next write skips it and has all of its time.
    this.#answered.add(connection.address);
  }

  #timeoutError(last: ClientError, timeoutMs: number, outcome: Outcome): ClientError {
    const { address, unreachable } = last;
    const limit = `${Math.max(0, Math.round(timeoutMs))} ms (${this.#place.timeoutName ?? '--timeout'})`;
    const code = unreachable ? 'UNAVAILABLE' : 'DEADLINE_EXCEEDED';
    return new ClientError(code, `${last.message}; not done within ${limit}`, outcome, {
      address,
      unreachable,
      cause: last,
    });
  }

  /** Like `connection`, but rejects with UNAVAILABLE after `ms` milliseconds. */
  async #connectWithin(ms: number, signal: AbortSignal): Promise<Connection> {
    const address = this.#addresses[this.#at] ?? '';
    const late = (): ClientError =>
      new ClientError(
        'UNAVAILABLE',
        `nobody answers at ${address || 'the store'} within ${Math.round(ms)} ms`,
        'none',
        {
          address,
          unreachable: true,
          silent: true,
        },
      );
    const connection = await within({ timeout: { ms, error: late }, signal }, () => this.connection());
    if (signal.aborted) throw cancellationError(signal, 'none');
    return connection;
  }

  /**
   * Prepares the next attempt after an error at `address`: drops an expired token, or moves to the next address.
   * Returns false if another attempt would not help.
   */
  recover(error: ClientError, address: string | undefined): boolean {
    if (isLoggedOut(error) && this.#place.user !== undefined) {
      this.#token = undefined;
      return true;
    }
    if (error.reason === 'other-store') return this.#otherStores.isRetryable(error, this.#place.timeoutMs);
    if (!isRetryable(error)) return false;
    this.skip(address ?? '');
    return true;
  }

  /**
   * Records a failure, and gives later calls a new connection if that may help. `used` is the connection that failed;
   * by default, it is the current one for the error's address.
   */
  failed(error: ClientError, used?: Connection): void {
    if (used !== undefined) this.#leaveOtherStore(error, used);
    this.#otherStores.failed();
    // The right store has answered, although with an error, so forget any other stores seen so far.
    if (used !== undefined && error.reason !== 'other-store' && !error.silent && !error.unreachable)
      this.#otherStores.clear();
    const connection = used ?? this.#links.get(error.address)?.connection;
    if (connection === undefined) return;
    this.#onlyLink(connection)?.leaveAfter(error, connection);
    // A host that has vanished does not refuse connections, and TCP would wait minutes for it.
    if (error.silent || (error.unreachable && !connection.hasFailed)) connection.renewIfStuck();
  }

  /**
   * Whether this refusal may come from a different store. It is false until the first store is known, because otherwise
   * a wrong password would send the client on to another store. It is also false for an expired token, which the client
   * must renew at the same address.
   */
  #mayBeOtherStore(error: ClientError): boolean {
    return this.#first !== undefined && !isRetryable(error) && !(isLoggedOut(error) && this.#place.user !== undefined);
  }

  #leaveOtherStore(error: unknown, connection: Connection): void {
    if (!(error instanceof ClientError) || error.reason !== 'other-store') return;
    this.#otherStores.add(connection, this.#addresses);
    this.#onlyLink(connection)?.switchFrom(connection);
    this.skip(connection.address);
  }

  /** Returns the link of this connection if the client has only one address, which may be a load balancer. */
  #onlyLink({ address }: Connection): Link | undefined {
    return this.#addresses.length === 1 ? this.#links.get(address) : undefined;
  }

  /**
   * Moves calls to the next address, unless they have already left `from`. Without that check, several calls that fail
   * together would each advance by one, and could skip the address that works.
   */
  skip(from?: string): void {
    if (from !== undefined && from !== this.#addresses[this.#at]) return;
    this.#at = (this.#at + 1) % Math.max(1, this.#addresses.length);
    if (this.#at === 0 && this.#place.find !== undefined) this.#addresses = [];
  }

  /** Returns an established, logged-in connection to the current address. */
  async connection(): Promise<Connection> {
    const { find, timeoutMs } = this.#place;
    this.#otherStores.attempting();
    if (this.#addresses.length === 0 && find !== undefined) {
      this.#finding ??= find().finally(() => (this.#finding = undefined));
      [this.#addresses, this.#at] = [await this.#finding, 0];
    }
    const addresses = this.#addresses;
    const address = addresses[this.#at];
    if (this.#ended.signal.aborted) throw closedError('none');
    if (address === undefined) throw new ClientError('FAILED_PRECONDITION', NO_STORE, 'none');
    const { connection } = this.#linkTo(address);
    const ms = Math.min(ATTEMPT_MS, timeoutMs);
    if (!(await connection.connectsOnceFound(ms, timeoutMs))) {
      const why = connection.whyNotConnected(ms);
      throw new ClientError('UNAVAILABLE', why, 'none', { address, unreachable: true });
    }
    if (connection.isClosed) throw closedError('none');
    try {
      this.#token ??= await this.#logIn(connection);
      if (addresses.length > 1 || this.#first !== undefined) await this.#checks.pass(connection);
    } catch (error) {
      this.#leaveOtherStore(error, connection);
      // A different store may refuse this client without identifying itself, so try the next address next time.
      if (error instanceof ClientError && this.#mayBeOtherStore(error)) this.skip(address);
      throw error;
    }
    return connection;
  }

  #linkTo(address: string): Link {
    const link = this.#links.get(address) ?? new Link(() => this.#open(address), realClock);
    this.#links.set(address, link);
    return link;
  }

  #open(address: string): Connection {
    return connect(address, {
      ...FOR_VALUES,
      pings: this.#place.mayBeEtcd === true ? 'rare' : 'frequent',
      fromStatus: storeErrorReader(address, this.#place),
      secured: securedBy(this.#place.tls, 'learner'),
      metadata: () => this.#metadata(),
      interceptors: [...(this.#place.interceptors ?? [])],
    });
  }

  /** Cancels calls and watches, releases the leases, and then closes the connections in the background. */
  close(): void {
    void this.end();
  }

  /** Like `close`, but resolves when the connections are closed. */
  async end(): Promise<void> {
    this.#closed.abort(closedError('none'));
    if (this.#cleanups.size > 0) await Promise.allSettled(this.#cleanups);
    this.#ended.abort(closedError('none'));
    for (const link of this.#links.values()) link.close();
  }

  /**
   * Throws if the connection leads to a different store than the first one. Otherwise, with addresses of two stores, a
   * write meant for one could change the other.
   */
  async #requireSame(connection: Connection): Promise<void> {
    const [{ address }, { timeoutMs }] = [connection, this.#place];
    const { header } = await connection
      .unary(ClusterService.memberList, { linearizable: false }, { timeoutMs, signal: this.#ended.signal })
      .catch(async (error: unknown) => {
        if (!(error instanceof ClientError)) throw error;
        // A different store with authentication rejects the token as if it had expired, so check its identity without a
        // login.
        if (isLoggedOut(error) && this.#first !== undefined) await this.#checksWithoutLogin.pass(connection);
        throw isSilentOrUnavailable(error) || isOtherRole(error) ? asUnsent(error, address) : error;
      });
    this.checkStore(connection, { header });
  }

  /**
   * Like `#requireSame`, for a client without a valid token. The check passes if the store does not identify itself, as
   * behind a proxy that blocks watches, because the client must still be able to log in.
   */
  async #requireSameWithoutLogin(connection: Connection): Promise<void> {
    // Leave time for the login within this attempt, or the client would abandon the connection first.
    const timeoutMs = Math.min(this.#place.timeoutMs, this.#place.attemptMs ?? ATTEMPT_MS) / 3;
    const header = await headerWithoutLogin(connection, { timeoutMs, signal: this.#ended.signal });
    if (header !== undefined && header.clusterId !== 0n) this.checkStore(connection, { header });
  }

  /**
   * Checks the store id in a response header, and remembers the first one. Throws FAILED_PRECONDITION for a different
   * store, where the revisions that the caller knows mean nothing.
   */
  checkStore(connection: Connection, answer: unknown, outcome: Outcome = 'none'): void {
    const { address } = connection;
    const store = (answer as { readonly header?: ResponseHeader }).header?.clusterId;
    if (store === undefined) return this.#otherStores.clear();
    const first = (this.#first ??= { address, store });
    if (store === first.store) return this.#otherStores.clear();
    // Make the next call verify this connection again before it sends anything.
    this.#checks.forget(connection);
    this.#checksWithoutLogin.forget(connection);
    const why =
      first.address === address
        ? `another store answers at ${address} than before, with other revisions and tokens: if the cluster was made anew, connect again`
        : `${first.address} and ${address} are not the same store: name one of them, or connect again if the cluster was made anew`;
    throw new ClientError('FAILED_PRECONDITION', why, outcome, { address }).because('other-store');
  }

  async #logIn(connection: Connection): Promise<string> {
    const { user, timeoutMs } = this.#place;
    if (user === undefined) return '';
    if (this.#first !== undefined) await this.#checksWithoutLogin.pass(connection);
    try {
      return (await connection.unary(AuthService.authenticate, user, { timeoutMs, signal: this.#ended.signal })).token;
    } catch (error) {
      if (hasReason(error, 'auth-disabled')) return '';
      throw error;
    }
  }

  #metadata(): Metadata {
    const metadata = new Metadata();
    if (this.#token !== undefined && this.#token !== '') metadata.set('token', this.#token);
    return metadata;
  }
}

/** Creates a client, runs the function with it, and closes it. */
export async function withStore<T>(place: StorePlace, run: (client: StoreClient) => Promise<T>): Promise<T> {
  const client = new StoreClient(place);
  try {
    return await run(client);
  } finally {
    await client.end();
  }
}

const NO_STORE =
  'no store is known: give the option stores, such as ["127.0.0.1:2379"], where learners serve the API of etcd. Or call connect() without any address: it then takes store=HOST:PORT from SYNOD_ENDPOINTS, or finds the local cluster';
