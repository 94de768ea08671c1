/** Callers that wait until something has happened. */
import { realClock } from '../process/clock.ts';
import { abortedError } from './errors.ts';

interface Limit {
  readonly ms: number;
  readonly late: () => Error;
}

const FOR_EVER: Limit = { ms: Infinity, late: () => new Error('it did not happen') };

/**
 * Waits before anything is sent. `wait` gets a promise that rejects when the time is up or the signal is aborted. It is not called if the
 * signal is aborted already.
 */
export async function waitWithin<T>(
  { ms = FOR_EVER.ms, late = FOR_EVER.late, signal }: Partial<Limit> & { readonly signal: AbortSignal | undefined },
  wait: (over: Promise<never>) => Promise<T>,
): Promise<T> {
  if (signal?.aborted === true) throw abortedError('none');
  let giveUp: (error: Error) => void;
  const over = new Promise<never>((_, reject) => (giveUp = reject));
  const onAbort = (): void => {
    giveUp(abortedError('none'));
  };
  const onLate = (): void => {
    giveUp(late());
  };
  const cancel = ms === Infinity ? undefined : realClock.after(Math.max(0, ms), onLate);
  signal?.addEventListener('abort', onAbort);
  try {
    return await wait(over);
  } finally {
    cancel?.();
    signal?.removeEventListener('abort', onAbort);
  }
}

export class Waiters {
  #waiting = new Set<() => void>();

  /** Resolves when it has happened; rejects with the error of `late` after so many milliseconds. Default: it waits for ever. */
  wait({ ms, late }: Limit = FOR_EVER): Promise<void> {
    return new Promise((resolve, reject) => {
      const giveUp = (): void => {
        this.#waiting.delete(done);
        reject(late());
      };
      const cancel = ms === Infinity ? undefined : realClock.after(Math.max(0, ms), giveUp);
      const done = (): void => {
        cancel?.();
        resolve();
      };
      this.#waiting.add(done);
    });
  }

  /** It has happened. */
  wake(): void {
    const waiting = this.#waiting;
    this.#waiting = new Set();
    for (const done of waiting) done();
  }
}
