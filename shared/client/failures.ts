/** What the failed attempts of one call or stream have shown. */
import { DEFAULT_TIMING } from '../base/timing.ts';
import { isTransient } from '../base/retry.ts';
import type { Connection } from '../rpc/connection.ts';
import { isForeign, isOtherRole } from './errors.ts';
import type { ClientError } from './errors.ts';

/** The default of the option `attemptMs`. */
export const ATTEMPT_MS = 2_000;
/** Limit for doubling the time of an attempt. */
const DOUBLINGS_MAX = 3;

/**
 * The time of an attempt after so many rounds in which all were too late. Attempts that stay too short only add to the
 * work of a slow cluster.
 */
export function doubled(attemptMs: number, rounds: number): number {
  return attemptMs * 2 ** Math.min(Math.floor(rounds), DOUBLINGS_MAX);
}

export interface Failed {
  /** Undefined if the attempt found none. */
  readonly connection?: Connection | undefined;
  readonly tookMs?: number;
  /** The deadline of the call left it too little time to find the cause. */
  readonly isCutShort?: boolean;
}

export class Failures {
  /** How many addresses there are. That may change during a call. */
  readonly #size: () => number;
  /** The last error of each address, with the one that was asked longest ago first. */
  readonly #last = new Map<string, { readonly error: ClientError; readonly connection: Connection | undefined }>();
  #newest: ClientError | undefined;
  #cause: ClientError | undefined;
  /** How long the last attempt took that a member answered. */
  #refusalMs: number | undefined;
  /** Attempts that ran out of time. */
  #late = 0;
  /** Attempts in a row that got no connection, and that found for certain no member of the role. */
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
    // A member that is down says less than another one that answers.
    const isUninformative = isCutShort || isOtherRole(error) || (error.unreachable && !this.areAllUnreachable);
    if (!error.silent && (!isUninformative || this.#cause === undefined)) this.#cause = error;
  }

  /** A member has answered. */
  reset(): void {
    if (this.#newest === undefined) return;
    this.#last.clear();
    this.#newest = this.#cause = this.#refusalMs = undefined;
    this.#late = this.#unreachable = this.#absent = 0;
  }

  /**
   * The newest error that names a cause. The last attempt is often cut short by the deadline, and reports only that.
   */
  get cause(): ClientError | undefined {
    return this.#cause;
  }

  get areAllUnreachable(): boolean {
    return this.#unreachable >= this.#size();
  }

  /** The last connection was refused, and no other address has a member either. */
  get isNobodyThere(): boolean {
    return this.#newest?.refused === true && this.#absent >= this.#size();
  }

  attemptMs(usualMs: number): number {
    return doubled(usualMs, this.#late / this.#size());
  }

  /**
   * For a write that must not be made twice: the time that must be left for another attempt. A deadline that came
   * before one more refusal would make the outcome unknown. It is 0 until each member was tried, and a single member
   * twice.
   */
  reserveMs(attempts: number): number {
    if (this.#refusalMs === undefined || attempts < Math.max(2, this.#size())) return 0;
    return Math.min(this.#refusalMs, DEFAULT_TIMING.tickMs) + 2 * DEFAULT_TIMING.heartbeatMs;
  }

  /** Whether another attempt may succeed after this error. One wrong address says nothing about the others. */
  mayPass(error: ClientError): boolean {
    const isAlike = [isForeign, isOtherRole].find((is) => is(error));
    return isAlike === undefined ? isTransient(error) : this.#errors().filter(isAlike).length < this.#size();
  }

  /** What a member has said, if all were tried and each that could be reached has said the like. */
  reportedByAll(isAlike: (error: ClientError) => boolean): ClientError | undefined {
    const reported = this.#errors().filter((error) => !error.unreachable);
    return this.#last.size >= this.#size() && reported.every(isAlike) ? reported[0] : undefined;
  }

  /**
   * If the last learner has stopped the log: another one that was only late or busy. Routes would avoid it for a while.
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
