/**
 * Stores the events of a typed machine as rows next to its tables, so that they are copied, compared and backed up
 * together.
 */
import { decodeJson, encodeJson, encodeText } from '#shared/machine/json.ts';
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import type { Emitted } from './types.ts';
import { BadValue, requireJson } from './values.ts';

/**
 * The name of the built-in query for events, and the prefix of their keys. The `$` keeps it apart from users' tables
 * and queries.
 */
export const EVENTS = '$events';
/**
 * The size limit of one event, and the size at which a page ends. Together they ensure that every page fits in a
 * response.
 */
const BYTES_MAX = 1024 * 1024;
const PAGE_EVENTS = 1_000;

/** The range of stored events: from `first` up to, but not including, `next`. */
interface Retained {
  readonly first: number;
  readonly next: number;
}

export interface EventPage<Event = unknown> extends Retained {
  readonly events: readonly Emitted<Event>[];
}

const RETAINED_KEY = encodeText(EVENTS);

function eventKey(number: number): Uint8Array {
  return encodeText(`${EVENTS}/${String(number).padStart(16, '0')}`);
}

function readRetained(rows: ReadableRows): Retained {
  const row = rows.get(RETAINED_KEY);
  return row === undefined ? { first: 0, next: 0 } : (decodeJson(row) as Retained);
}

export function appendEvent(rows: WritableRows, event: unknown, time: number, keep: number): void {
  const { first, next } = readRetained(rows);
  requireJson(event, 'an event');
  const row = encodeJson({ number: next, time, event });
  if (row.length > BYTES_MAX) throw new BadValue(`an event has ${row.length} bytes; the limit is ${BYTES_MAX}`);
  rows.set(eventKey(next), row);
  // Delete at most two old events per append, so that no command becomes slow after `keep` is lowered.
  const kept = Math.max(first, Math.min(first + 2, next + 1 - keep));
  for (let number = first; number < kept; number++) rows.delete(eventKey(number));
  rows.set(RETAINED_KEY, encodeJson({ first: kept, next: next + 1 } satisfies Retained));
}

/** Reads a page of events starting at `from`. The page is empty if that event has been discarded. */
export function readEvents(rows: ReadableRows, from: unknown): EventPage {
  if (!Number.isSafeInteger(from)) throw new BadValue(`${EVENTS} takes the number of the first event`);
  const kept = readRetained(rows);
  const events: Emitted<unknown>[] = [];
  if ((from as number) < kept.first) return { ...kept, events };
  let bytes = 0;
  for (const { value } of rows.range(eventKey(from as number), eventKey(kept.next)))
    if (events.push(decodeJson(value) as Emitted<unknown>) === PAGE_EVENTS || (bytes += value.length) >= BYTES_MAX)
      break;
  return { ...kept, events };
}
