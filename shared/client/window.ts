/**
 * Limits the bytes that a client has in flight to proposers. Calls share a connection evenly, so if hundreds of large
 * values were sent at once, none would arrive in time. Each call takes a permit, and waiting logs are served round
 * robin.
 */
import { Budget } from '#shared/base/budget.ts';
import type { Permit } from '#shared/base/budget.ts';
import { DEFAULT_TIMING, RoundTrip } from '#shared/base/timing.ts';
import { waitFor } from './waiting.ts';
import type { Limit } from './waiting.ts';

/**
 * The limit for all calls of a client together, and separately for each of its streams. More would only queue at the
 * proposer.
 */
export const WINDOW_BYTES = 4 * 1024 * 1024;
/**
 * The bytes that opening a session is charged. Each opening may start an election, and hundreds of simultaneous
 * elections make one another time out.
 */
export const OPENING_BYTES = WINDOW_BYTES / 64;

const nothing = (): void => undefined;

export class Window {
  // The budget gets a logger and a clock that do nothing: a library must not log, and its timers must not keep the
  // process alive.
  readonly #budget = new Budget(
    'proposals',
    WINDOW_BYTES,
    { debug: nothing, info: nothing, warn: nothing, error: nothing, fatal: nothing },
    { now: () => 0, after: () => nothing },
  );

  /**
   * Measures how long calls with a permit take, so that each attempt gets as much time as recent calls needed. An
   * attempt that is abandoned too early continues in the cluster, and its retry sends the large value again.
   */
  readonly roundTrip: RoundTrip;

  constructor(attemptMs: number) {
    const stallMs = Math.max(attemptMs, DEFAULT_TIMING.stallMs);
    this.roundTrip = new RoundTrip({ ...DEFAULT_TIMING, roundMs: attemptMs, stallMs });
  }

  take(log: string, bytes: number, limit: Limit): Promise<Permit> {
    return waitFor(limit, (done) => this.#budget.take(log, bytes, done));
  }
}
