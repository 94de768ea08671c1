import type { Random } from './clock.ts';

/**
 * Exponential backoff with full jitter: each delay is random, up to a bound that doubles from `minMs` to `maxMs`. The
 * jitter keeps clients that lost the same peer from all returning at the same moment.
 */
export class Backoff {
  readonly #minMs: number;
  readonly #maxMs: number;
  readonly #random: Random;
  #tries = 0;

  constructor(minMs: number, maxMs: number, random: Random) {
    this.#minMs = minMs;
    this.#maxMs = maxMs;
    this.#random = random;
  }

  /** Milliseconds to wait before the next try. */
  next(): number {
    const bound = Math.min(this.#maxMs, this.#minMs * 2 ** Math.min(this.#tries, 30));
    this.#tries++;
    return this.#random.next() * bound;
  }

  /** Call this after a success, so that the next failure starts with short delays again. */
  reset(): void {
    this.#tries = 0;
  }
}
