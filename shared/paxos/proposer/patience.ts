/**
 * How long phase 1 waits for its promises. They bring the values of all slots that are open, which may take long over a
 * slow link: it gives up when nothing more comes, and sends its Prepare again more and more rarely, because each one
 * brings the same values once more. The pages of one acceptor put that off for the others, whose pages may be behind
 * them on the same link, but by two timeouts at most.
 */
import type { Phase1 } from '../phase1.ts';
import type { Context } from './context.ts';

export class Patience {
  readonly #ctx: Context;
  readonly #phase1: Phase1;
  #progressAt: number;
  #sentAt: number;
  /** By position: when the acceptor was last asked, and how often it was asked again since its last page. */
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

  /** The acceptor sent something new. */
  onProgress(acceptor: number): void {
    this.#progressAt = this.#ctx.now;
    this.#asked[acceptor] = { at: this.#ctx.now, again: 0 };
  }

  get isOver(): boolean {
    return this.#ctx.now - this.#progressAt >= 2 * this.#ctx.options.timeoutMs;
  }

  /** The acceptors that get the Prepare again, each with the slot where its answers end. They count as asked now. */
  askAgain(which: 'due' | 'all'): { acceptor: number; from: number }[] {
    const { now, options } = this.#ctx;
    // The pages of one acceptor can keep the phase going for long, so the waits for the others must not grow without an
    // end.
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
