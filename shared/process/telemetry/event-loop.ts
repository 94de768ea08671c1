import { beatOf, everyBeat } from '#shared/base/ticker.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Metrics } from './metrics.ts';

/** The sampling interval. A shorter one would use more CPU than everything else in an idle process. */
const TICK_MS = 500;

/**
 * Measures how long the event loop is blocked: a timer is due every 500 ms, and the time by which it is late is how
 * long everything else in the process had to wait as well. A block that ends before the timer is due does not count, so
 * the result is up to 500 ms too low, less if blocks recur. That is exact enough for what it is used for: `/livez`,
 * `/readyz` of acceptors, and alerts on a lag that lasts.
 */
export class EventLoop {
  readonly #clock: Clock;
  readonly #stop: () => void;
  #expected: number;
  #worst = 0;
  #last = 0;

  constructor(clock: Clock, role: string, metrics: Metrics | undefined) {
    this.#clock = clock;
    this.#expected = dueAfter(clock.now());
    this.#stop = everyBeat(clock, TICK_MS, () => {
      const now = clock.now();
      this.#last = Math.max(0, now - this.#expected);
      this.#worst = Math.max(this.#worst, this.#last);
      this.#expected = dueAfter(now);
    });
    metrics?.gaugeOf(
      `synod_${role}_event_loop_lag_seconds`,
      'Longest delay of a timer since the last scrape',
      () => this.takeWorstMs() / 1_000,
    );
  }

  /**
   * The current lag in milliseconds: how late the last timer fired, or how overdue the next one is, whichever is
   * greater.
   */
  get lagMs(): number {
    return Math.max(this.#last, this.#clock.now() - this.#expected, 0);
  }

  /** The greatest lag since the last call, in milliseconds. */
  takeWorstMs(): number {
    const worst = Math.max(this.#worst, this.lagMs);
    this.#worst = 0;
    return worst;
  }

  stop(): void {
    this.#stop();
  }
}

function dueAfter(now: number): number {
  return (beatOf(now, TICK_MS) + 1) * TICK_MS;
}
