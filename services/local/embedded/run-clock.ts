/**
 * A real-time clock for one run of a member, which tracks its timers. A stopped role leaves the timeouts of its last
 * calls pending. That is harmless in a process that then exits, but here they would keep the user's process alive.
 */
import { realClock, TIMER_MS_MAX } from '#shared/process/clock.ts';
import type { Clock } from '#shared/base/clock.ts';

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
   * Call this when the member has ended. Its timers stop keeping the process alive, but still fire, so that pending
   * calls get an answer.
   */
  readonly unref = (): void => {
    this.#isOver = true;
    for (const timer of this.#timers) timer.unref();
  };
}
