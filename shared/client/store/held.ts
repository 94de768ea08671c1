/** A lease that the client keeps renewing while it holds keys, a lock, or the leadership of an election. */
import { setMaxListeners } from 'node:events';
import { realClock, TIMER_MS_MAX } from '#shared/process/clock.ts';
import { KVService, LeaseService, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ClientError } from '../errors.ts';
import { sleep } from '#shared/base/retry.ts';
import { cancellationError } from '../streams.ts';
import type { CallOptions } from '../types.ts';
import { within } from '../waiting.ts';
import { renewOn } from './renewals.ts';
import type { Persistence, StoreClient } from './client.ts';

/** The number of renewals per time to live. */
const RENEWALS = 3;
/**
 * The share of the time to live that one renewal attempt gets, so that two addresses can time out before the lease is
 * lost.
 */
const ATTEMPT_SHARE = 0.25;
/**
 * The final share of the time to live in which the lease already counts as lost, so that the holder can stop its work
 * before another holder starts.
 */
const NOTICE_SHARE = 0.1;
const LATE = 'the lease could not be renewed in time, and may have ended';

export class HeldLease {
  readonly id: bigint;
  readonly #client: StoreClient;
  readonly #lost = new AbortController();
  readonly #ttlMs: number;
  #endsAt = 0;
  #end: NodeJS.Timeout | undefined;
  #released: Promise<void> | undefined;
  #guarded: { readonly key: Uint8Array; readonly created: number } | undefined;
  #onEndsAt: (() => void) | undefined;

  private constructor(client: StoreClient, id: bigint, ttlMs: number, askedAt: number) {
    this.#client = client;
    this.id = id;
    this.#ttlMs = ttlMs;
    setMaxListeners(0, this.#lost.signal);
    this.#extendUntil(askedAt + ttlMs);
    client.closed.addEventListener('abort', this.#onClosed);
    void this.#keepRenewing(askedAt);
  }

  /** Takes a new lease. `ttl` is how many seconds it lives without a renewal. */
  static async take(client: StoreClient, ttl: number, options: CallOptions = {}): Promise<HeldLease> {
    let askedAt = 0;
    // Retrying is harmless: a lease whose response was lost has no keys, and expires by itself.
    const { ID, TTL } = await client.persist({ ...options, effect: 'none' }, (connection, tuning) => {
      askedAt = performance.now();
      return connection.unary(LeaseService.leaseGrant, { ID: 0n, TTL: BigInt(ttl) }, tuning);
    });
    if (client.closed.aborted) throw cancellationError(client.closed, 'none');
    return new HeldLease(client, ID, 1_000 * Number(TTL), askedAt);
  }

  /** The earliest time, by `performance.now()`, at which the lease may expire and another process may hold its lock. */
  get endsAt(): number {
    return this.#endsAt;
  }

  /**
   * Aborted shortly before `endsAt`, when the store reports that the lease has ended, or just before it is released.
   * The reason is a ClientError. A lost lease is not renewed any more.
   */
  get lost(): AbortSignal {
    // Check the clock here as well, because the timer fires late in a process that was paused or busy.
    if (this.#leftMs() <= 0) this.#lose(LATE);
    return this.#lost.signal;
  }

  get isLost(): boolean {
    return this.lost.aborted;
  }

  /**
   * Makes the lease also count as lost if a renewal finds this key deleted or recreated. The next waiter has then taken
   * the lock, although the lease is still alive.
   */
  guard(key: Uint8Array, created: number): void {
    this.#guarded = { key, created };
  }

  /** Calls the listener whenever `endsAt` has changed. */
  onEndsAt(listener: () => void): void {
    this.#onEndsAt = listener;
  }

  /**
   * Revokes the lease, which deletes its keys. If the store cannot be reached, the lease expires by itself. `signal`
   * ends only the caller's wait, not the revocation.
   */
  async release({ signal, timeoutMs }: CallOptions = {}): Promise<void> {
    this.#stop(new ClientError('CANCELLED', 'it was released', 'none'));
    const released = (this.#released ??= this.#revoke(timeoutMs));
    await within({ signal }, () => released).catch((error: unknown) => {
      if (signal?.aborted !== true) throw error;
    });
  }

  async #revoke(timeoutMs: number | undefined): Promise<void> {
    const isRevoked = await this.#client.cleanUp(timeoutMs, (connection, tuning) =>
      connection.unary(LeaseService.leaseRevoke, { ID: this.id }, tuning),
    );
    // Let a later call of `release` try again.
    if (!isRevoked) this.#released = undefined;
  }

  readonly #onClosed = (): void => {
    this.#stop(cancellationError(this.#client.closed, 'none'));
    void this.release();
  };

  async #keepRenewing(grantedAt: number): Promise<void> {
    const { signal } = this.#lost;
    const how: Persistence = { effect: 'none', signal, timeoutMs: Infinity, attemptMs: ATTEMPT_SHARE * this.#ttlMs };
    // The store starts the time to live at some moment between the request and its response. Count from the request,
    // which is never too late.
    let askedAt = grantedAt;
    for (let dueAt = askedAt + this.#ttlMs / RENEWALS; !signal.aborted;) {
      await sleep(realClock, Math.max(0, dueAt - performance.now()), signal);
      try {
        const [ttl = 0] = await this.#client.persist(how, (connection, tuning) => {
          askedAt = performance.now();
          return renewOn(connection, [this.id], tuning);
        });
        dueAt = askedAt + this.#ttlMs / RENEWALS;
        if (ttl === 0) this.#markEnded('the lease has ended, or was revoked');
        else this.#extendUntil(askedAt + 1_000 * ttl);
        if (await this.#isKeyGone(how)) this.#markEnded('its key was deleted');
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        if (this.isLost) return;
        // The client can only reach a different store, where others can take the same lock.
        if (error.reason === 'other-store') this.#markEnded(`the lease cannot be renewed (${error.message})`);
        // A refusal by one learner does not end the lease, so try the next address until the time to live is over.
        else this.#client.skip();
        dueAt = performance.now() + NOTICE_SHARE * this.#ttlMs;
      }
    }
  }

