/**
 * Compaction of a store's history. Readers lose access to the compacted revisions immediately. The obsolete events are
 * then removed a few at a time, by sweeps, so that writes never wait long. Sweeps are part of commands, so all learners
 * have the same rows after every slot.
 */
import { keyToText } from './bounds.ts';
import { Refusal } from './errors.ts';
import { isBefore } from './events.ts';
import type { Event, Place } from './events.ts';
import type { Generation } from './generation.ts';
import type { Head } from './head.ts';
import { COMMON, END_OF_ROWS, rowKey } from './rows.ts';
import type { StoreState } from './state.ts';

/**
 * The approximate maximum of bytes that one sweep reads. It determines the effect of a command, so it must not change.
 */
const SWEPT_BYTES_MAX = 4 * 1024 * 1024;

export function compact(head: Head, revision: bigint): void {
  if (revision <= head.compacted) throw new Refusal('mvcc: required revision has been compacted');
  if (revision > head.revision) throw new Refusal('mvcc: required revision is a future revision');
  // Sweeps keep the deletion events at the previous compaction's own revision. They can go now, so sweep that revision
  // again.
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

/** Sweeps up to `count` events at or below the compacted revision. */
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

/**
 * Removes the event that `event` replaced, and returns its size. If `event` is a deletion, it is removed too, and so is
 * its key from the index unless the key was put again.
 */
function sweepBehind({ events, index }: Generation, event: Event, compacted: number): number {
  // Keep a replaced event at the compacted revision itself. A watch may start there and must see all its events, even
  // two for one key.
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
