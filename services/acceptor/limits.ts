/**
 * Divides an acceptor's memory budget (R14). Each share has a fixed cap, because longer queues would only add latency.
 */
import type { Memory } from '#shared/base/budget.ts';
import type { Timing } from '#shared/base/timing.ts';
import type { LoadLimits } from './loads.ts';

const MIB = 1024 * 1024;

export interface Limits {
  /** Maximum bytes of values that were received but not yet written. Beyond it, Accepts are refused as busy. */
  readonly queueBytes: number;
  /** Maximum bytes in the send queue of one stream. */
  readonly windowBytes: number;
  readonly loads: LoadLimits;
}

/** Reserves the acceptor's shares of the memory budget, so call it only once for each `Memory`. */
export function divideMemory({ state, members }: Memory, timing: Timing): Limits {
  const quarter = state.max / 4;
  return {
    queueBytes: state.share('journal queue', Math.min(64 * MIB, 2 * quarter)).max,
    windowBytes: Math.min(16 * MIB, members.max / 3),
    loads: {
      budget: state.share('old votes', Math.min(32 * MIB, quarter)),
      cacheBytes: state.share('a closed journal', Math.min(128 * MIB, quarter)).max,
      waitMs: timing.callMs,
    },
  };
}
