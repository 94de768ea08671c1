/**
 * Real time for one start of a member. A role leaves the time limits of its last calls behind: as a program, it exits
 * after its stop.
 */
import { realClock, TIMER_MS_MAX } from '../../../shared/process/clock.ts';
import type { Clock } from '../../../shared/base/clock.ts';

export class RunClock implements Clock {
  readonly #timers = new Set<NodeJS.Timeout>();
  #isOver = false;

  now(): number {
    return realClock.now();
  }

  after(ms: number, callback: () => void): () => void {
    const due = (): void => {
      this.#timers.delete(timer);
      callback();
    };
    const timer = setTimeout(due, Math.min(ms, TIMER_MS_MAX));
    if (this.#isOver) timer.unref();
    else this.#timers.add(timer);
    return () => {
      this.#timers.delete(timer);
      clearTimeout(timer);
    };
  }

  /**
   * The member has ended: its timers keep the process alive no more. They still fire, so whoever waits for one of its
   * calls gets an answer.
   */
  readonly letGo = (): void => {
    this.#isOver = true;
    for (const timer of this.#timers) timer.unref();
  };
}
