/**
 * Work that may take long is a generator. It yields about every millisecond, so that the scheduler can run other work in between.
 */
export type Steps<T> = Generator<void, T, undefined>;

/** The number of keys that are processed between two yields. */
export const PAGE = 500;

const PAUSE_BYTES = 1024 * 1024;

/** Decides when a long operation should yield: after about 1 MiB or `PAGE` rows of work. */
export class Pace {
  #bytes = 0;

  /** Records work in code that cannot yield itself. */
  add(bytes: number, rows = 1): void {
    this.#bytes += bytes + (rows * PAUSE_BYTES) / PAGE;
  }

  isPauseAfter(bytes: number, rows = 1): boolean {
    this.add(bytes, rows);
    if (this.#bytes < PAUSE_BYTES) return false;
    this.#bytes = 0;
    return true;
  }
}

/** Runs a generator to its end without yielding to other work, and returns its result. */
export function atOnce<T>(work: { next(): IteratorResult<unknown, T> }): T {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}
