/**
 * What this learner knows of the time that the clock of a store has not counted yet. A command can advance the clock
 * only from what it shows, and then the measurement begins anew: when this learner proposed the command that moved it,
 * or else when the learner applied that command.
 *
 * So a learner that was not the last to move the clock would lose the time until it heard of that. It leaves the clock
 * to the other one, and takes over once that has been silent for a while.
 */
import type { Head } from '../../../shared/kv/head.ts';
import type { Advance } from '../../../shared/kv/lease-clock.ts';

/** After so long a learner moves a clock that another one moved last. Milliseconds. */
const SILENCE_MS = 300;

export class Timekeeper {
  #clock: number | undefined;
  /** When the clock showed that, or earlier than this. */
  #since = 0;
  /** Whether this learner was the last to move it. */
  #isOwn = false;
  /**
   * Leases that began without an advance of their own, when the last of them was seen, and how much time from before it
   * they allow for.
   */
  #unmoved = 0;
  #unmovedAt = -Infinity;
  #allowance = 0;
  /** No time before that may be counted by the next advance. */
  #floor = -Infinity;

  /** The clock of the store as it is applied here, after each command. */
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

  /** This learner's command moved the clock to `clock`, and all time until then is counted (`advance`). */
  moved(clock: number, until: number): void {
    if (clock !== this.#clock) return;
    this.#since = Math.min(this.#since, Math.max(until, this.#floor));
    this.#isOwn = true;
  }

  /** Milliseconds that the clock has not counted. */
  elapsed(now: number): number {
    return this.#clock === undefined ? 0 : Math.max(0, now - this.#since);
  }

  /** Whether it is up to this learner to move the clock. */
  isDue(now: number): boolean {
    return this.#isOwn || this.elapsed(now) >= SILENCE_MS;
  }

  /**
   * What a command says. `until`: the time up to which it counts: commands have whole milliseconds, and the rest must
   * not be lost.
   */
  advance(now: number): Advance & { readonly until: number } {
    const elapsed = this.elapsed(now);
    const elapsedMs = this.isDue(now) ? Math.floor(elapsed) : 0;
    return { clock: this.#clock ?? 0, elapsedMs, until: now - (elapsed - elapsedMs) };
  }
}
