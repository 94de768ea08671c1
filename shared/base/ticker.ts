/**
 * The periodic work of a role. Waking an idle process costs more than most of that work, so ticks are rare while
 * nothing waits, and they fall on multiples of their period: all that is due shares one wake-up.
 */
import type { Clock } from './clock.ts';

/** Real timers may fire so much before their time. */
const EARLY_MS = 1;

/** The number of the period of `ms` milliseconds that a tick at this time belongs to. */
export function beatOf(now: number, ms: number): number {
  return Math.floor((now + EARLY_MS) / ms);
}

/** A tick that comes late is not made up for. */
export class Ticker {
  readonly #clock: Clock;
  readonly #busyMs: number;
  readonly #restMs: number;
  readonly #tick: () => boolean;
  #state: 'stopped' | 'resting' | 'busy' = 'stopped';
  #cancel = (): void => undefined;

  /** `tick` returns whether something still waits: the next one then comes within `busyMs`, or else `restMs`. */
  constructor(clock: Clock, busyMs: number, restMs: number, tick: () => boolean) {
    this.#clock = clock;
    this.#busyMs = busyMs;
    this.#restMs = Math.max(busyMs, restMs);
    this.#tick = tick;
  }

  start(): void {
    this.#arm('busy');
  }

  /** Something has begun to wait. */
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
    // First, so that the tick itself may wake or stop this, and one that throws is not the last.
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
