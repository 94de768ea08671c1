/**
 * Marks a new cluster as restored. Its learners then refuse subscribers that try to resume at a slot that the restore
 * has lost.
 */
import type { ClusterFacts } from '#shared/machine/cluster-facts.ts';
import { encodeJson } from '#shared/machine/json.ts';
import { STORES_LOG } from '#shared/machine/machines.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { appendCommands } from './revisions.ts';

/**
 * Returns the end slot that each log will have after `markRestored`, which uses one slot to open a session and one for
 * its command.
 */
export function endsAfterMarking(ends: ReadonlyMap<string, number>): ReadonlyMap<string, number> {
  return new Map(ends).set(STORES_LOG, (ends.get(STORES_LOG) ?? 0) + 2);
}

export function markRestored(store: Replica, cluster: string): void {
  const command = encodeJson({ restoredAs: cluster } satisfies ClusterFacts);
  appendCommands(store, STORES_LOG, store.progress(STORES_LOG)?.next ?? 0, [command]);
}
