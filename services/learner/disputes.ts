/** Keeps the list of disputed logs in the learner's folder up to date. */
import { isDeepStrictEqual } from 'node:util';
import type { LearnerNode } from '../../shared/node/learner/node.ts';
import type { Disputed } from '../../shared/platform/disputed.ts';
import type { KeptList } from '../../shared/platform/kept-list.ts';

/** A restart makes the node forget its disputes. So a log stays on the list until it is agreed up to the disputed slot, or ended. */
export function keepDisputes({ agreement, stopped, ended }: LearnerNode, kept: KeptList<Disputed>): void {
  const open = new Map(kept.rows.filter(([log, slot]) => agreement.agreed(log, slot) < slot && !ended.has(log)));
  for (const { log, slot } of agreement.disputes()) if (stopped.isDisputed(log)) open.set(log, slot);
  if (kept.hasFailed || !isDeepStrictEqual(open, new Map(kept.rows))) kept.set([...open]);
}
