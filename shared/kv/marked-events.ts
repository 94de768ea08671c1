/**
 * The events of a large deletion (`marks.ts`), in the order of their keys. They are the same before, while and after
 * its mark is settled.
 */
import { compareBytes } from '../base/batch.ts';
import type { ReadableRows } from '../machine/state-machine.ts';
import { readHead } from './head.ts';
import { isBefore, markOver, placeAfter } from './marks.ts';
import { eventAt, Pace, pageOfKeys } from './reading.ts';
import type { Bounds, Event, Mark } from './rows.ts';

const DELETED = { create: 0, version: 0, lease: 0n, size: 0, value: new Uint8Array(0) };

/**
 * Yields the events within the bounds, and undefined where it is time for a pause. The rows may change at any `yield`,
 * as long as the mark's revision is not compacted.
 */
export function* eventsOfMark(rows: ReadableRows, mark: Mark, bounds: Bounds): Generator<Event | undefined, void> {
  const below = bounds.below !== undefined && compareBytes(bounds.below, mark.below) < 0 ? bounds.below : mark.below;
  const end = placeAfter(mark);
  const pace = new Pace();
  let from: Uint8Array | undefined = compareBytes(bounds.from, mark.from) > 0 ? bounds.from : mark.from;
  while (from !== undefined) {
    const { marks } = readHead(rows);
    const { items, next } = pageOfKeys(rows, { from, below }, true);
    for (const { key, state } of items) {
      if (isBefore(state, mark)) {
        const over = markOver(marks, key, state);
        if (over?.revision === mark.revision && over.sub === mark.sub)
          yield { ...DELETED, revision: mark.revision, sub: mark.sub, key, before: state };
        continue;
      }
      let event = eventAt(rows, state);
      while (event !== undefined && !isBefore(event, end)) {
        if (pace.isPauseAfter(event)) yield;
        event = isBefore(event.before, mark) ? undefined : eventAt(rows, event.before);
      }
      if (event !== undefined) yield event;
    }
    from = next;
    if (from !== undefined) yield;
  }
}
