/** Keeps disputes in the learner's folder. Otherwise a restart would serve a state that was outvoted, and give it to empty learners (R11). */
import { isDeepStrictEqual } from 'node:util';
import { toHex } from '../../shared/machine/bytes.ts';
import type { Dispute } from '../../shared/node/learner/agreement.ts';
import type { LearnerNode } from '../../shared/node/learner/node.ts';
import type { Disputed } from '../../shared/platform/disputed.ts';
import type { KeptList } from '../../shared/platform/kept-list.ts';

/** Call it before the learner serves anybody. */
export function restoreDisputes({ comparison, store }: LearnerNode, kept: KeptList<Disputed>): void {
  const disputes = new Map<string, Dispute>();
  for (const [log, slot, digests] of kept.rows) {
    // A log that is no longer here has no state to dispute.
    if (digests === undefined || store.progress(log) === undefined) continue;
    const theirs = new Map(digests.theirs.map(([learner, digest]) => [learner, Buffer.from(digest, 'hex')]));
    disputes.set(log, { slot, mine: Buffer.from(digests.mine, 'hex'), theirs });
  }
  comparison.restore(disputes);
}

/** A learner that was taken out while this one was down would keep a restored dispute open for ever. `others`: all other learners. */
export function forgetRemoved({ agreement, comparison }: LearnerNode, others: readonly number[]): void {
  const named = new Set([...agreement.disputes()].flatMap(({ theirs }) => [...theirs.keys()]));
  for (const learner of named) if (!others.includes(learner)) comparison.forget(learner, 'unlisted');
}

/** A log stays on the list until it is agreed up to the disputed slot, or ended. It has digests while it is stopped. */
export function keepDisputes({ agreement, stopped, ended }: LearnerNode, kept: KeptList<Disputed>): void {
  const open = new Map<string, Disputed>();
  for (const [log, slot] of kept.rows)
    if (agreement.agreed(log, slot) < slot && !ended.has(log)) open.set(log, [log, slot]);
  for (const { log, slot, mine, theirs } of agreement.disputes()) {
    const digests = { mine: toHex(mine), theirs: [...theirs].map(([id, digest]) => [id, toHex(digest)] as const) };
    if (stopped.isDisputed(log)) open.set(log, [log, slot, digests]);
  }
  const rows = [...open.values()];
  if (kept.hasFailed || !isDeepStrictEqual(rows, kept.rows)) kept.set(rows);
}
