/**
 * A restore loses the last slots of a log, and new values take their numbers. A subscriber that saved its position in
 * the old cluster would wait for that slot, and skip the new values below it.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { readFacts } from '../../../shared/machine/cluster-facts.ts';
import { STORES_LOG } from '../../../shared/machine/machines.ts';
import type { LearnerNode } from '../node.ts';

/** Returns the error for a subscription that must not start at `from`. Rejects if no quorum answers. */
export async function checkStart(
  { replica, barrier }: Pick<LearnerNode, 'replica' | 'barrier'>,
  log: string,
  from: number,
  timeoutMs: number,
): Promise<SynodError | undefined> {
  if (from <= (replica.progress(log)?.next ?? 0)) return undefined;
  // This learner may only be behind. It may even have started empty, and not know of the restore yet.
  const end = await barrier.end(log, timeoutMs);
  if (from <= end) return undefined;
  await barrier.linearizable(STORES_LOG, Infinity, timeoutMs);
  if (replica.view(STORES_LOG, readFacts).restoredAs === undefined) return undefined;
  return new SynodError(
    'OUT_OF_RANGE',
    `log "${log}" ends before slot ${end}, so a subscription cannot start at slot ${from}. This cluster was restored: the old one's later values are lost, and new values take their slots. Subscribe from the end of the log that the restore printed, or from an earlier slot`,
  );
}
