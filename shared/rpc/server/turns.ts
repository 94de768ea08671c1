/**
 * A call may come in 14 bytes, and one turn of the event loop may bring megabytes from each connection. So reading gets only a part of each
 * turn, and callers that find no time take turns, however many connections each of them has.
 */
import { FairQueue } from '../../base/fair-queue.ts';

/** How long reading may take in one turn of the event loop, and how long for one caller while others wait. Milliseconds. */
const SLICE_MS = 20;
const SHARE_MS = 0.5;
/** The part of a turn for trusted callers. Sound members rarely need so much, and a faulty one must not hold up the process. */
export const TRUSTED_SLICE_MS = 200;

/** Works until this moment of `performance.now()`, or a little longer. Returns whether it is done. */
export type Work = (until: number) => boolean;

export class Turns {
  readonly #line = new FairQueue<{ readonly caller: string; readonly work: Work }>();
  #spentMs = 0;
  #isPlanned = false;
  readonly #sliceMs: number;

  constructor(sliceMs = SLICE_MS) {
    this.#sliceMs = sliceMs;
  }

  /** Calls `work` until it is done: at once if there is time, and else in later turns. */
  do(caller: string, work: Work): void {
    const leftMs = this.#sliceMs - this.#spentMs;
    if (this.#line.length === 0 && leftMs > 0) this.#run(caller, work, leftMs);
    else this.#line.push(caller, { caller, work });
  }

  #run(caller: string, work: Work, ms: number): void {
    if (!this.#isPlanned) setImmediate(this.#goOn);
    this.#isPlanned = true;
    const began = performance.now();
    // It goes to the end of the line.
    if (!work(began + ms)) this.#line.push(caller, { caller, work });
    this.#spentMs += performance.now() - began;
  }

  readonly #goOn = (): void => {
    this.#isPlanned = false;
    this.#spentMs = 0;
    while (this.#spentMs < this.#sliceMs) {
      const next = this.#line.shift();
      if (next === undefined) return;
      this.#run(next.caller, next.work, SHARE_MS);
    }
  };
}
