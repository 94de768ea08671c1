/**
 * A digest of a few bytes can make a learner load a session table, and an empty answer makes it judge all disputes again. So the messages
 * of each other learner get a limited part of the time (R14). What is skipped is compared when the log's turn comes again.
 */

/** A learner whose messages take this long within a second is then ignored for as long as they took. */
const SHARE_MS = 500;
/** The process may have stood still during a message. */
const IGNORED_MS_MAX = 10_000;

export class PeerTime {
  readonly #now: () => number;
  readonly #periods = new Map<number, { until: number; spentMs: number }>();

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Does the work for a message of this learner, or returns false if its time is used up. Long work asks `hasTime` between its steps. */
  spend(learner: number, work: (hasTime: () => boolean) => void): boolean {
    const began = this.#now();
    const last = this.#periods.get(learner);
    const period = last !== undefined && began < last.until ? last : { until: began + 2 * SHARE_MS, spentMs: 0 };
    this.#periods.set(learner, period);
    if (period.spentMs >= SHARE_MS) return false;
    try {
      work(() => period.spentMs + this.#now() - began < SHARE_MS);
      return true;
    } finally {
      const ended = this.#now();
      period.spentMs += ended - began;
      if (period.spentMs >= SHARE_MS) period.until = ended + Math.min(period.spentMs, IGNORED_MS_MAX);
    }
  }
}
