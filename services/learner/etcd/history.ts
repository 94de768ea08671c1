/** Reads the history of a store for its watches, a bounded step at a time. */
import { isWithin } from '#shared/kv/bounds.ts';
import type { Bounds } from '#shared/kv/bounds.ts';
import type { Event, Events, Run } from '#shared/kv/events.ts';
import { isBelow, textOfKey, withText } from '#shared/base/key-text.ts';
import { partitionPoint } from '#shared/base/search.ts';

/** A step ends after the revision in which its events reach this size. */
const BYTES_MAX = 4 * 1024 * 1024;
/**
 * After this many comparisons of events with watch bounds, the events are sorted by key and binary search is used
 * instead.
 */
const COMPARED_MAX = 10_000;

/**
 * A revision with more events than this is not read here. It is represented by its runs (ranges of consecutive events),
 * from which each watch reads what it needs.
 */
const REVISION_EVENTS_MAX = 1_000;

/**
 * The events of the revisions `from` to `upTo`, inclusive. If the last revision is large, `runs` represents it instead.
 */
export class History {
  readonly from: number;
  readonly upTo: number;
  readonly events: Event[] = [];
  runs: readonly Run[] = [];
  #compared = 0;
  #byKey: { readonly key: Uint8Array; readonly text: string; readonly event: Event }[] | undefined;

  /**
   * Reads the revisions `from` to `last`, but stops early, between revisions, after about `eventsMax` events or
   * `BYTES_MAX` bytes.
   */
  constructor(events: Events, from: number, last: number, eventsMax: number) {
    this.from = from;
    this.upTo = this.#read(events, last, eventsMax);
  }

  /** Returns the events whose keys are within `bounds`, in the order in which they happened. */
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

  /** Fills `events` and `runs`, and returns the last revision that they cover. */
  #read(events: Events, end: number, eventsMax: number): number {
    let [bytes, last, lastBegins] = [0, this.from, 0];
    for (const event of events.between({ revision: this.from, sub: 0 }, { revision: end + 1, sub: 0 })) {
      if (event.revision > last) {
        if (this.events.length >= eventsMax || bytes >= BYTES_MAX) return last;
        [last, lastBegins] = [event.revision, this.events.length];
      }
      if (this.events.length - lastBegins === REVISION_EVENTS_MAX || bytes >= 4 * BYTES_MAX) {
        this.events.length = lastBegins;
        this.runs = [...events.runs(last)];
        return last;
      }
      this.events.push(event);
      bytes += event.key.length + event.size;
    }
    return end;
  }
}
