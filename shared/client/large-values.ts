/**
 * Lets the large values of a client's calls leave a few at a time. The calls on a connection share it evenly, so of hundreds that begin at
 * once, none arrives in time. A proposer would read them all, drop them, and get them again.
 */
import { ClientError } from './errors.ts';
import type { Patience } from './opening.ts';
import { waitWithin } from './waiters.ts';

/** Values up to this size never wait. */
export const LARGE_BYTES = 64 * 1024;
/** A little more than a proposer has under way at once. More would only wait there, while the time of their attempts runs. */
const BYTES_MAX = 8 * 1024 * 1024;

export class LargeValues {
  #bytes = 0;
  /** What starts each value that waits, in the order of arrival. */
  readonly #waiting = new Set<() => void>();

  /** Calls `send` when the value has its turn, with the milliseconds that are left. */
  async inTurn<T>(bytes: number, patience: Patience, send: (leftMs: number) => Promise<T>): Promise<T> {
    const { timeoutMs: ms, wholeMs, timeoutName, signal } = patience;
    const began = performance.now();
    const text = `not sent within ${String(Math.round(wholeMs))} ms (${timeoutName}): it waited behind other large values of this client; send fewer at once, or allow more time`;
    const late = (): ClientError => new ClientError('DEADLINE_EXCEEDED', text, 'none');
    const { turn, leave } = this.#lineUp(bytes);
    try {
      await waitWithin({ ms, late, signal }, (over) => Promise.race([turn, over]));
      return await send(Math.max(1, ms - (performance.now() - began)));
    } finally {
      leave();
    }
  }

  #lineUp(bytes: number): { turn: Promise<void>; leave: () => void } {
    let start: () => void;
    const turn = new Promise<void>((resolve) => {
      start = () => {
        this.#bytes += bytes;
        resolve();
      };
      this.#waiting.add(start);
    });
    this.#pump();
    const leave = (): void => {
      if (!this.#waiting.delete(start)) this.#bytes -= bytes;
      this.#pump();
    };
    return { turn, leave };
  }

  #pump(): void {
    for (const start of this.#waiting) {
      if (this.#bytes >= BYTES_MAX) return;
      this.#waiting.delete(start);
      start();
    }
  }
}
