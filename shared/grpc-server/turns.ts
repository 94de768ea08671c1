/**
 * A call may come in 14 bytes, and one turn of the event loop may bring megabytes from each connection. So reading gets only a part of each
 * turn, and connections that find no time take turns.
 */

/** How long reading may take in one turn of the event loop, and how long for one connection while others wait. Milliseconds. */
const SLICE_MS = 20;
const SHARE_MS = 0.5;

/** Works until this moment of `performance.now()`, or a little longer. Returns whether it is done. */
export type Work = (until: number) => boolean;

export class Turns {
  readonly #line = new Set<Work>();
  #spentMs = 0;
  #isPlanned = false;

  /** Calls `work` until it is done: at once if there is time, and else in later turns. */
  do(work: Work): void {
    const leftMs = SLICE_MS - this.#spentMs;
    if (this.#line.size === 0 && leftMs > 0) this.#run(work, leftMs);
    else this.#line.add(work);
  }

  #run(work: Work, ms: number): void {
    if (!this.#isPlanned) setImmediate(this.#goOn);
    this.#isPlanned = true;
    const began = performance.now();
    // It goes to the end of the line.
    if (!work(began + ms)) this.#line.add(work);
    this.#spentMs += performance.now() - began;
  }

  readonly #goOn = (): void => {
    this.#isPlanned = false;
    this.#spentMs = 0;
    for (const work of this.#line) {
      if (this.#spentMs >= SLICE_MS) return;
      this.#line.delete(work);
      this.#run(work, SHARE_MS);
    }
  };
}
