/**
 * Compaction of an old store. Readers lose access to the compacted revisions immediately. Later commands remove the
 * obsolete events a few at a time, so all learners have the same rows after every command, and writes never wait long.
 */
import type { WritableRows } from '#shared/machine/state-machine.ts';
import { Refusal } from '../errors.ts';
import type { Place } from '../events.ts';
import type { Head } from './head.ts';
import { marksOf } from './marks.ts';
import { eventAt, newestOf } from './reading.ts';
import { KIND, placeIn, readEvent, rowKeys } from './rows.ts';
import type { Event, Mark } from './rows.ts';

/**
 * Maximum bytes of values that one sweep reads, and that it removes. It determines the effect of a command, so it must
 * not change.
 */
const BYTES_MAX = 4 * 1024 * 1024;

export function compact(head: Head, revision: bigint): void {
  if (revision <= head.compacted) throw new Refusal('mvcc: required revision has been compacted');
  if (revision > head.revision) throw new Refusal('mvcc: required revision is a future revision');
  // Sweeps keep the DELETE events at the previous compaction's own revision. They can go now, so sweep that revision
  // again.
  if (head.sweepAt.revision === head.compacted) head.sweepAt = { revision: head.compacted, sub: 0 };
  head.compacted = Number(revision);
}

/**
 * Visits up to `count` events at or below the compacted revision, and removes the event that each one replaced. A
 * DELETE event is removed too, unless it is at the compacted revision itself, where a watch may still start. All marks
 * must be settled first.
 */
export function sweep(rows: WritableRows, head: Head, count: number): void {
  if (head.swept === head.compacted) return;
  if (head.markedAt > 0 && !sweepMarks(rows, head, count)) return;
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
    // Limit the removed bytes separately, because small events may have replaced large ones.
    if (removed >= BYTES_MAX) {
      next = { revision, sub };
      break;
    }
    const replaced = eventAt(rows, before);
    removed += replaced?.value.length ?? 0;
    remove(rows, head, replaced);
    if (event.version > 0 || event.revision === compacted) continue;
    remove(rows, head, event);
    const newest = newestOf(rows, head, event.key);
    if (newest === undefined || !isSame(newest, event)) continue;
    if (newest.isInDeletedRow === true) rows.delete(rowKeys.deleted(event.key));
    else for (const kind of ['key', 'gone'] as const) rows.delete(rowKeys[kind](event.key));
  }
  if (next === undefined) head.swept = compacted;
  // When finished, point at the compacted revision, so that the next compaction removes its DELETE events.
  head.sweepAt = next ?? { revision: Math.max(0, compacted), sub: 0 };
}

/**
 * Removes marks below the compacted revision, and returns whether all are gone. Marks are removed before their events,
 * so that the events of an existing mark are always complete.
 */
function sweepMarks(rows: WritableRows, { compacted }: Head, count: number): boolean {
  const marks: Mark[] = [];
  let bytes = 0;
  for (const mark of marksOf(rows, 0, compacted - 1)) {
    marks.push(mark);
    bytes += mark.from.length + mark.below.length;
    if (marks.length === count || bytes >= BYTES_MAX) break;
  }
  for (const mark of marks) rows.delete(rowKeys.mark(mark));
  return marks.length < count && bytes < BYTES_MAX;
}

function remove(rows: WritableRows, head: Head, event: Event | undefined): void {
  if (event === undefined) return;
  rows.delete(rowKeys.event(event));
  head.bytes -= event.key.length + event.value.length;
}

function isSame(a: Place, b: Place): boolean {
  return a.revision === b.revision && a.sub === b.sub;
}
