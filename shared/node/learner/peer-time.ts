/**
 * A digest of a few bytes can make a learner load a session table, and an empty answer makes it judge all disputes again. So the messages
 * of each other learner get a limited part of the time (R14). What is skipped is compared again in a later tick.
 */

/** A learner that has taken this long within twice that time is not heard for as long again. */
const SHARE_MS = 500;

export class PeerTime {
  readonly #now: () => number;
  readonly #periods = new Map<number, { until: number; spentMs: number }>();

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Does the work for a message of this learner, unless its time is used up. Long work asks `hasTime` between its steps. */
  spend(learner: number, work: (hasTime: () => boolean) => void): void {
    const began = this.#now();
    const last = this.#periods.get(learner);
    const period = last !== undefined && began < last.until ? last : { until: began + 2 * SHARE_MS, spentMs: 0 };
    this.#periods.set(learner, period);
    if (period.spentMs >= SHARE_MS) return;
    try {
      work(() => period.spentMs + this.#now() - began < SHARE_MS);
    } finally {
      const ended = this.#now();
      period.spentMs += ended - began;
      // Counted from the end, because one step can take longer than a whole period.
      if (period.spentMs >= SHARE_MS) period.until = ended + SHARE_MS;
    }
  }
}
