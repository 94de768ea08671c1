/**
 * Injected bugs in the store. Many reproduce a bug from a release of etcd; the number in the name is etcd's issue
 * number.
 */
import type { PlantedFault } from '../planted.ts';

export const PLANTED_IN_STORE: readonly PlantedFault[] = [
  {
    name: 'a watch hears of progress ahead of its events (etcd 15220)',
    find: "if (watch?.state !== 'synced') return undefined;",
    replace: 'if (watch === undefined) return undefined;',
  },
  {
    name: 'a watch that begins later hears of what was before (etcd 20221)',
    find: 'next: from || now + 1,',
    replace: 'next: Math.min(from || Infinity, now + 1),',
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
    find: 'next: from || now + 1,',
    replace: 'next: from || now,',
  },
  {
    name: 'a learner that is cut off answers linearizable reads (etcd 20418)',
    find: "if (consistency === 'linearizable' || this.#isBehindToken(call)) {",
    replace: 'if (this.#isBehindToken(call)) {',
  },
  {
    name: 'a learner that was paused ends leases: two count the same time (etcd 15247)',
    find: 'if (this.isMoved) head.clock += Math.min(elapsedMs, head.stepMax);\n  }\n\n  /** The deadline of a lease that is granted',
    replace:
      'if ((this.isMoved = elapsedMs > 0)) head.clock += Math.min(elapsedMs, head.stepMax);\n  }\n\n  /** The deadline of a lease that is granted',
  },
  {
    name: 'learners differ, because one has more time than another (etcd 14571)',
    find: 'if (seen++ === count || bytes >= SWEPT_BYTES_MAX) {',
    replace: 'if (seen++ >= 1 + Math.random() * 9) {',
  },
  {
    name: 'a revision is published before the end of its request',
    find: 'this.#delete(key, entry);',
    replace: 'this.#delete(key, entry); this.#store.head.revision++; yield; this.#store.head.revision--;',
  },
  {
    name: 'a lease ends though it was renewed',
    find: 'page.setFloat64(at + DEADLINE_AT, Math.max(page.getFloat64(at + DEADLINE_AT), deadlineIn(ttl)));',
    replace: '',
  },
  {
    name: 'readers see the events of a request before its revision is published',
    find: 'return new Reader(store, { revision: at + 1, sub: 0 });',
    replace: 'return new Reader(store, { revision: at + (wanted <= 0n && store.isChanging ? 2 : 1), sub: 0 });',
  },
  {
    name: 'a start keeps the events that were not published',
    find: 'const { finished, unfinished } = divideStoreRows(rows, log);',
    replace:
      'const divided = divideStoreRows(rows, log);\n    const [finished, unfinished] = [[...divided.finished, ...divided.unfinished], []];',
  },
  {
    name: 'a sweep goes one revision beyond the compaction',
    find: 'between(head.sweepAt, { revision: head.compacted + 1, sub: 0 })',
    replace: 'between(head.sweepAt, { revision: head.compacted + 2, sub: 0 })',
  },
  {
    name: 'a sweep removes the deletions at the revision of the compaction (etcd 18089)',
    find: 'if (event.version === 0 && event.revision < compacted) {',
    replace: 'if (event.version === 0) {',
  },
  {
    name: 'a page of leases is saved only once',
    find: 'else this.#rows.set(key, new Uint8Array(page.buffer));',
    replace: 'else if (this.#rows.get(key) === undefined) this.#rows.set(key, new Uint8Array(page.buffer));',
  },
  {
    name: 'an old command takes effect after the conversion',
    find: 'if (this.state === undefined) yield* this.#oldStore().apply(payload);',
    replace: 'yield* this.#oldStore().apply(payload);',
  },
  {
    name: 'the conversion loses the deletions that marks stand for',
    find: 'stepMax, unmoved, marks } = readHead(all);',
    replace: 'stepMax, unmoved, marks } = { ...readHead(all), marks: [] };',
  },
  {
    name: 'the conversion loses the leases',
    find: 'yield* copyLeases(rows, store.live);',
    replace: '',
  },
];
