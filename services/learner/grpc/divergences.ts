/** Keeps divergences in the learner's folder. Otherwise a restart would serve a state that was outvoted, and give it to empty learners (R11). */
import { isDeepStrictEqual } from 'node:util';
import { toHex } from '../../../shared/machine/bytes.ts';
import type { Divergence } from '../compare/agreement.ts';
import type { LearnerNode } from '../node.ts';
import type { ListedDirectory } from '../../../shared/host/discovery/listed-directory.ts';
import type { Disputed } from '../../../shared/process/disputed.ts';
import type { KeptList } from '../../../shared/process/kept-list.ts';

/** Call it before the learner serves anybody. The digests of learners that have left the cluster no longer count. */
export function restoreDivergences(
  { comparison, replica }: LearnerNode,
  kept: KeptList<Disputed>,
  learners: Pick<ListedDirectory, 'ids' | 'isComplete'>,
): void {
  const divergences = new Map<string, Divergence>();
  for (const [log, slot, digests] of kept.rows) {
    // A log that is no longer here has no state that could differ.
    if (digests === undefined || replica.progress(log) === undefined) continue;
    const said = digests.theirs.filter(([learner]) => !learners.isComplete || learners.ids.includes(learner));
    if (said.every(([, digest]) => digest === digests.mine)) continue;
    const theirs = new Map(said.map(([learner, digest]) => [learner, Buffer.from(digest, 'hex')]));
    divergences.set(log, { slot, mine: Buffer.from(digests.mine, 'hex'), theirs });
  }
  comparison.restore(divergences);
}

/** A log stays on the list until it is agreed up to the slot at which it diverged, or ended. It has digests while it is stopped. */
export function keepDivergences(
  { agreement, followed, ended, placement }: LearnerNode,
  kept: KeptList<Disputed>,
): void {
  const open = new Map<string, Disputed>();
  for (const [log, slot] of kept.rows)
    if (agreement.agreed(log, slot) < slot && !ended.has(log) && placement.follows(log)) open.set(log, [log, slot]);
  for (const { log, slot, mine, theirs } of agreement.divergences()) {
    // A start would not know that a copy only repeats its source, so that digest is asked for again.
    const said = [...theirs]
      .filter(([id, digest]) => !agreement.isCopy(id, log) || isDeepStrictEqual(digest, mine))
      .map(([id, digest]) => [id, toHex(digest)] as const);
    const digests = { mine: toHex(mine), theirs: said };
    if (followed.find(log)?.differing !== undefined) open.set(log, [log, slot, digests]);
  }
  const rows = [...open.values()];
  if (kept.hasFailed || !isDeepStrictEqual(rows, kept.rows)) kept.set(rows);
}
