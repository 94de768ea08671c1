/** One call to proposers or learners: `retry` of base, with the choice of the member for each attempt. */
import { Backoff } from '../base/backoff.ts';
import type { Permit } from '../base/budget.ts';
import type { Clock, Random } from '../base/clock.ts';
import { retry } from '../base/retry.ts';
import type { Failure, RetryOptions } from '../base/retry.ts';
import { DEFAULT_TIMING } from '../base/timing.ts';
import type { RoundTrip } from '../base/timing.ts';
import { realClock, realRandom } from '../process/clock.ts';
import type { Connection } from '../rpc/connection.ts';
import { abortedError, asClientError, closedError, isForeign, isOtherCluster } from './errors.ts';
import type { ClientError } from './errors.ts';
import { Failures } from './failures.ts';
import { CONNECT_MS, reach } from './routes.ts';
import type { Routes } from './routes.ts';
import { OutOfTime } from './waiting.ts';
import type { Deadline } from './waiting.ts';

/** Attempts of a read behind a balancer, which may choose the same learner again. */
const BALANCED_ATTEMPTS = 5;
const WAIT_MS_MAX = DEFAULT_TIMING.roundMs;

/** The waits between the attempts of a call. */
export function callBackoff(random = realRandom): Backoff {
  return new Backoff(DEFAULT_TIMING.backoffMsMin, WAIT_MS_MAX, random);
}

export interface Attempt {
  readonly connection: Connection;
  readonly timeoutMs: number;
  /** An earlier attempt of this call may have taken effect, so this one must be marked as a retry (R12). */
  readonly retry: boolean;
}

export interface Call extends Pick<RetryOptions, 'effect'> {
  readonly routes: Routes;
  readonly log: string;
  readonly deadline: Pick<Deadline, 'leftMs' | 'signal' | 'text'>;
  readonly attemptMs: number;
  readonly failFast: boolean;
  /** Waits until an attempt may begin. Default: each may at once. */
  readonly admit?: (() => Promise<Permit>) | undefined;
  /** Of calls like this one. It may lengthen the attempts, and hears how long they took together. */
  readonly roundTrip?: RoundTrip;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly connect?: typeof reach;
}

/** Runs `once` until it succeeds. Rejects with a ClientError whose outcome covers all attempts. */
export function withRetries<T>(call: Call, once: (attempt: Attempt) => Promise<T>): Promise<T> {
  const { routes, log, effect, deadline, connect = reach, clock = realClock } = call;
  const { signal, leftMs: timeoutMs } = deadline;
  const end = clock.now() + timeoutMs;
  const upTo = (ms: number): number => Math.min(ms, Math.max(1, end - clock.now()));
  const failures = new Failures(() => routes.size);
  let when: 'now' | 'later' | 'never';
  const options: RetryOptions = {
    clock,
    effect,
    signal,
    timeoutMs,
    backoff: callBackoff(call.random),
    next: () => when,
    // A stopped log may go on, so it gets nearly all of the time.
    reserveMs: (attempts) =>
      effect !== 'none' && stoppedAtAll(failures) ? WAIT_MS_MAX : effect === 'once' ? failures.reserveMs(attempts) : 0,
    errorOf: (failure) => errorOf(call, failures, failure),
  };
  let permit: Permit | undefined;
  let spentMs = 0;
  const answer = retry(options, async ({ number, outcome }) => {
    when = 'never';
    throwIfGivenUp(call);
    if (call.admit !== undefined) permit ??= await call.admit();
    const connection =
      (effect === 'none' && number > routes.size ? failures.insteadOfStopped : undefined) ?? routes.pick(log);
    const usualMs = call.roundTrip?.timeoutMs ?? call.attemptMs;
    const givenMs = upTo(effect === 'once' ? Infinity : failures.attemptMs(usualMs));
    const began = clock.now();
    try {
      await connect(connection, upTo(CONNECT_MS), signal);
      throwIfGivenUp(call);
      // Time spent on connecting reduces the call's time, not that of the attempt.
      const result = await once({ connection, timeoutMs: upTo(givenMs), retry: outcome === 'unknown' });
      routes.answered(connection);
      call.roundTrip?.measured(spentMs + clock.now() - began);
      return result;
    } catch (thrown) {
      const error = asClientError(thrown, connection.address);
      const tookMs = clock.now() - began;
      spentMs += tookMs;
      // The code need not tell: a learner says UNAVAILABLE if it had no time to ask a quorum.
      const ranOut = error.code === 'DEADLINE_EXCEEDED' || tookMs >= givenMs / 2;
      const isCutShort = ranOut && givenMs < Math.min(call.attemptMs, timeoutMs) / 2;
      failures.add(error, { connection, tookMs, isCutShort });
      if (isOtherCluster(error)) routes.metOtherCluster(connection);
      when = nextAttempt(call, failures, error, number);
      // Also if this call cannot be repeated: the next one should go elsewhere.
      if (when !== 'never') routes.callFailed(log, connection, error);
      // A refused call lets others pass. A late one keeps its permit: behind all others, each would be late in turn.
      if (error.code !== 'DEADLINE_EXCEEDED') {
        permit?.release();
        permit = undefined;
      }
      throw error;
    }
  });
  return call.admit === undefined ? answer : answer.finally(() => permit?.release());
}

