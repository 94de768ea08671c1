/**
 * Leases run on a clock in the log. A learner measures how long ago it saw the clock's present value, and proposes to advance it by
 * that much. The advance counts only if the clock still has that value, so two learners never count the same time. It counts at most
 * `stepMax`, so an outage costs a lease no more than that.
 *
 * A lease never ends early. A command that grants or renews one also names an advance. If that advance counts, all earlier time is
 * behind the clock. If another one came first, the next advance may still count time from before the lease, so the lease gets
 * `stepMax` more. The learners' `Timekeeper` sees to it that later advances count no more of that time than the lease allows for.
 */
import { STEP_MS } from './head.ts';
import type { Head } from './head.ts';

export interface Advance {
  /** The value of the clock that the learner saw. */
  readonly clock: number;
  /** Milliseconds since then; 0 for no advance. */
  readonly elapsedMs: number;
}

/** The clock during one command. */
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

  /** Call it at the end of the command, with the earliest deadline of a lease. */
  finish(nextDeadline: number): void {
    if (this.isMoved)
      this.#head.stepMax = nextDeadline === Infinity ? STEP_MS : stepFor(nextDeadline - this.#head.clock);
  }
}

/** An advance may count a quarter of the time that the next lease has left, so long leases need few commands. */
function stepFor(leftMs: number): number {
  return Math.max(STEP_MS, Math.floor(leftMs / 4));
}
