/**
 * Work that may take long is a generator. It yields about every millisecond, so that the scheduler can run other work in between.
 */
export type Steps<T> = Generator<void, T, undefined>;

/** How many keys are looked at between two pauses. */
export const PAGE = 500;

const PAUSE_BYTES = 1024 * 1024;

/** Tells when it is time for a pause while rows of any size are read or written. */
export class Pace {
  #bytes = 0;

  /** Counts work at a place that cannot pause. */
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

/** Does the work without pauses. */
export function atOnce<T>(work: { next(): IteratorResult<unknown, T> }): T {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}
