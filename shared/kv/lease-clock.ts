/**
 * Leases run on a clock that is replicated through the log. A learner measures the time since it saw the clock's
 * current value, and proposes to advance the clock by that much. The advance applies only if the clock still has that
 * value, so two learners never count the same time twice. It is capped at `stepMax`, so an outage takes at most that
 * much from a lease.
 *
 * A lease never expires early. A command that grants or renews a lease also proposes an advance. If that advance
 * applies, the clock has accounted for all earlier time. If another advance came first, the next one may still include
 * time from before the grant, so the lease gets an extra `stepMax`. The learners' `Timekeeper` ensures that later
 * advances include no more of that earlier time than this.
 */
import { STEP_MS } from './head.ts';
import type { Head } from './head.ts';

export interface Advance {
  /** The value of the clock that the learner saw. */
  readonly clock: number;
  /** The milliseconds since the learner saw that value. 0 proposes no advance. */
  readonly elapsedMs: number;
}

/**
 * Applies one command's advance to the lease clock, and computes the deadlines of the leases that the command grants or
 * renews.
 */
export class LeaseClock {
  /** Whether the command has advanced the clock. */
  readonly isMoved: boolean;
  readonly #head: Head;

  constructor(head: Head, { clock, elapsedMs }: Advance) {
    this.#head = head;
    this.isMoved = elapsedMs > 0 && clock === head.clock;
    if (this.isMoved) head.clock += Math.min(elapsedMs, head.stepMax);
  }

  /** The deadline of a lease that is granted or renewed now for this many seconds. */
  readonly deadlineIn = (ttl: number): number => {
    const head = this.#head;
    const ms = ttl * 1_000;
    head.stepMax = Math.min(head.stepMax, stepFor(ms));
    if (this.isMoved) return head.clock + ms;
    head.unmoved++;
    return head.clock + head.stepMax + ms;
  };

  /**
   * Sets the limit for the next advance. Call this at the end of the command, with the earliest deadline of any lease.
   */
  finish(nextDeadline: number): void {
    if (this.isMoved)
      this.#head.stepMax = nextDeadline === Infinity ? STEP_MS : stepFor(nextDeadline - this.#head.clock);
  }
}

/**
 * Returns `stepMax` for a lease with `leftMs` remaining: a quarter of that time, so that long leases need few commands
 * to advance the clock.
 */
function stepFor(leftMs: number): number {
  return Math.max(STEP_MS, Math.floor(leftMs / 4));
}
