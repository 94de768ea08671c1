/** The events that one watch wants of a revision with a large deletion. They may not fit into memory, so they are read a part at a time. */
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import { eventsOfMark } from '../../../shared/kv/marked-events.ts';
import { eventAt, overlap, PAUSE_BYTES } from '../../../shared/kv/reading.ts';
import type { Bounds } from '../../../shared/kv/reading.ts';
import type { Event, Mark } from '../../../shared/kv/rows.ts';
import type { Wishes } from './by-wishes.ts';
import type { Read } from './events.ts';

export interface Part {
  readonly events: readonly Event[];
  readonly isLast: boolean;
}

/** Whether the mark may have deleted keys of which this watch wants to hear. */
export function concerns(mark: Mark, { bounds, wants }: Wishes): boolean {
  return wants({ version: 0 }) && overlap(mark, bounds);
}

export class Parts {
  /** Events of all parts so far. */
  count = 0;
  readonly #events: Generator<Event | undefined, void>;
  #rows: ReadableRows;

  /** `read` includes the revision. */
  constructor(rows: ReadableRows, { eventsIn, marks }: Read, revision: number, wishes: Wishes) {
    this.#rows = rows;
    const written = eventsIn(wishes.bounds).list().filter(wishes.wants);
    const items = [...written, ...marks.filter((mark) => concerns(mark, wishes))]
      .filter((item) => item.revision === revision)
      .sort((a, b) => a.sub - b.sub);
    const latest: ReadableRows = {
      get: (key) => this.#rows.get(key),
      range: (from, below) => this.#rows.range(from, below),
    };
    this.#events = eventsOf(latest, items, wishes.bounds);
  }

  /** `withPrevious`: the values that the events have replaced count for the size of the part. */
  next(rows: ReadableRows, withPrevious: boolean): Part {
    this.#rows = rows;
    const events: Event[] = [];
    for (let bytes = 0; bytes < PAUSE_BYTES;) {
      const step = this.#events.next();
      if (step.done === true) return { events, isLast: true };
      if (step.value === undefined) break;
      const { key, value, before } = step.value;
      events.push(step.value);
      this.count++;
      bytes += key.length + value.length + (withPrevious ? (eventAt(rows, before)?.value.length ?? 0) : 0);
    }
    return { events, isLast: false };
  }
}

function* eventsOf(
  rows: ReadableRows,
  items: readonly (Event | Mark)[],
  bounds: Bounds,
): Generator<Event | undefined, void> {
  for (const item of items)
    if ('key' in item) yield item;
    else yield* eventsOfMark(rows, item, bounds);
}
