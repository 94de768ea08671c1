/** One call with all its attempts: at different members, with growing random delays, until it succeeds or its time is up. */
import type { Outcome } from '../base/errors.ts';
import { SynodError } from '../base/errors.ts';
import { realClock, realRandom } from '../process/clock.ts';
import { Backoff } from '../base/backoff.ts';
import type { Connection } from '../rpc/connection.ts';
import type { Clock, Random } from '../base/clock.ts';
import { ClientError, abortedError, closedError, isOtherRole } from './errors.ts';
import { Misses } from './misses.ts';
import { CONNECT_MS, reach } from './routes.ts';
import type { Routes } from './routes.ts';

const WAIT_MS_MIN = 10;
const WAIT_MS_MAX = 500;
/** Attempts of a read behind a balancer, which may choose the same learner again. */
const BALANCED_TRIES = 5;
/** For `reserveAfter`: the most that a refusal is expected to take, and what is added to it. Milliseconds. */
const REFUSAL_MS_MAX = 1_000;
const MARGIN_MS = 200;

export interface Attempt {
  readonly connection: Connection;
  /** Time limit for this attempt. Milliseconds. */
  readonly timeoutMs: number;
  /** An earlier attempt of this call may have taken effect, so this one must be marked as a retry (R12). */
  readonly retry: boolean;
}

/** Lets the calls go first that wait for this one's turn. False if its time ends, or it is aborted, before it has a turn again. */
export type GiveWay = () => Promise<boolean>;

export interface RetryOptions {
  readonly routes: Routes;
  readonly log: string;
  readonly timeoutMs: number;
  /** The caller's time limit for everything it asked for; `timeoutMs` is what remains of it. For errors. Default: the same. */
  readonly wholeMs?: number | undefined;
  /** The caller's name for that setting, for errors. */
  readonly timeoutName: string;
  readonly attemptMs: number;
  readonly failFast: boolean;
  /** Reads change nothing: their outcome is always none. */
  readonly reads?: boolean;
  /** The request must not be made twice: after an attempt that may have taken effect there is no other one. */
  readonly isOnce?: boolean;
  readonly signal?: AbortSignal | undefined;
  readonly giveWay?: GiveWay | undefined;
  readonly clock?: Clock;
  readonly random?: Random;
  /** Waits for a connection. Default: up to its usual limit. */
  readonly connect?: typeof reach;
}

/** The time of a call is up. With more time, it might have succeeded. */
export class OutOfTime extends ClientError {}

/** Runs `once` until it succeeds. Rejects with a ClientError whose outcome covers all attempts. */
export async function withRetries<T>(options: RetryOptions, once: (attempt: Attempt) => Promise<T>): Promise<T> {
  const { routes, log, signal, connect = reach, clock = realClock } = options;
  const backoff = new Backoff(WAIT_MS_MIN, WAIT_MS_MAX, options.random ?? realRandom);
  const end = clock.now() + options.timeoutMs;
  let outcome: Outcome = 'none';
  let unreachable = 0;
  const misses = new Misses(routes);
  /**
   * The newest error with a useful reason. The last attempt is often cut short by the deadline and reports only that, while an earlier
   * one had time to find the cause.
   */
  let reason: ClientError | undefined;
  for (let tries = 1; ; tries++) {
    throwIfGivenUp(options, outcome);
    const connection = picked(options, misses, outcome, tries);
    const givenMs = Math.min(
      Math.max(1, end - clock.now()),
      options.isOnce === true ? Infinity : misses.timeFor(options.attemptMs),
    );
    const began = clock.now();
    let last: ClientError;
    try {
      await connect(connection, Math.min(CONNECT_MS, Math.max(1, end - clock.now())), signal);
      throwIfGivenUp(options, outcome);
      // Time spent on connecting reduces the call's time, not that of the attempt.
      const timeoutMs = Math.min(givenMs, Math.max(1, end - clock.now()));
      const answer = await once({ connection, timeoutMs, retry: outcome === 'unknown' });
      routes.answered(connection);
      return answer;
    } catch (error) {
      last = asClientError(error, connection.address);
    }
    unreachable = last.unreachable ? unreachable + 1 : 0;
    const nobody = unreachable >= routes.size;
    const saysWhy = isTelling(last, nobody) && !wasCutShort(last, options, givenMs, clock.now() - began);
    if (saysWhy || (reason === undefined && !last.silent)) reason = last;
    if (last.outcome === 'unknown' && options.reads !== true) outcome = 'unknown';
    throwIfGivenUp(options, outcome);
    // The sequence number belongs to another value, so this one never took effect, however often it was sent.
    if (last.code === 'ALREADY_EXISTS') throw last;
    misses.add(connection, last, clock.now() - began);
    if (!othersMayAnswer(last, misses, options, tries) || (misses.isNobodyThere(last) && options.failFast))
      throw last.withOutcome(outcome);
    // Also if this call cannot be repeated: the next one should go elsewhere.
    routes.callFailed(log, connection, last);
    if (options.isOnce === true && outcome === 'unknown') throw last.withOutcome(outcome);
    // Every member is asked once without a delay: usually, the first failure only means that this member is gone.
    const waitMs = tries < routes.size || last.leader !== undefined ? 0 : backoff.next();
    if (clock.now() + waitMs + reserveFor(options, misses, tries) >= end)
      throw (
        stoppedFor(options, misses) ??
        misses.onlyStrangers?.withOutcome(outcome) ??
        timeIsOver(options, tries, reason ?? last, outcome, nobody)
      );
    if (waitMs > 0 && !(await paused(options, waitMs, last)))
      throw timeIsOver(options, tries, reason ?? last, outcome, nobody);
  }
}

