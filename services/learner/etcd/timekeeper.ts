/**
 * Measures the real time that a store's lease clock has not counted yet (see `shared/kv/lease-clock.ts`). Each advance
 * of the clock restarts the measurement: from when this learner proposed the advance, or, if another learner did, from
 * when this one applied it.
 *
 * A learner that follows another's advance therefore misses the time that the command was in flight. To lose as little
 * time as possible, it leaves the clock to that other learner, and takes over only after a period of silence.
 */
import type { Head } from '#shared/kv/head.ts';
import type { Advance } from '#shared/kv/lease-clock.ts';

/** A learner takes over the clock if another learner advanced it last, at least this many milliseconds ago. */
const SILENCE_MS = 300;

export class Timekeeper {
  #clock: number | undefined;
  /** The local time from which the next advance counts. The store's clock accounts for no time after it. */
  #since = 0;
  /** Whether this learner proposed the last advance. */
  #isOwn = false;
  /**
   * State for leases that were granted or renewed by a command that did not advance the clock: their count
   * (`Head.unmoved`), when this learner saw the latest, and the extra milliseconds that it was given to cover earlier
   * uncounted time.
   */
  #unmoved = 0;
  #unmovedAt = -Infinity;
  #allowance = 0;
  /** The next advance must not count time before this moment, or such a lease could expire early. */
  #floor = -Infinity;

  /** Records the store's clock. Call this after each applied command. */
  see({ clock, unmoved, stepMax }: Pick<Head, 'clock' | 'unmoved' | 'stepMax'>, now: number): void {
    if (clock !== this.#clock) {
      const counted = clock - (this.#clock ?? 0);
      this.#floor = this.#unmovedAt - Math.max(0, this.#allowance - counted);
      this.#clock = clock;
      this.#since = now;
      this.#isOwn = false;
    }
    if (unmoved === this.#unmoved) return;
    this.#unmoved = unmoved;
    this.#unmovedAt = now;
    this.#allowance = stepMax;
  }

  /** Records that this learner's command has advanced the clock to `clock`, counting the local time up to `until`. */
  moved(clock: number, until: number): void {
    if (clock !== this.#clock) return;
    this.#since = Math.min(this.#since, Math.max(until, this.#floor));
    this.#isOwn = true;
  }

  /** Returns the milliseconds that the store's clock has not counted yet. */
  elapsed(now: number): number {
    return this.#clock === undefined ? 0 : Math.max(0, now - this.#since);
  }

  /** Whether this learner should advance the clock: it did so last, or the learner that did has gone silent. */
  isDue(now: number): boolean {
    return this.#isOwn || this.elapsed(now) >= SILENCE_MS;
  }

  /**
   * Returns the advance for the next command. Commands carry whole milliseconds, so `until` is the local time up to
   * which this one counts, and the remainder is carried over.
   */
  advance(now: number): Advance & { readonly until: number } {
    const elapsed = this.elapsed(now);
    const elapsedMs = this.isDue(now) ? Math.floor(elapsed) : 0;
    return { clock: this.#clock ?? 0, elapsedMs, until: now - (elapsed - elapsedMs) };
  }
}
