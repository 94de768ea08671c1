/**
 * The bytes that a client has under way to proposers. Calls share a connection evenly, so of hundreds of large values
 * that leave at once, none would arrive in time. Each call takes a permit, and logs are served round robin.
 */
import { Budget } from '../base/budget.ts';
import type { Permit } from '../base/budget.ts';
import { DEFAULT_TIMING, RoundTrip } from '../base/timing.ts';
import { waitFor } from './waiting.ts';
import type { Limit } from './waiting.ts';

/** For all calls of a client together, and for each of its streams. More would only wait at the proposer. */
export const WINDOW_BYTES = 4 * 1024 * 1024;
/** What the opening of a session counts as. Each may begin an election, and hundreds of those make one another late. */
export const OPENING_BYTES = WINDOW_BYTES / 64;

const nothing = (): void => undefined;

export class Window {
  // A library writes no log, and no timer of it may keep its program alive.
  readonly #budget = new Budget(
    'proposals',
    WINDOW_BYTES,
    { debug: nothing, info: nothing, warn: nothing, error: nothing, fatal: nothing },
    { now: () => 0, after: () => nothing },
  );

  /**
   * How long calls with a permit take. An attempt that is given up too early goes on in the cluster, and its retry sends
   * the value once more: so each call gets the time that those before it needed.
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
