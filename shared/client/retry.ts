/**
 * The loop behind every call of the client, to a proposer, a learner or a store. It decides how much time each attempt
 * gets, and keeps the outcome of all attempts. A `Target` chooses the connection and judges the errors.
 */
import { Backoff } from '#shared/base/backoff.ts';
import type { Permit } from '#shared/base/budget.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import { retry } from '#shared/base/retry.ts';
import type { Failure, RetryOptions } from '#shared/base/retry.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { RoundTrip } from '#shared/base/timing.ts';
import { realClock, realRandom } from '#shared/process/clock.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { asClientError } from './errors.ts';
import type { ClientError } from './errors.ts';
import { Failures } from './failures.ts';
import type { Deadline } from './waiting.ts';

/** The longest wait between two attempts, in milliseconds. */
export const WAIT_MS_MAX = DEFAULT_TIMING.roundMs;

/** Creates the growing random waits between the attempts of one call. */
export function callBackoff(random = realRandom): Backoff {
  return new Backoff(DEFAULT_TIMING.backoffMsMin, WAIT_MS_MAX, random);
}

export interface Call extends Pick<RetryOptions, 'effect'> {
  readonly deadline: Pick<Deadline, 'leftMs' | 'signal'>;
  /**
   * The time limit of one attempt, in milliseconds. It doubles after each round in which every address timed out. A
   * request with the effect `once` cannot be repeated after a timeout, so it gets all the remaining time instead.
   */
  readonly attemptMs: number;
  /** Keeps `attemptMs` from doubling. */
  readonly isAttemptFixed?: boolean;
  /** Waits until the client's send window has room for an attempt. Default: no attempt waits. */
  readonly admit?: (() => Promise<Permit>) | undefined;
  /** The measured duration of similar calls. Its estimate replaces `attemptMs`, and a successful call updates it. */
  readonly roundTrip?: RoundTrip;
  readonly clock?: Clock;
  readonly random?: Random;
}

/** What a caller needs to send its request once. */
export interface Attempt {
  readonly connection: Connection;
  readonly timeoutMs: number;
  /** R12: an earlier attempt of this call may have taken effect, so this one must be marked as a retry. */
  readonly retry: boolean;
}

/** What a target knows of the current attempt. */
export interface Progress {
  /** The number of this attempt, starting at 1. */
  readonly number: number;
  /** The errors of this call so far. */
  readonly failures: Failures;
  /** The time limit of this attempt after any doubling, in milliseconds. It may reach past the deadline. */
  readonly attemptMs: number;
  /** Shortens a duration so that it ends by the deadline of the call. Returns at least 1 ms. */
  readonly upTo: (ms: number) => number;
}

/** When the next attempt follows: at once, after a backoff, or not at all. */
export type NextAttempt = 'now' | 'later' | 'never';

/** The addresses that one call may try, and the policy for moving between them. */
export interface Target {
  /** The number of addresses, which may change during the call. */
  size(): number;
  /** Chooses the connection for an attempt. */
  pick(progress: Progress): Connection | Promise<Connection>;
  /** Does whatever must succeed on that connection before the request is sent. */
  prepare?(connection: Connection, progress: Progress): Promise<void>;
  /** Records a failed attempt, and decides about the next one. `connection` is undefined if `pick` failed. */
  failed(error: ClientError, connection: Connection | undefined, progress: Progress): NextAttempt;
  /** The milliseconds that must remain for another attempt. Undefined keeps the default of the loop. */
  reserveMs?(failures: Failures): number | undefined;
  /** Builds the error that the call rejects with. */
  finalError(failure: Failure, failures: Failures): ClientError;
}

/**
 * Runs `send` until it succeeds, the target gives up, the deadline passes or the signal is aborted. With the effect
 * `once`, no attempt follows one that may have taken effect. Rejects with a ClientError whose outcome covers all
 * attempts.
 */
export function withRetries<T>(call: Call, target: Target, send: (attempt: Attempt) => Promise<T>): Promise<T> {
  const { effect, roundTrip, clock = realClock } = call;
  const { signal, leftMs: timeoutMs } = call.deadline;
  const end = clock.now() + timeoutMs;
  const upTo = (ms: number): number => Math.min(ms, Math.max(1, end - clock.now()));
  const failures = new Failures(() => target.size());
  let next: NextAttempt;
  const options: RetryOptions = {
    clock,
    effect,
    signal,
    timeoutMs,
    backoff: callBackoff(call.random),
    next: () => next,
    reserveMs: (attempts) => target.reserveMs?.(failures) ?? (effect === 'once' ? failures.reserveMs(attempts) : 0),
    errorOf: (failure) => target.finalError(failure, failures),
  };
  let permit: Permit | undefined;
  let spentMs = 0;
  const answer = retry(options, async ({ number, outcome }) => {
    next = 'never';
    if (call.admit !== undefined) permit ??= await call.admit();
    const usualMs = roundTrip?.timeoutMs ?? call.attemptMs;
    const attemptMs = call.isAttemptFixed === true ? usualMs : failures.attemptMs(usualMs);
    const progress = { number, failures, attemptMs, upTo };
    const givenMs = upTo(effect === 'once' ? Infinity : attemptMs);
    const began = clock.now();
    let connection: Connection | undefined;
    let isSent = false;
    try {
      connection = await target.pick(progress);
      await target.prepare?.(connection, progress);
      isSent = true;
      // The time spent on connecting counts against the deadline of the call, but not against this attempt.
      const result = await send({ connection, timeoutMs: upTo(givenMs), retry: outcome === 'unknown' });
      roundTrip?.measured(spentMs + clock.now() - began);
      return result;
    } catch (thrown) {
      const error = asClientError(thrown, connection?.address ?? '');
      const tookMs = clock.now() - began;
      spentMs += tookMs;
      // The code alone does not reveal a timeout: a learner that had no time to ask a quorum reports UNAVAILABLE.
      const ranOut = error.code === 'DEADLINE_EXCEEDED' || tookMs >= givenMs / 2;
      const isCutShort = ranOut && givenMs < Math.min(call.attemptMs, timeoutMs) / 2;
      failures.add(error, { connection, tookMs: isSent ? tookMs : 0, isCutShort });
      if (signal?.aborted !== true) next = target.failed(error, connection, progress);
      // A refused call releases its permit so that other calls can pass. A call that timed out keeps it: if it queued
      // behind all others again, every call would time out in turn.
      if (error.code !== 'DEADLINE_EXCEEDED') {
        permit?.release();
        permit = undefined;
      }
      // A failure while connecting, logging in or probing for a quorum means that the request was not sent.
      throw isSent ? error : error.withOutcome('none');
    }
  });
  return call.admit === undefined ? answer : answer.finally(() => permit?.release());
}