  /**
   * Whether the guarded key was deleted or recreated. Returns false if the store does not answer before the next
   * renewal is due.
   */
  async #isKeyGone(how: Persistence): Promise<boolean> {
    if (this.#guarded === undefined) return false;
    const { key, created } = this.#guarded;
    const request = RangeRequest.fromPartial({ key, keysOnly: true });
    try {
      const { kvs } = await this.#client.ask(KVService.range, request, { ...how, timeoutMs: this.#ttlMs / RENEWALS });
      return Number(kvs[0]?.createRevision) !== created;
    } catch (error) {
      if (error instanceof ClientError) return false;
      throw error;
    }
  }

  #leftMs(): number {
    return this.#endsAt - NOTICE_SHARE * this.#ttlMs - performance.now();
  }

  #extendUntil(endsAt: number): void {
    if (this.#lost.signal.aborted) return;
    this.#endsAt = endsAt;
    this.#onEndsAt?.();
    clearTimeout(this.#end);
    this.#awaitEnd();
  }

  /** Sets the timer that marks the lease as lost, in several steps if the wait exceeds the maximum delay of a timer. */
  #awaitEnd(): void {
    const leftMs = Math.max(0, this.#leftMs());
    this.#end =
      leftMs > TIMER_MS_MAX
        ? setTimeout(() => this.#awaitEnd(), TIMER_MS_MAX)
        : setTimeout(() => this.#lose(LATE), leftMs);
  }

  #markEnded(cause: string): void {
    this.#endsAt = 0;
    this.#onEndsAt?.();
    this.#lose(cause);
  }

  #lose(cause: string): void {
    this.#stop(new ClientError('ABORTED', `${cause}: somebody else may hold it now`, 'unknown'));
  }

  #stop(reason: ClientError): void {
    clearTimeout(this.#end);
    this.#client.closed.removeEventListener('abort', this.#onClosed);
    this.#lost.abort(reason);
  }
}
