/** Reads the history of a store for its watches, a bounded step at a time. */
import { isBelow, textOfKey, withText } from '../../../shared/base/key-text.ts';
import { partitionPoint } from '../../../shared/base/search.ts';
import type { Head } from '../../../shared/kv/head.ts';
import { marksOf, placeAfter } from '../../../shared/kv/marks.ts';
import { isWithin } from '../../../shared/kv/reading.ts';
import { placeIn, readEvent, rowKeys } from '../../../shared/kv/rows.ts';
import type { Bounds, Event, Mark, Place } from '../../../shared/kv/rows.ts';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';

/** Of the events of one step. A revision is always read to its end. */
const BYTES_MAX = 4 * 1024 * 1024;
/** After so many comparisons of events with bounds, an index is worth its cost. */
const COMPARED_MAX = 10_000;

/**
 * All events of the revisions from `from` up to `upTo`, except those for which `marks` stand. Only `upTo` can have
 * marks.
 */
export class History {
  readonly from: number;
  readonly upTo: number;
  readonly events: Event[] = [];
  readonly marks: readonly Mark[];
  #compared = 0;
  #byKey: { readonly key: Uint8Array; readonly text: string; readonly event: Event }[] | undefined;

  /** Reads the revisions from `from` up to that of the head, or the first of them if there are many. */
  constructor(rows: ReadableRows, head: Pick<Head, 'revision' | 'markedAt'>, from: number, eventsMax: number) {
    const marks = head.markedAt < from ? [] : firstMarks(rows, from, head.revision);
    this.from = from;
    this.upTo = this.#read(rows, marks, marks[0]?.revision ?? head.revision, eventsMax);
    this.marks = marks.filter(({ revision }) => revision <= this.upTo);
  }

  /** In the order in which they happened. */
  within(bounds: Bounds): Event[] {
    this.#compared += this.events.length;
    if (this.#compared <= COMPARED_MAX || this.events.length === 1)
      return this.events.filter(({ key }) => isWithin(bounds, key));
    const sorted = (this.#byKey ??= this.events
      .map((event) => ({ key: event.key, text: textOfKey(event.key), event }))
      .sort((a, b) => (a.text === b.text ? 0 : isBelow(a, b) ? -1 : 1)));
    const countBelow = (key: Uint8Array): number => {
      const bound = withText(key);
      return partitionPoint(sorted, (each) => isBelow(each, bound));
    };
    const found = sorted.slice(countBelow(bounds.from), bounds.below && countBelow(bounds.below));
    if (found.length === sorted.length) return [...this.events];
    return found.map(({ event }) => event).sort((a, b) => a.revision - b.revision || a.sub - b.sub);
  }

  /** Returns the last revision that it has read. */
  #read(rows: ReadableRows, marks: readonly Mark[], end: number, eventsMax: number): number {
    let bytes = 0;
    let last = this.from;
    let first: Place = { revision: this.from, sub: 0 };
    for (const mark of [...marks, undefined]) {
      const below = mark ?? { revision: end + 1, sub: 0 };
      for (const { key, value } of rows.range(rowKeys.event(first), rowKeys.event(below))) {
        const { revision } = placeIn(key);
        if ((this.events.length >= eventsMax || bytes >= BYTES_MAX) && revision > last) return last;
        last = revision;
        this.events.push(readEvent(value));
        bytes += value.length;
      }
      if (mark !== undefined) first = placeAfter(mark);
    }
    return end;
  }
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
