/**
 * The one retry loop: attempts with growing random waits, until one succeeds, or the time is up, or the caller stops.
 */
import type { Backoff } from './backoff.ts';
import type { Clock } from './clock.ts';
import { SynodError } from './errors.ts';
import type { Code, Outcome } from './errors.ts';

export interface Attempt {
  /** Starts at 1. */
  readonly number: number;
  /** Until the deadline; at least 1. */
  readonly leftMs: number;
  /** Of all earlier attempts together. If it is unknown, a proposal must be marked as a retry (R12). */
  readonly outcome: Outcome;
}

/** Why there is no further attempt. */
export interface Failure {
  readonly why: 'refused' | 'late' | 'aborted';
  /** Undefined only if the signal was aborted before the first attempt. */
  readonly last: SynodError | undefined;
  /** Of all attempts together (R15). */
  readonly outcome: Outcome;
  readonly attempts: number;
}

export interface RetryOptions {
  readonly clock: Clock;
  readonly backoff: Backoff;
  /**
   * What the request does. `none`: it only reads, so its outcome is always none. `repeatable`: a second copy does no
   * harm. `once`: no attempt follows one that may have taken effect.
   */
  readonly effect: 'none' | 'repeatable' | 'once';
  /** Default: no limit. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Hears of every failed attempt, and says when the next may follow. Default: later, if the error `isTransient`. */
  readonly next?: (error: SynodError, attempts: number) => 'now' | 'later' | 'never';
  /** The time that must be left for another attempt to be worth it. Default: 0. */
  readonly reserveMs?: (attempts: number) => number;
  /** What to reject with. Default: the last error, with the outcome of all attempts. */
  readonly errorOf?: (failure: Failure) => Error;
}

/** Runs `attempt` until it succeeds. Whatever it throws that is no SynodError is a bug, and passes through. */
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

/** Proxies cancel calls, too; a caller knows of its own cancellations. */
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
