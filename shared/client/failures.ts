/**
 * Collects the errors of the failed attempts of one call or stream, to decide about retries and to report the best
 * cause.
 */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { isTransient } from '#shared/base/retry.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { isForeign, isOtherRole } from './errors.ts';
import type { ClientError } from './errors.ts';

/** The default of the option `attemptMs`. */
export const ATTEMPT_MS = 2_000;
/** The time limit of an attempt doubles at most this many times. */
const DOUBLINGS_MAX = 3;

/**
 * Returns the time limit of an attempt after `rounds` rounds in which every address timed out. If the limit did not
 * grow, the retries would only add load to a cluster that is already slow.
 */
export function doubled(attemptMs: number, rounds: number): number {
  return attemptMs * 2 ** Math.min(Math.floor(rounds), DOUBLINGS_MAX);
}

export interface Failed {
  /** Undefined if the attempt failed before it had a connection. */
  readonly connection?: Connection | undefined;
  readonly tookMs?: number;
  /** The call's deadline left the attempt so little time that its error says nothing about the real cause. */
  readonly isCutShort?: boolean;
}

export class Failures {
  /** Returns the number of addresses, which may change during a call. */
  readonly #size: () => number;
  /** The last error from each address. The least recently tried address comes first. */
  readonly #last = new Map<string, { readonly error: ClientError; readonly connection: Connection | undefined }>();
  #newest: ClientError | undefined;
  #cause: ClientError | undefined;
  /** The duration of the last attempt that a member refused, in milliseconds. */
  #refusalMs: number | undefined;
  /** The number of attempts that timed out. */
  #late = 0;
  /**
   * The numbers of consecutive attempts that got no connection (`#unreachable`), and that proved that no member of the
   * role is at the address (`#absent`).
   */
  #unreachable = 0;
  #absent = 0;

  constructor(size: () => number) {
    this.#size = () => Math.max(1, size());
  }

  add(error: ClientError, { connection, tookMs = 0, isCutShort = false }: Failed): void {
    const address = connection?.address ?? error.address;
    this.#last.delete(address);
    this.#last.set(address, { error, connection });
    this.#newest = error;
    if (!error.silent && !error.unreachable) this.#refusalMs = tookMs;
    if (error.code === 'DEADLINE_EXCEEDED' || error.silent) this.#late++;
    this.#unreachable = error.unreachable ? this.#unreachable + 1 : 0;
    this.#absent = error.refused || isOtherRole(error) ? this.#absent + 1 : 0;
    // Prefer the error of a member that answered to "connection refused" from one that is down.
    const isUninformative = isCutShort || isOtherRole(error) || (error.unreachable && !this.areAllUnreachable);
    if (!error.silent && (!isUninformative || this.#cause === undefined)) this.#cause = error;
  }

  /** Forgets all failures, after a member has answered. */
  reset(): void {
    if (this.#newest === undefined) return;
    this.#last.clear();
    this.#newest = this.#cause = this.#refusalMs = undefined;
    this.#late = this.#unreachable = this.#absent = 0;
  }

  /** The newest informative error. The last error is often useless, because the deadline cut its attempt short. */
  get cause(): ClientError | undefined {
    return this.#cause;
  }

  get areAllUnreachable(): boolean {
    return this.#unreachable >= this.#size();
  }

  /** Whether the last connection was refused, and every other address has also refused or belongs to another role. */
  get isNobodyThere(): boolean {
    return this.#newest?.refused === true && this.#absent >= this.#size();
  }

  attemptMs(usualMs: number): number {
    return doubled(usualMs, this.#late / this.#size());
  }

  /**
   * Returns the milliseconds that must remain for another attempt of a write that may be sent only once. If the
   * deadline passed before the member's next refusal arrived, the outcome would change from none to unknown. The result
   * is 0 until every member has been tried, or a single member twice.
   */
  reserveMs(attempts: number): number {
    if (this.#refusalMs === undefined || attempts < Math.max(2, this.#size())) return 0;
    return Math.min(this.#refusalMs, DEFAULT_TIMING.tickMs) + 2 * DEFAULT_TIMING.heartbeatMs;
  }

  /**
   * Whether a retry may succeed after this error. An address of the wrong role or cluster ends the call only if all
   * addresses are like that.
   */
  isRetryable(error: ClientError): boolean {
    const isAlike = [isForeign, isOtherRole].find((is) => is(error));
    return isAlike === undefined ? isTransient(error) : this.#errors().filter(isAlike).length < this.#size();
  }

  /**
   * Returns one of the errors if every address was tried, and all reachable ones failed with an error that matches
   * `isAlike`.
   */
  reportedByAll(isAlike: (error: ClientError) => boolean): ClientError | undefined {
    const reported = this.#errors().filter((error) => !error.unreachable);
    return this.#last.size >= this.#size() && reported.every(isAlike) ? reported[0] : undefined;
  }

  /**
   * If the last learner has stopped the log, returns the connection to another learner that was only slow or busy.
   * `Routes` would avoid that learner for a while, although it is the better choice.
   */
  get insteadOfStopped(): Connection | undefined {
    if (this.#newest?.reason !== 'log-stopped') return undefined;
    return [...this.#last.values()].find(
      ({ error, connection }) =>
        error.reason !== 'log-stopped' && !error.unreachable && isTransient(error) && connection?.isClosed === false,
    )?.connection;
  }

  #errors(): ClientError[] {
    return [...this.#last.values()].map(({ error }) => error);
  }
}
