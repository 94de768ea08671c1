/**
 * A compaction takes effect for readers at once. What it made superfluous goes later, a few events at a time, by commands of the log: so the
 * rows are the same at all learners after every command, and writes never wait for long.
 */
import type { WritableRows } from '../machine/state-machine.ts';
import type { Head } from './head.ts';
import { Refusal } from './errors.ts';
import { eventAt } from './reading.ts';
import { KIND, placeIn, readEvent, readKey, rowKeys } from './rows.ts';
import type { Event, Place } from './rows.ts';

/** Values that one sweep reads, and values that it removes. Part of what the command means: never change it. */
const BYTES_MAX = 4 * 1024 * 1024;

export function compact(head: Head, revision: bigint): void {
  if (revision <= head.compacted) throw new Refusal('mvcc: required revision has been compacted');
  if (revision > head.revision) throw new Refusal('mvcc: required revision is a future revision');
  // Its DELETEs were kept, also by a sweep that has not ended yet.
  if (head.sweepAt.revision === head.compacted) head.sweepAt = { revision: head.compacted, sub: 0 };
  head.compacted = Number(revision);
}

/** Whether there is something to sweep. */
export function isSwept({ compacted, swept, hasLeftovers }: Head): boolean {
  return swept === compacted && !hasLeftovers;
}

/**
 * Looks at up to `count` events up to the compaction, and removes what each of them replaced. A DELETE goes too, except one at the very
 * revision of the compaction: who watches from there must still see it.
 */
export function sweep(rows: WritableRows, head: Head, count: number): void {
  if (head.swept === head.compacted) return;
  const { compacted } = head;
  const events: Event[] = [];
  let bytes = 0;
  let next: Place | undefined;
  for (const { key, value } of rows.range(rowKeys.event(head.sweepAt), rowKeys.all(KIND.event)[1])) {
    const place = placeIn(key);
    if (place.revision > compacted) break;
    if (events.length === count || bytes >= BYTES_MAX) {
      next = place;
      break;
    }
    events.push(readEvent(value));
    bytes += value.length;
  }
  let removed = 0;
  for (const event of events) {
    const { revision, sub, before } = event;
    // Small events may have replaced large ones.
    if (removed >= BYTES_MAX) {
      next = { revision, sub };
      break;
    }
    const replaced = eventAt(rows, before);
    removed += replaced?.value.length ?? 0;
    remove(rows, head, replaced);
    if (event.version > 0 || event.revision === compacted) continue;
    remove(rows, head, event);
    const newest = rows.get(rowKeys.key(event.key));
    if (newest === undefined || !isSame(readKey(newest), event)) continue;
    rows.delete(rowKeys.key(event.key));
    rows.delete(rowKeys.gone(event.key));
  }
  if (next === undefined) head.swept = compacted;
  // The next compaction looks at this revision again, for its DELETEs.
  head.sweepAt = next ?? { revision: Math.max(0, compacted), sub: 0 };
}

function remove(rows: WritableRows, head: Head, event: Event | undefined): void {
  if (event === undefined) return;
  rows.delete(rowKeys.event(event));
  head.bytes -= event.key.length + event.value.length;
}

function isSame(a: Place, b: Place): boolean {
  return a.revision === b.revision && a.sub === b.sub;
}
