/**
 * A cache for the readiness checks and the status, which iterate over all lagging logs and run several times a second.
 * After the loss of a disk there may be 100,000 such logs, and those passes would leave no time to copy them.
 */
import type { Clock } from '#shared/base/clock.ts';

/** Nothing is cached while fewer logs than this are behind. */
const MANY_LOGS = 1_000;
/** Milliseconds for which a result is cached, per lagging log: 10 s for 100,000 logs. */
const REUSE_MS_PER_LOG = 0.1;

/**
 * Wraps a pass over the lagging logs of `machine`, and caches its result while there are many. The result `true` is
 * never cached, so that a wrapped readiness check cannot pass on stale data. Any other result may be stale.
 */
export function cachedWhileBehind<T>(
  pass: () => T,
  machine: { readonly behind: number },
  clock: Pick<Clock, 'now'>,
): () => T {
  let last: { readonly answer: T; readonly logs: number; readonly at: number } | undefined;
  return () => {
    const { behind } = machine;
    // Use the smaller of the counts then and now, so that a result expires at once if it predates the lag or if the
    // logs have caught up.
    const logs = Math.min(behind, last?.logs ?? 0);
    if (
      last === undefined ||
      last.answer === true ||
      logs < MANY_LOGS ||
      clock.now() - last.at >= logs * REUSE_MS_PER_LOG
    )
      last = { answer: pass(), logs: behind, at: clock.now() };
    return last.answer;
  };
}
