/**
 * Work that may take long is a generator: it yields about every millisecond, so that others can go first. In a command
 * nobody else changes the store meanwhile.
 */
export type Steps<T> = Generator<void, T, undefined>;

/** Keys that are looked at between two pauses. */
export const PAGE = 500;

/** Does the work without pauses. */
export function atOnce<T>(work: Steps<T>): T {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}
