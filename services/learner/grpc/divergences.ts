/**
 * R11: persists digest mismatches in the data directory. Otherwise a restarted learner would serve a state that was
 * outvoted, and copy it to empty learners.
 */
import { isDeepStrictEqual } from 'node:util';
import { toHex } from '#shared/machine/bytes.ts';
import type { Divergence } from '../compare/agreement.ts';
import type { LearnerNode } from '../node.ts';
import type { ListedDirectory } from '#shared/host/discovery/listed-directory.ts';
import type { Disputed } from '#shared/process/disputed.ts';
import type { PersistentList } from '#shared/process/persistent-list.ts';

/**
 * Restores the persisted mismatches, without the digests of learners that have left the cluster. Call this before
 * serving any request.
 */
export function restoreDivergences(
  { comparison, replica }: LearnerNode,
  saved: PersistentList<Disputed>,
  learners: Pick<ListedDirectory, 'ids' | 'isComplete'>,
): void {
  const divergences = new Map<string, Divergence>();
  for (const [log, slot, digests] of saved.rows) {
    // Skip a log that is not stopped, or that is no longer in the replica and so has no state to dispute.
    if (digests === undefined || replica.progress(log) === undefined) continue;
    const reported = digests.theirs.filter(([learner]) => !learners.isComplete || learners.ids.includes(learner));
    if (reported.every(([, digest]) => digest === digests.mine)) continue;
    const theirs = new Map(reported.map(([learner, digest]) => [learner, Buffer.from(digest, 'hex')]));
    divergences.set(log, { slot, mine: Buffer.from(digests.mine, 'hex'), theirs });
  }
  comparison.restore(divergences);
}

/**
 * Persists the current mismatches. A log stays listed until another learner confirms it up to the slot where it
 * diverged, or until it ends. Its digests are stored only while it is stopped.
 */
export function saveDivergences(
  { agreement, followed, ended, placement }: LearnerNode,
  saved: PersistentList<Disputed>,
): void {
  const open = new Map<string, Disputed>();
  for (const [log, slot] of saved.rows)
    if (agreement.agreed(log, slot) < slot && !ended.has(log) && placement.follows(log)) open.set(log, [log, slot]);
  for (const { log, slot, mine, theirs } of agreement.divergences()) {
    // Omit the differing digest of an unconfirmed copy. After a restart it would count as independent of its source, so
    // it is requested again instead.
    const reported = [...theirs]
      .filter(([id, digest]) => !agreement.isCopy(id, log) || isDeepStrictEqual(digest, mine))
      .map(([id, digest]) => [id, toHex(digest)] as const);
    const digests = { mine: toHex(mine), theirs: reported };
    if (followed.find(log)?.differing !== undefined) open.set(log, [log, slot, digests]);
  }
  const rows = [...open.values()];
  if (saved.hasFailed || !isDeepStrictEqual(rows, saved.rows)) saved.set(rows);
}
