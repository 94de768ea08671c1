/**
 * The shared retry loop: repeats an attempt with randomized backoff until it succeeds, the deadline passes, or the
 * caller aborts.
 */
import type { Backoff } from './backoff.ts';
import type { Clock } from './clock.ts';
import { SynodError } from './errors.ts';
import type { Code, Outcome } from './errors.ts';

export interface Attempt {
  /** Starts at 1. */
  readonly number: number;
  /** Milliseconds until the deadline; at least 1. */
  readonly leftMs: number;
  /** The combined outcome of all earlier attempts. If it is unknown, a proposal must be marked as a retry (R12). */
  readonly outcome: Outcome;
}

/** Why there is no further attempt. */
export interface Failure {
  readonly why: 'refused' | 'late' | 'aborted';
  /** The error of the last attempt. Undefined only if the signal was aborted before the first attempt. */
  readonly last: SynodError | undefined;
  /** The combined outcome of all attempts (R15). */
  readonly outcome: Outcome;
  readonly attempts: number;
}

export interface RetryOptions {
  readonly clock: Clock;
  readonly backoff: Backoff;
  /**
   * The kind of effect that the request has:
   * - `none`: it only reads, so its outcome is always `none`.
   * - `repeatable`: executing it twice does no harm.
   * - `once`: it is not retried after an attempt that may have taken effect.
   */
  readonly effect: 'none' | 'repeatable' | 'once';
  /** Default: no limit. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /**
   * Called after each failed attempt, to decide when to retry. By default, `later` if the error `isTransient`, and
   * otherwise `never`.
   */
  readonly next?: (error: SynodError, attempts: number) => 'now' | 'later' | 'never';
  /** The time that must be left for another attempt to be worth it. Default: 0. */
  readonly reserveMs?: (attempts: number) => number;
  /** Builds the error to reject with. By default, it is the last error, with the combined outcome of all attempts. */
  readonly errorOf?: (failure: Failure) => Error;
}

/**
 * Runs `attempt` until it succeeds. Any thrown value other than a SynodError is a bug, and is rethrown without a retry.
 */
export async function retry<T>(options: RetryOptions, attempt: (attempt: Attempt) => Promise<T>): Promise<T> {
  const { clock, backoff, effect, signal, next = laterIfTransient, errorOf = lastError } = options;
  const deadline = clock.now() + (options.timeoutMs ?? Infinity);
  let outcome: Outcome = 'none';
  let last: SynodError | undefined;
  let attempts = 0;
  const failure = (why: Failure['why']): Error => errorOf({ why, last, outcome, attempts });
  const isAborted = (): boolean => signal?.aborted === true;
  while (!isAborted()) {
    try {
      return await attempt({ number: ++attempts, leftMs: Math.max(1, deadline - clock.now()), outcome });
    } catch (error) {
      if (!(error instanceof SynodError)) throw error;
      last = error;
    }
    if (last.outcome === 'unknown' && effect !== 'none') outcome = 'unknown';
    if (isAborted()) break;
    const when = next(last, attempts);
    if (when === 'never' || (effect === 'once' && outcome === 'unknown')) throw failure('refused');
    const waitMs = when === 'now' ? 0 : backoff.next();
    if (clock.now() + waitMs + (options.reserveMs?.(attempts) ?? 0) >= deadline) throw failure('late');
    if (waitMs > 0) await sleep(clock, waitMs, signal);
  }
  throw failure('aborted');
}

/**
 * The codes that are worth a retry. CANCELLED is included because proxies cancel calls too; the caller's own
 * cancellation is detected by its signal.
 */
const TRANSIENT: ReadonlySet<Code> = new Set<Code>([
  'UNAVAILABLE',
  'RESOURCE_EXHAUSTED',
  'DEADLINE_EXCEEDED',
  'ABORTED',
  'INTERNAL',
  'CANCELLED',
]);

/** Whether another attempt, elsewhere or later, may succeed. */
export function isTransient({ code }: SynodError): boolean {
  return TRANSIENT.has(code);
}

function laterIfTransient(error: SynodError): 'later' | 'never' {
  return isTransient(error) ? 'later' : 'never';
}

function lastError({ why, last, outcome }: Failure): SynodError {
  if (why === 'aborted' || last === undefined)
    return new SynodError('CANCELLED', 'the call was given up by its caller', outcome);
  return last.outcome === outcome ? last : new SynodError(last.code, last.message, outcome, last);
}

/** Waits. Once the signal is aborted, it resolves at once, without an error. */
export function sleep(clock: Clock, ms: number, signal?: AbortSignal): Promise<void> {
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
