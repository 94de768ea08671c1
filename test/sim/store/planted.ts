/** Planted faults of the store. Most are mistakes that a release of etcd had; the number is that of the issue there. */
import type { PlantedFault } from '../planted.ts';

export const PLANTED_IN_STORE: readonly PlantedFault[] = [
  {
    name: 'a watch hears of progress ahead of its events (etcd 15220)',
    find: "if (watch?.state !== 'synced') return undefined;",
    replace: 'if (watch === undefined) return undefined;',
  },
  {
    name: 'a watch that begins later hears of what was before (etcd 20221)',
    find: 'const watch: Watch = { watcher, from, next,',
    replace: 'const watch: Watch = { watcher, from, next: Math.min(next, revision + 1),',
  },
  {
    name: 'a watch at a learner that is behind goes back in time (etcd 15271)',
    find: 'return watch.from <= revision ? revision : undefined;',
    replace: 'return revision;',
  },
  {
    name: 'a watch whose caller is slow loses events (etcd 17529)',
    find: "  this.#set(watch, 'full');",
    replace: "watch.next = history.upTo + 1;\n      this.#set(watch, 'full');",
  },
  {
    name: 'a watch from now on has the last event once more (etcd 17247)',
    find: 'const next = from === 0 ? revision + 1 : from;',
    replace: 'const next = from === 0 ? revision : from;',
  },
  {
    name: 'a learner that is cut off answers linearizable reads (etcd 20418)',
    find: "if (consistency === 'linearizable') await this.node.barrier(call.timeoutMs);",
    replace: "if (consistency === 'linearizable') await this.node.ready(call.timeoutMs);",
  },
  {
    name: 'a learner that was paused ends leases: two count the same time (etcd 15247)',
    find: 'this.isMoved = elapsedMs > 0 && clock === head.clock;',
    replace: 'this.isMoved = elapsedMs > 0;',
  },
  {
    name: 'learners differ, because one has more time than another (etcd 14571)',
    find: 'if (events.length === count ||',
    replace: 'if (events.length >= 1 + Math.random() * 9 ||',
  },
  {
    name: 'readers see a large deletion before its revision',
    find: 'mark.revision <= revision && overlap(mark, covered)',
    replace: 'overlap(mark, covered)',
  },
  {
    name: 'a lease ends though it was renewed',
    find: 'renewals.lastOf(keyOf(id))?.deadline ?? 0',
    replace: '0',
  },
];
