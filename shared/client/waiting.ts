/** Helpers for waits that happen before a request is sent. A timeout or an abort rejects them with outcome none. */
import { realClock } from '#shared/process/clock.ts';
import { ClientError, abortedError } from './errors.ts';

/** The signal and the timeout that can end a wait early. */
export interface Limit {
  readonly signal?: AbortSignal | undefined;
  /** Default: no time limit. */
  readonly timeout?: { readonly ms: number; readonly error: () => Error } | undefined;
}

/** The error of a call whose deadline has passed. With more time, the call might have succeeded. */
export class OutOfTime extends ClientError {}

/** The deadline and the abort signal of one call, shared by all its waits and attempts. */
export class Deadline {
  readonly signal: AbortSignal | undefined;
  readonly #ms: number;
  readonly #setting: string;
  #at: number;

  /** `setting` is the name under which the user knows the time limit, for error messages. */
  constructor(ms: number, setting: string, signal?: AbortSignal) {
    this.signal = signal;
    this.#ms = ms;
    this.#setting = setting;
    this.#at = realClock.now() + ms;
  }

  /** The remaining milliseconds, but at least 1. */
  get leftMs(): number {
    return Math.max(1, this.#at - realClock.now());
  }

  get isOver(): boolean {
    return realClock.now() >= this.#at;
  }

  /** The time limit as error messages show it: `5000 ms (timeoutMs)`. */
  get text(): string {
    return `${Math.round(this.#ms)} ms (${this.#setting})`;
  }

  /** Returns the same deadline without the signal, for shared work that one caller must not be able to cancel. */
  withoutSignal(): Deadline {
    const same = new Deadline(this.#ms, this.#setting);
    same.#at = this.#at;
    return same;
  }

  /** Returns the limit for one wait. `late` builds the timeout's error message from `text`. */
  limit(late: (text: string) => string): Limit {
    const error = (): Error => new OutOfTime('DEADLINE_EXCEEDED', late(this.text), 'none');
    return { signal: this.signal, timeout: { ms: this.leftMs, error } };
  }
}

/**
 * Waits until `begin` calls `done`. `begin` returns a function that withdraws its request, which runs on a timeout or
 * an abort. If the signal is already aborted, `begin` is not called.
 */
export function waitFor<T>({ signal, timeout }: Limit, begin: (done: (value: T) => void) => () => void): Promise<T> {
  if (signal?.aborted === true) return Promise.reject(abortedError('none'));
  return new Promise((resolve, reject) => {
    const end = (): void => {
      cancel?.();
      signal?.removeEventListener('abort', onAbort);
    };
    const fail = (error: Error): void => {
      end();
      giveUp();
      reject(error);
    };
    const onAbort = (): void => {
      fail(abortedError('none'));
    };
    const cancel =
      timeout === undefined || timeout.ms === Infinity
        ? undefined
        : realClock.after(Math.max(0, timeout.ms), () => {
            fail(timeout.error());
          });
    signal?.addEventListener('abort', onAbort);
    const giveUp = begin((value) => {
      end();
      resolve(value);
    });
  });
}

/** Waits for `work` within a limit. If the wait ends early, the work is not cancelled. */
export function within<T>(limit: Limit, work: () => Promise<T>): Promise<T> {
  const settled = waitFor<{ readonly result: Promise<T> }>(limit, (done) => {
    const result = work();
    const onSettled = (): void => {
      done({ result });
    };
    result.then(onSettled, onSettled);
    return () => undefined;
  });
  return settled.then(({ result }) => result);
}

/** A first-in, first-out queue of waiting callers. A caller that times out or aborts is removed from it. */
export class Waiters<T = void> {
  #waiting = new Set<(value: T) => void>();

  get length(): number {
    return this.#waiting.size;
  }

  wait(limit: Limit = {}): Promise<T> {
    return waitFor(limit, (done) => {
      this.#waiting.add(done);
      return () => this.#waiting.delete(done);
    });
  }

  wakeFirst(value: T): void {
    const [first] = this.#waiting;
    if (first === undefined) return;
    this.#waiting.delete(first);
    first(value);
  }

  wakeAll(value: T): void {
    if (this.#waiting.size === 0) return;
    const waiting = this.#waiting;
    this.#waiting = new Set();
    for (const done of waiting) done(value);
  }
}
