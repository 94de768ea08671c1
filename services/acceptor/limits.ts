/** How an acceptor divides its memory (R14). More than the ceilings here would only add delay. */
import type { Memory } from '../../shared/base/budget.ts';
import type { Timing } from '../../shared/base/timing.ts';
import type { LoadLimits } from './loads.ts';

const MIB = 1024 * 1024;

export interface Limits {
  /** For values that were taken and are not written yet. Beyond it, Accepts are refused as busy. */
  readonly queueBytes: number;
  /** For what waits to be sent on one stream. */
  readonly windowBytes: number;
  readonly loads: LoadLimits;
}

/** Call it once for a `Memory`. */
export function limitsOf({ state, members }: Memory, timing: Timing): Limits {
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
