/**
 * A restore loses the last slots of a log, and new values take their numbers. A subscriber that saved its position in
 * the old cluster would wait for that slot, and skip the new values below it.
 */
import { SynodError } from '#shared/base/errors.ts';
import { readFacts } from '#shared/machine/cluster-facts.ts';
import { STORES_LOG } from '#shared/machine/machines.ts';
import type { LearnerNode } from '../node.ts';

/**
 * Returns an error if `from` lies beyond the log's end in a restored cluster, and otherwise undefined. Rejects if no
 * quorum responds.
 */
export async function checkStart(
  { replica, barrier }: Pick<LearnerNode, 'replica' | 'barrier'>,
  log: string,
  from: number,
  timeoutMs: number,
): Promise<SynodError | undefined> {
  if (from <= (replica.progress(log)?.next ?? 0)) return undefined;
  // Ask a quorum, because this learner may only be behind. It may even have started empty, and not know of the restore
  // yet.
  const end = await barrier.end(log, timeoutMs);
  if (from <= end) return undefined;
  await barrier.linearizable(STORES_LOG, Infinity, timeoutMs);
  if (replica.view(STORES_LOG, readFacts).restoredAs === undefined) return undefined;
  return new SynodError(
    'OUT_OF_RANGE',
    `log "${log}" ends before slot ${end}, so a subscription cannot start at slot ${from}. This cluster was restored: the old one's later values are lost, and new values take their slots. Subscribe from the end of the log that the restore printed, or from an earlier slot`,
  );
}
