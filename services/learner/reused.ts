/**
 * Readiness and status go through all logs that are behind, and are asked several times a second. After the loss of a disk there may be 100,000
 * such logs, and those passes would leave no time to copy them.
 */
import type { Clock } from '../../shared/base/clock.ts';

/** With fewer logs behind, every answer is fresh. */
const MANY_LOGS = 1_000;
/** How long an answer is reused for each log that is behind: 10 s for 100,000. Milliseconds. */
const REUSE_MS_PER_LOG = 0.1;

/**
 * Wraps a pass over the logs that are behind in `machine`. While there are many, the pass runs less often, and its last answer is reused
 * in between. The answer `true` is never reused, so a check that is wrapped whole does not pass on old facts. Any other answer may be old.
 */
export function reused<T>(pass: () => T, machine: { readonly behind: number }, clock: Pick<Clock, 'now'>): () => T {
  let last: { readonly answer: T; readonly logs: number; readonly at: number } | undefined;
  return () => {
    const { behind } = machine;
    // An answer from before the logs fell behind does not last, and none lasts once they have caught up.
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
