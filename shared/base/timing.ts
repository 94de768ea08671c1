export const DAY_MS = 86_400_000;

/** Every timer of a role derives from one record. No safety argument depends on any of them (R13). All times are milliseconds. */
export interface Timing {
  /** Between heartbeats, and between looks at what waits. */
  readonly heartbeatMs: number;
  /** The least time that a member gets for an answer before it is asked again. See `RoundTrip`. */
  readonly roundMs: number;
  /** Between probes, and between rounds of housekeeping. */
  readonly tickMs: number;
  /** The deadline of a call between members; a member that sends nothing for so long is unreachable. */
  readonly callMs: number;
  /** Long work without any progress, or a reader that takes nothing, has stalled after so long. */
  readonly stallMs: number;
  /** What nobody has used for so long is closed or forgotten. */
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

/** For programs that are no role, and have no settings for their timers. */
export const DEFAULT_TIMING = timingOf();

/** A time limit that follows measured round trips, as TCP's does (RFC 6298): a starved or distant cluster gets slower, and is not given up. */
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