function nextAttempt(call: Call, failures: Failures, error: ClientError, attempts: number): 'now' | 'later' | 'never' {
  const { routes, effect } = call;
  if (call.deadline.signal?.aborted === true || routes.closed.aborted) return 'never';
  if (call.failFast && failures.isNobodyThere) return 'never';
  // Room comes only after minutes, and each attempt takes a slot.
  if (error.reason === 'too-many-request-ids') return 'never';
  // A log may be stopped at one learner and go on at the others.
  const othersMayRead =
    effect === 'none' &&
    error.code === 'FAILED_PRECONDITION' &&
    (attempts < (routes.mayBeBalanced(error) ? BALANCED_ATTEMPTS : routes.size) ||
      failures.insteadOfStopped !== undefined);
  if (!failures.mayPass(error) && !othersMayRead) return 'never';
  // Every member is asked once without a delay: usually, the first failure only means that this member is gone.
  return attempts < routes.size || error.leader !== undefined ? 'now' : 'later';
}

function errorOf(call: Call, failures: Failures, { why, last: thrown, outcome, attempts }: Failure): ClientError {
  if (why === 'aborted' || thrown === undefined) return abortedError(outcome);
  if (call.routes.closed.aborted) return closedError(outcome);
  const last = asClientError(thrown, '');
  // The sequence number belongs to another value, so this one never took effect, however often it was sent.
  if (last.code === 'ALREADY_EXISTS') return last;
  // The time may also end in the wait for a permit.
  const isLate = why === 'late' || (last instanceof OutOfTime && attempts > 1);
  if (!isLate) return last.withOutcome(outcome);
  // Each learner says UNAVAILABLE of a command, because another one may take it.
  const stopped = call.effect === 'none' ? undefined : stoppedAtAll(failures);
  if (stopped !== undefined) return stopped.with({ code: 'FAILED_PRECONDITION', outcome });
  // The cluster may have been replaced.
  const foreign = failures.saidByAll(isForeign);
  if (foreign !== undefined) return foreign.withOutcome(outcome);
  const { cause = last, areAllUnreachable: unreachable } = failures;
  const message = `not done within ${call.deadline.text} and ${attempts} ${attempts === 1 ? 'try' : 'tries'}; last: ${cause.message}`;
  const details = { address: cause.address, leader: cause.leader, unreachable, cause };
  return new OutOfTime(unreachable ? 'UNAVAILABLE' : 'DEADLINE_EXCEEDED', message, outcome, details);
}

function stoppedAtAll(failures: Failures): ClientError | undefined {
  return failures.saidByAll(({ reason }) => reason === 'log-stopped');
}

function throwIfGivenUp({ deadline, routes }: Call): void {
  if (deadline.signal?.aborted === true) throw abortedError('none');
  if (routes.closed.aborted) throw closedError('none');
}
