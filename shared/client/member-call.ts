/** Calls to proposers and learners: which member each attempt goes to, and which errors are worth another attempt. */
import type { Failure } from '#shared/base/retry.ts';
import { abortedError, asClientError, closedError, isForeign, isOtherCluster } from './errors.ts';
import type { ClientError } from './errors.ts';
import type { Failures } from './failures.ts';
import { WAIT_MS_MAX, withRetries } from './retry.ts';
import type { Attempt, Call, NextAttempt, Progress, Target } from './retry.ts';
import { CONNECT_MS, reach } from './routes.ts';
import type { Routes } from './routes.ts';
import { OutOfTime } from './waiting.ts';
import type { Deadline } from './waiting.ts';

/** Attempts of a read behind a load balancer, which may choose the same learner several times in a row. */
const BALANCED_ATTEMPTS = 5;

export interface MemberCall extends Call {
  readonly routes: Routes;
  readonly log: string;
  readonly deadline: Pick<Deadline, 'leftMs' | 'signal' | 'text'>;
  /** Gives up as soon as every address has refused the connection. */
  readonly failFast: boolean;
  readonly connect?: typeof reach;
}

/** Runs `send` against the members of `call.routes` until it succeeds. Rejects as `withRetries` does. */
export function callMember<T>(call: MemberCall, send: (attempt: Attempt) => Promise<T>): Promise<T> {
  const { routes, log, effect, deadline, connect = reach } = call;
  const target: Target = {
    size: () => routes.size,
    pick: ({ number, failures }) => {
      throwIfCancelled(call);
      return (effect === 'none' && number > routes.size ? failures.insteadOfStopped : undefined) ?? routes.pick(log);
    },
    prepare: async (connection, { upTo }) => {
      await connect(connection, upTo(CONNECT_MS), deadline.signal);
      throwIfCancelled(call);
    },
    failed: (error, connection, progress) => {
      if (connection === undefined) return 'never';
      if (isOtherCluster(error)) routes.metOtherCluster(connection);
      const next = nextAttempt(call, error, progress);
      // Record the failure even if this call may not be repeated, so that the next call goes to another member.
      if (next !== 'never') routes.callFailed(log, connection, error);
      return next;
    },
    // A stopped log may resume, so keep trying until shortly before the deadline.
    reserveMs: (failures) => (effect !== 'none' && stoppedEverywhere(failures) ? WAIT_MS_MAX : undefined),
    finalError: (failure, failures) => finalError(call, failures, failure),
  };
  return withRetries(call, target, async (attempt) => {
    const result = await send(attempt);
    routes.answered(attempt.connection);
    return result;
  });
}

function nextAttempt(call: MemberCall, error: ClientError, { number, failures }: Progress): NextAttempt {
  const { routes, effect } = call;
  if (routes.closed.aborted) return 'never';
  if (call.failFast && failures.isNobodyThere) return 'never';
  // Request ids expire only after minutes, and each refused attempt uses up a slot of the log.
  if (error.reason === 'too-many-request-ids') return 'never';
  // One learner may have stopped a log that the other learners still serve.
  const othersMayRead =
    effect === 'none' &&
    error.code === 'FAILED_PRECONDITION' &&
    (number < (routes.mayBeBalanced(error) ? BALANCED_ATTEMPTS : routes.size) ||
      failures.insteadOfStopped !== undefined);
  if (!failures.isRetryable(error) && !othersMayRead) return 'never';
  // Try every member once without a delay: the first failure usually means only that this member is down.
  return number < routes.size || error.leader !== undefined ? 'now' : 'later';
}

function finalError(call: MemberCall, failures: Failures, failure: Failure): ClientError {
  const { why, outcome, attempts } = failure;
  if (why === 'aborted' || failure.last === undefined) return abortedError(outcome);
  if (call.routes.closed.aborted) return closedError(outcome);
  const last = asClientError(failure.last, '');
  // The sequence number belongs to another value, so this value never took effect, however often it was sent.
  if (last.code === 'ALREADY_EXISTS') return last;
  // The deadline may also pass while a retry waits for its permit.
  const isLate = why === 'late' || (last instanceof OutOfTime && attempts > 1);
  if (!isLate) return last.withOutcome(outcome);
  // A learner that has stopped the log refuses a command with UNAVAILABLE, because another learner may accept it. If
  // they have all stopped it, retrying will not help, so change the code.
  const stopped = call.effect === 'none' ? undefined : stoppedEverywhere(failures);
  if (stopped !== undefined) return stopped.with({ code: 'FAILED_PRECONDITION', outcome });
  // If every member that answered belongs to another cluster, report that instead of the timeout.
  const foreign = failures.reportedByAll(isForeign);
  if (foreign !== undefined) return foreign.withOutcome(outcome);
  const { cause = last, areAllUnreachable: unreachable } = failures;
  const message = `not done within ${call.deadline.text} and ${attempts} ${attempts === 1 ? 'try' : 'tries'}; last: ${cause.message}`;
  const details = { address: cause.address, leader: cause.leader, unreachable, cause };
  return new OutOfTime(unreachable ? 'UNAVAILABLE' : 'DEADLINE_EXCEEDED', message, outcome, details);
}

function stoppedEverywhere(failures: Failures): ClientError | undefined {
  return failures.reportedByAll(({ reason }) => reason === 'log-stopped');
}

function throwIfCancelled({ deadline, routes }: MemberCall): void {
  if (deadline.signal?.aborted === true) throw abortedError('none');
  if (routes.closed.aborted) throw closedError('none');
}
