export const DAY_MS = 86_400_000;

/** Every timer of a role derives from one record. No safety argument depends on any of them (R13). All times are milliseconds. */
export interface Timing {
  /** The interval between heartbeats, and between checks of pending work. */
  readonly heartbeatMs: number;
  /** The minimum time to wait for a member's reply before asking again. See `RoundTrip`. */
  readonly roundMs: number;
  /** The interval between probes, and between rounds of housekeeping. */
  readonly tickMs: number;
  /** The deadline of a call between members. A member that sends nothing for this long counts as unreachable. */
  readonly callMs: number;
  /** Long work that makes no progress, or a reader that reads nothing, counts as stalled after this long. */
  readonly stallMs: number;
  /** Resources that are unused for this long are closed or forgotten. */
  readonly idleMs: number;
  /** The bounds of a `Backoff`. */
  readonly backoffMsMin: number;
  readonly backoffMsMax: number;
}

export function timingOf(heartbeatMs = 100, roundMs = 500): Timing {
  return {
    heartbeatMs,
    roundMs,
    tickMs: 10 * heartbeatMs,
    callMs: 10 * roundMs,
    stallMs: 40 * roundMs,
    idleMs: 120 * roundMs,
    backoffMsMin: heartbeatMs / 10,
    backoffMsMax: 10 * heartbeatMs,
  };
}

/** The timing for programs that are not roles, and so have no settings for their timers. */
export const DEFAULT_TIMING = timingOf();

/**
 * A timeout that adapts to measured round trips, like TCP's (RFC 6298). A cluster that is short of CPU or far apart
 * then gets slower instead of timing out.
 */
export class RoundTrip {
  readonly #timing: Timing;
  #meanMs = 0;
  #deviationMs = 0;

  constructor(timing: Timing) {
    this.#timing = timing;
  }

  measured(ms: number): void {
    this.#deviationMs += (Math.abs(ms - this.#meanMs) - this.#deviationMs) / 4;
    this.#meanMs += (ms - this.#meanMs) / 8;
  }

  get timeoutMs(): number {
    const { roundMs, stallMs } = this.#timing;
    return Math.min(stallMs, Math.max(roundMs, this.#meanMs + 4 * this.#deviationMs));
  }
}
