/**
 * The timeouts of phase 1. Promises carry the values of all undecided slots, which can take long on a slow link. So
 * phase 1 times out only when no new page arrives, and the Prepare is repeated with exponential backoff, because each
 * repeat transfers the same values again. A page from one acceptor also delays the repeats to the others, whose pages
 * may be queued behind it on the same link, but by at most two timeouts.
 */
import type { Phase1 } from '../phase1.ts';
import type { Context } from './context.ts';

export class Patience {
  readonly #ctx: Context;
  readonly #phase1: Phase1;
  #progressAt: number;
  #sentAt: number;
  /** For each acceptor position: when it was last asked, and the number of repeats since its last page. */
  readonly #asked: { at: number; again: number }[];

  constructor(ctx: Context, phase1: Phase1) {
    this.#ctx = ctx;
    this.#phase1 = phase1;
    this.#progressAt = ctx.now;
    this.#sentAt = ctx.now;
    this.#asked = Array.from({ length: ctx.quorum.size }, () => ({ at: ctx.now, again: 0 }));
  }

  /** When the Prepare was last sent. */
  get sentAt(): number {
    return this.#sentAt;
  }

  /** Records that a new page has arrived from the acceptor. */
  onProgress(acceptor: number): void {
    this.#progressAt = this.#ctx.now;
    this.#asked[acceptor] = { at: this.#ctx.now, again: 0 };
  }

  get isOver(): boolean {
    return this.#ctx.now - this.#progressAt >= 2 * this.#ctx.options.timeoutMs;
  }

  /**
   * Returns the acceptors that must get the Prepare again, each with the slot at which its report continues, and marks
   * them as asked now.
   */
  askAgain(which: 'due' | 'all'): { acceptor: number; from: number }[] {
    const { now, options } = this.#ctx;
    // Cap the delay. One acceptor's pages can keep the phase going for a long time, and the others must still be asked
    // again.
    const longestMs = Math.max(options.resendMs, 2 * options.timeoutMs);
    return this.#asked.flatMap((asked, acceptor) => {
      const from = this.#phase1.nextFrom(acceptor);
      const silentMs = now - Math.max(asked.at, this.#progressAt);
      const isDue = silentMs >= options.resendMs * 2 ** asked.again || now - asked.at >= longestMs;
      if (from === undefined || (which === 'due' && !isDue)) return [];
      this.#sentAt = now;
      asked.at = now;
      asked.again++;
      return [{ acceptor, from }];
    });
  }
}
