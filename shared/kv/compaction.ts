/**
 * A compaction takes effect for readers at once. Sweeps then remove what it has made superfluous, a few events at a time. They are
 * part of commands, so all learners have the same rows after every slot, and writes never wait for long.
 */
import { keyToText } from './bounds.ts';
import { Refusal } from './errors.ts';
import { isBefore } from './events.ts';
import type { Event, Place } from './events.ts';
import type { Generation } from './generation.ts';
import type { Head } from './head.ts';
import { COMMON, END_OF_ROWS, rowKey } from './rows.ts';
import type { StoreState } from './state.ts';

/** One sweep reads about this many bytes at most. The number is part of what a command means, and must not change. */
const SWEPT_BYTES_MAX = 4 * 1024 * 1024;

export function compact(head: Head, revision: bigint): void {
  if (revision <= head.compacted) throw new Refusal('mvcc: required revision has been compacted');
  if (revision > head.revision) throw new Refusal('mvcc: required revision is a future revision');
  // Sweeps have kept the deletions at the revision of the last compaction, so the next one must look at that revision again.
  if (head.sweepAt.revision === head.compacted) head.sweepAt = { revision: head.compacted, sub: 0 };
  head.compacted = Number(revision);
}

/** Whether nothing is left for a sweep to do. */
export function isSwept({ compacted, swept, hasLeftovers }: Head): boolean {
  return swept === compacted && !hasLeftovers;
}

export function sweep(store: StoreState, count: number): void {
  if (store.head.swept !== store.head.compacted) sweepHistory(store, count);
  if (store.head.hasLeftovers) sweepLeftovers(store, count);
}

/** Looks at up to `count` events that the compaction has passed. */
function sweepHistory({ head, live }: StoreState, count: number): void {
  let next: Place | undefined;
  let [seen, bytes] = [0, 0];
  for (const event of live.events.between(head.sweepAt, { revision: head.compacted + 1, sub: 0 })) {
    if (seen++ === count || bytes >= SWEPT_BYTES_MAX) {
      next = { revision: event.revision, sub: event.sub };
      break;
    }
    bytes += event.key.length + event.size + sweepBehind(live, event, head.compacted);
  }
  if (next === undefined) head.swept = head.compacted;
  head.sweepAt = next ?? { revision: Math.max(0, head.compacted), sub: 0 };
}

/** Removes the event that this one has replaced, and returns its size. A deletion also removes itself, and its key from the index. */
function sweepBehind({ events, index }: Generation, event: Event, compacted: number): number {
  // A watch may begin at the very revision of the compaction, and must still see all its events, even two of one key.
  const replaced = event.before.revision === compacted ? undefined : events.find(event.before);
  if (replaced !== undefined) events.remove(replaced, replaced.key.length + replaced.size);
  if (event.version === 0 && event.revision < compacted) {
    events.remove(event, event.key.length);
    const key = keyToText(event.key);
    if (!isBefore(event, index.get(key) ?? event)) index.delete(key);
  }
  return replaced?.size ?? 0;
}

/** Removes up to `count` rows of the generations that are neither live nor staged. */
function sweepLeftovers({ head, rows, live, staged }: StoreState, count: number): void {
  const leftovers: [Uint8Array, Uint8Array][] = [
    [rowKey(COMMON + 1, 0), rowKey(live.number, 0)],
    [rowKey(live.number + 1, 0), staged === undefined ? END_OF_ROWS : rowKey(staged.number, 0)],
  ];
  let [seen, bytes] = [0, 0];
  for (const [from, below] of leftovers)
    for (const { key, value } of rows.range(from, below)) {
      if (seen++ === count || bytes >= SWEPT_BYTES_MAX) return;
      rows.delete(key);
      bytes += value.length;
    }
  head.hasLeftovers = false;
}
