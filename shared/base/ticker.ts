/**
 * Timers for the periodic work of a role. Waking an idle process costs more than most of that work. So ticks are rare
 * while nothing is pending, and they fall on multiples of their period, so that all timers that are due share one
 * wake-up.
 */
import type { Clock } from './clock.ts';

/** Real timers may fire up to this many milliseconds early. */
const EARLY_MS = 1;

/** The number of the period of `ms` milliseconds that a tick at this time belongs to. */
export function beatOf(now: number, ms: number): number {
  return Math.floor((now + EARLY_MS) / ms);
}

/** A periodic timer with a short period while busy and a long one while idle. Missed ticks are skipped. */
export class Ticker {
  readonly #clock: Clock;
  readonly #busyMs: number;
  readonly #restMs: number;
  readonly #tick: () => boolean;
  #state: 'stopped' | 'resting' | 'busy' = 'stopped';
  #cancel = (): void => undefined;

  /**
   * `tick` returns whether work is still pending. If so, the next tick comes within `busyMs`, and otherwise within
   * `restMs`.
   */
  constructor(clock: Clock, busyMs: number, restMs: number, tick: () => boolean) {
    this.#clock = clock;
    this.#busyMs = busyMs;
    this.#restMs = Math.max(busyMs, restMs);
    this.#tick = tick;
  }

  start(): void {
    this.#arm('busy');
  }

  /** Switches to the short period, because new work is pending. */
  wake(): void {
    if (this.#state === 'resting' && this.#busyMs < this.#restMs) this.#arm('busy');
  }

  stop(): void {
    this.#state = 'stopped';
    this.#cancel();
  }

  #arm(state: 'resting' | 'busy'): void {
    const ms = state === 'busy' ? this.#busyMs : this.#restMs;
    const now = this.#clock.now();
    this.#state = state;
    this.#cancel();
    this.#cancel = this.#clock.after(Math.ceil((beatOf(now, ms) + 1) * ms - now), this.#onDue);
  }

  readonly #onDue = (): void => {
    // Set the next timer before calling `tick`, so that `tick` can call `wake` or `stop`, and an exception does not end
    // the ticks.
    this.#arm('resting');
    if (this.#tick()) this.wake();
  };
}

/** Calls `tick` at each multiple of `ms` until the function returned is called. */
export function everyBeat(clock: Clock, ms: number, tick: () => void): () => void {
  const ticker = new Ticker(clock, ms, ms, () => {
    tick();
    return false;
  });
  ticker.start();
  return () => {
    ticker.stop();
  };
}
