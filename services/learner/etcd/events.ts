/** Reads the stored events of a store for its watches, a bounded step at a time, and finds those of each watch. */
import { isBelow, textOfKey, withText } from '../../../shared/base/key-text.ts';
import { partitionPoint } from '../../../shared/base/search.ts';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import type { Head } from '../../../shared/kv/head.ts';
import { marksOf, placeAfter } from '../../../shared/kv/marks.ts';
import { eventAt, isWithin } from '../../../shared/kv/reading.ts';
import type { Bounds } from '../../../shared/kv/reading.ts';
import { placeIn, readEvent, rowKeys } from '../../../shared/kv/rows.ts';
import type { Event, Mark, Place } from '../../../shared/kv/rows.ts';

/** All events of the revisions from `from` up to `upTo`, except those for which `marks` stand. Only `upTo` can have marks. */
export interface Read {
  readonly from: number;
  readonly upTo: number;
  readonly count: number;
  readonly events: readonly Event[];
  readonly marks: readonly Mark[];
  readonly eventsIn: (bounds: Bounds) => Found;
}

/** Events that are compared with watches in one step, for all of them together. */
export const COMPARED_MAX = 100_000;
/** What it takes to look at a watch at all, in comparisons. */
export const LOOK = 10;
/** A comparison with long bounds counts once more for each so many bytes. */
const BOUND_BYTES = 64;
/** Of the events of one step. */
const BYTES_MAX = 4 * 1024 * 1024;

/** The events of these revisions, or of the first of them if there are many, to be searched for so many watches. */
export function eventsFrom(
  rows: ReadableRows,
  { revision: to, markedAt }: Pick<Head, 'revision' | 'markedAt'>,
  from: number,
  eventsMax: number,
  watches: number,
): Read {
  const marks = markedAt < from ? [] : firstMarks(rows, from, to);
  const events: Event[] = [];
  const endingAt = (upTo: number): Read => ({
    from,
    upTo,
    count: events.length,
    events,
    marks: marks.filter(({ revision }) => revision <= upTo),
    eventsIn: finder(events, watches),
  });
  const end = marks[0]?.revision ?? to;
  let bytes = 0;
  let last = from;
  let first: Place = { revision: from, sub: 0 };
  for (const mark of [...marks, undefined]) {
    const below = mark ?? { revision: end + 1, sub: 0 };
    for (const { key, value } of rows.range(rowKeys.event(first), rowKeys.event(below))) {
      const { revision } = placeIn(key);
      if ((events.length >= eventsMax || bytes >= BYTES_MAX) && revision > last) return endingAt(last);
      last = revision;
      events.push(readEvent(value));
      bytes += value.length;
    }
    if (mark !== undefined) first = placeAfter(mark);
  }
  return endingAt(end);
}

/** Those of the first of these revisions that has any. */
function firstMarks(rows: ReadableRows, from: number, to: number): Mark[] {
  const marks: Mark[] = [];
  for (const mark of marksOf(rows, from, to)) {
    if (mark.revision !== (marks[0] ?? mark).revision) break;
    marks.push(mark);
  }
  return marks;
}

interface Found {
  readonly count: number;
  /** Takes time for each event, unlike the search. */
  readonly list: () => readonly Event[];
  /** What the search took. */
  readonly comparisons: number;
}

function weightOf({ from, below }: Bounds): number {
  return 1 + Math.floor((from.length + (below?.length ?? 0)) / BOUND_BYTES);
}

/**
 * Finds the events within some bounds, in any order. There may be thousands, and as many watches: then the events
 * are looked up by their keys, not compared with each watch.
 */
function finder(events: readonly Event[], watches: number): (bounds: Bounds) => Found {
  if (events.length * watches <= COMPARED_MAX)
    return (bounds) => {
      const found = events.filter(({ key }) => isWithin(bounds, key));
      return { count: found.length, list: () => found, comparisons: LOOK + events.length * weightOf(bounds) };
    };
  const sorted = events.map((event) => ({ key: event.key, text: textOfKey(event.key), event }));
  sorted.sort((a, b) => (a.text === b.text ? 0 : isBelow(a, b) ? -1 : 1));
  /** How many have keys below this one. */
  const countBelow = (key: Uint8Array): number => {
    const bound = withText(key);
    return partitionPoint(sorted, (each) => isBelow(each, bound));
  };
  return (bounds) => {
    const { from, below } = bounds;
    const first = countBelow(from);
    const end = below === undefined ? sorted.length : countBelow(below);
    const count = Math.max(0, end - first);
    const list = (): readonly Event[] =>
      count === sorted.length ? events : sorted.slice(first, end).map(({ event }) => event);
    return { count, list, comparisons: 2 * LOOK * weightOf(bounds) };
  };
}

/** How many of these events, which are in order, have replaced at most `bytesMax` together: whole revisions, and at least one. */
export function countWithPrevious(rows: ReadableRows, events: readonly Event[], bytesMax: number): number {
  const first = events[0]?.revision;
  if (first === events.at(-1)?.revision) return events.length;
  let bytes = 0;
  const over = events.find(({ before }) => (bytes += eventAt(rows, before)?.value.length ?? 0) > bytesMax);
  if (over === undefined) return events.length;
  return partitionPoint(events, ({ revision }) => revision === first || revision < over.revision);
}
