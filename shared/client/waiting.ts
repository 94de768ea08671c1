/** Waits before anything is sent. They end with the caller's time or signal, and with outcome none. */
import { realClock } from '../process/clock.ts';
import { ClientError, abortedError } from './errors.ts';

/** What ends a wait early. */
export interface Limit {
  readonly signal?: AbortSignal | undefined;
  /** Default: for ever. */
  readonly timeout?: { readonly ms: number; readonly error: () => Error } | undefined;
}

/** The time of a call is up. With more time, it might have succeeded. */
export class OutOfTime extends ClientError {}

/** The time and the signal of one call, for all its waits and attempts. */
export class Deadline {
  readonly signal: AbortSignal | undefined;
  readonly #ms: number;
  readonly #setting: string;
  #at: number;

  /** `setting`: the caller's name for the time limit. */
  constructor(ms: number, setting: string, signal?: AbortSignal) {
    this.signal = signal;
    this.#ms = ms;
    this.#setting = setting;
    this.#at = realClock.now() + ms;
  }

  /** At least 1. */
  get leftMs(): number {
    return Math.max(1, this.#at - realClock.now());
  }

  get isOver(): boolean {
    return realClock.now() >= this.#at;
  }

  /** For errors: `5000 ms (timeoutMs)`. */
  get text(): string {
    return `${Math.round(this.#ms)} ms (${this.#setting})`;
  }

  /** For work that other calls depend on, too. */
  withoutSignal(): Deadline {
    const same = new Deadline(this.#ms, this.#setting);
    same.#at = this.#at;
    return same;
  }

  /** The limit of one wait. `late` makes the message of its error from `text`. */
  limit(late: (text: string) => string): Limit {
    const error = (): Error => new OutOfTime('DEADLINE_EXCEEDED', late(this.text), 'none');
    return { signal: this.signal, timeout: { ms: this.leftMs, error } };
  }
}

/**
 * Waits for a callback. `begin` returns a function that gives up, and is not called if the signal is aborted already.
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

/** Waits for work that goes on if the wait ends early. */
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

/** Callers in the order of their arrival. One that gives up leaves nothing behind. */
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