/**
 * Waits for the next attempt; false if the time ends first. A refusal for lack of room may concern only this log, so other calls get their
 * turn, but only after the delay: otherwise they would flood a proposer that is full.
 */
async function paused(options: RetryOptions, ms: number, { code }: ClientError): Promise<boolean> {
  const { clock = realClock, signal, giveWay } = options;
  await sleep(clock, ms, signal);
  if (code !== 'RESOURCE_EXHAUSTED' || giveWay === undefined) return true;
  // The next attempt reports an abort before it sends anything.
  return (await giveWay()) || signal?.aborted === true;
}

/**
 * For a write that must not be made twice: the milliseconds that must be left for another attempt, if the last refusal took `refusalMs`. A
 * deadline that came before one more refusal would make the outcome unknown. It is 0 until each member was tried, and a single member twice.
 */
export function reserveAfter(refusalMs: number | undefined, tries: number, members: number): number {
  if (refusalMs === undefined || tries < Math.max(2, members)) return 0;
  return Math.min(refusalMs, REFUSAL_MS_MAX) + MARGIN_MS;
}

/** The reserve for this call: none if it may be repeated. A stopped log may go on, so it gets nearly all of its time. */
function reserveFor({ isOnce, routes }: RetryOptions, misses: Misses, tries: number): number {
  if (isOnce !== true) return 0;
  return misses.stoppedEverywhere === undefined ? reserveAfter(misses.refusalMs, tries, routes.size) : WAIT_MS_MAX;
}

/** Whether an error may name the cause. A member that is down says less than another one that answers, unless `nobody` can be reached. */
function isTelling(error: ClientError, nobody: boolean): boolean {
  return !error.silent && !isOtherRole(error) && (nobody || !error.unreachable);
}

/** Whether an attempt failed for lack of time. The code need not tell: a learner says UNAVAILABLE if it had no time to ask a quorum. */
function wasCutShort({ code }: ClientError, options: RetryOptions, givenMs: number, usedMs: number): boolean {
  const isShort = givenMs < Math.min(options.attemptMs, options.timeoutMs) / 2;
  return isShort && (code === 'DEADLINE_EXCEEDED' || usedMs >= givenMs / 2);
}

/** The member to ask. The list of members may have become empty after an attempt that may have taken effect. */
function picked({ routes, log, reads }: RetryOptions, misses: Misses, outcome: Outcome, tries: number): Connection {
  const late = reads === true && tries > routes.size ? misses.insteadOfStopped : undefined;
  try {
    return late ?? routes.pick(log);
  } catch (error) {
    throw error instanceof ClientError ? error.withOutcome(outcome) : error;
  }
}

function othersMayAnswer(error: ClientError, misses: Misses, { reads, routes }: RetryOptions, tries: number): boolean {
  if (misses.mayPass(error)) return true;
  if (reads !== true || error.code !== 'FAILED_PRECONDITION') return false;
  // A log may be stopped at one learner and go on at the others.
  return tries < (routes.mayBeBalanced(error) ? BALANCED_TRIES : routes.size) || misses.insteadOfStopped !== undefined;
}

export function asClientError(error: unknown, address: string): ClientError {
  if (error instanceof ClientError) return error;
  if (error instanceof SynodError)
    return new ClientError(error.code, error.message, error.outcome, { address, cause: error });
  throw error;
}

/** Waits. Once the signal is aborted, it resolves at once, without an error. */
export function sleep(clock: Clock, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      cancel();
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const cancel = clock.after(signal?.aborted === true ? 0 : ms, done);
    signal?.addEventListener('abort', done, { once: true });
  });
}

function throwIfGivenUp({ signal, routes }: RetryOptions, outcome: Outcome): void {
  if (signal?.aborted === true) throw abortedError(outcome);
  if (routes.closed.aborted) throw closedError(outcome);
}

/** Each learner says UNAVAILABLE of a command, because another one may take it. */
function stoppedFor({ isOnce }: RetryOptions, { stoppedEverywhere: cause }: Misses): ClientError | undefined {
  if (isOnce !== true || cause === undefined) return undefined;
  return new ClientError('FAILED_PRECONDITION', cause.message, 'none', { address: cause.address, cause });
}

function timeIsOver(
  { timeoutMs, wholeMs, timeoutName }: RetryOptions,
  tries: number,
  last: ClientError,
  outcome: Outcome,
  unreachable: boolean,
): ClientError {
  const after = `not done within ${Math.round(wholeMs ?? timeoutMs)} ms (${timeoutName}) and ${tries} ${tries === 1 ? 'try' : 'tries'}`;
  return new OutOfTime(unreachable ? 'UNAVAILABLE' : 'DEADLINE_EXCEEDED', `${after}; last: ${last.message}`, outcome, {
    address: last.address,
    leader: last.leader,
    unreachable,
    cause: last,
  });
}
