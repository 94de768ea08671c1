/** Reads the stored events of a store for its watches, a bounded step at a time, and finds those of each watch. */
import { isBelow, textOfKey, withText } from '../../base/key-text.ts';
import { partitionPoint } from '../../base/search.ts';
import type { ReadableRows } from '../../machine/state-machine.ts';
import { eventAt, isWithin } from '../../store/reading.ts';
import type { Bounds } from '../../store/reading.ts';
import { KIND, placeIn, readEvent, rowKeys } from '../../store/rows.ts';
import type { Event } from '../../store/rows.ts';

/** All events of the revisions from `from` up to `upTo`. */
export interface Read {
  readonly from: number;
  readonly upTo: number;
  readonly count: number;
  readonly events: readonly Event[];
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
export function eventsFrom(rows: ReadableRows, from: number, to: number, eventsMax: number, watches: number): Read {
  const events: Event[] = [];
  const endingAt = (upTo: number): Read => ({
    from,
    upTo,
    count: events.length,
    events,
    eventsIn: finder(events, watches),
  });
  let bytes = 0;
  let last = from;
  for (const { key, value } of rows.range(rowKeys.event({ revision: from, sub: 0 }), rowKeys.all(KIND.event)[1])) {
    const { revision } = placeIn(key);
    if (revision > to) break;
    if ((events.length >= eventsMax || bytes >= BYTES_MAX) && revision > last) return endingAt(last);
    last = revision;
    events.push(readEvent(value));
    bytes += value.length;
  }
  return endingAt(to);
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
 * Finds the events within some bounds, in any order. One deletion may have tens of thousands, and there may be as many watches: then the events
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
