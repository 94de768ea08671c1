/** Reads the keys of a store as they were at one place in its history, while later commands go on. */
import { keyAfter } from './bounds.ts';
import type { KeyRange } from './bounds.ts';
import { Refusal } from './errors.ts';
import { isBefore } from './events.ts';
import type { Event, KeyState, Place } from './events.ts';
import type { Generation } from './generation.ts';
import type { StoreState } from './state.ts';
import { PAGE, Pace } from './steps.ts';
import type { Steps } from './steps.ts';

export interface Found {
  readonly key: string;
  readonly state: KeyState;
}

/** Keys in order, a page at a time. The consumer pauses after each page; a page may be empty. */
export type Pages<Summary = void> = Generator<readonly Found[], Summary, undefined>;

/** Counting looks only at the index, so it takes this many keys between two pauses. */
const COUNTED_AT_ONCE = 20_000;
const NO_KEYS: readonly Found[] = [];

export class Reader {
  /** The reader sees all events before this place. */
  readonly place: Place;
  readonly store: StoreState;
  readonly #generation: Generation;
  readonly #pace = new Pace();

  constructor(store: StoreState, place: Place, generation = store.live) {
    this.store = store;
    this.#generation = generation;
    this.place = place;
  }

  /** A reader for the revision that a request names, where 0 is the present one. Throws a Refusal if it cannot be read. */
  static at(store: StoreState, wanted = 0n): Reader {
    const { revision, compacted } = store.head;
    if (wanted > revision) throw new Refusal('mvcc: required revision is a future revision');
    const at = wanted <= 0n ? revision : Number(wanted);
    if (at < compacted) throw new Refusal('mvcc: required revision has been compacted');
    return new Reader(store, { revision: at + 1, sub: 0 });
  }

  /** A reader of the same generation at another place. */
  movedTo(place: Place): Reader {
    return new Reader(this.store, place, this.#generation);
  }

  /** The keys of a range that exist at this place. The first page has at most `firstPage` of them. */
  *pages(range: KeyRange, firstPage = PAGE): Pages {
    const { index } = this.#generation;
    let most = Math.min(PAGE, firstPage);
    for (let from: string | undefined = range.from; from !== undefined; most = PAGE) {
      this.#requireReadable();
      const newest: Found[] = [];
      from = index.scan({ from, below: range.below }, most, (key, entry) => {
        if (!index.isDeleted(entry) || !index.isBefore(entry, this.place))
          newest.push({ key, state: index.stateOf(entry) });
      });
      yield newest.every(({ state }) => isBefore(state, this.place)) ? newest : yield* this.#asTheyWere(newest);
    }
  }

  *count(range: KeyRange): Pages<number> {
    const { index } = this.#generation;
    let count = 0;
    for (let from: string | undefined = range.from; from !== undefined;) {
      this.#requireReadable();
      const changed: Found[] = [];
      from = index.scan({ from, below: range.below }, COUNTED_AT_ONCE, (key, entry) => {
        if (!index.isBefore(entry, this.place)) changed.push({ key, state: index.stateOf(entry) });
        else if (!index.isDeleted(entry)) count++;
      });
      count += (yield* this.#asTheyWere(changed)).length;
      if (from !== undefined) yield NO_KEYS;
    }
    return count;
  }

  /**
   * Counts the keys of a paginated list that follow one of its pages. The page began with the key `first` and has `length` keys, and
   * `next` is the first key after it.
   */
  *countRest(below: string, { first, length, next }: { first: string; length: number; next: string }): Pages<number> {
    const { counts } = this.store;
    const known = counts.get(this.place, { from: first, below });
    const rest = known === undefined ? yield* this.count({ from: next, below }) : known - length;
    counts.set(this.place, { from: next, below }, rest);
    return rest;
  }

  /** The event that made a state which this reader has found. It has the value. */
  eventOf(state: KeyState): Event {
    this.#requireReadable();
    return this.#generation.events.require(state);
  }

  /** Returns the value of a state which this reader has found. The value is not copied, and is valid only until the next read. */
  lendValue(state: KeyState): Uint8Array {
    this.#requireReadable();
    return this.#generation.events.lendValue(state);
  }

  /** Follows each key back through its events to this reader's place, and leaves out the keys that did not exist there. */
  *#asTheyWere(newest: readonly Found[]): Pages<Found[]> {
    const found: Found[] = [];
    for (const { key, state: last } of newest) {
      let state: KeyState | undefined = last;
      while (state !== undefined && !isBefore(state, this.place)) state = yield* this.#previous(state);
      if (state !== undefined && state.version > 0) found.push({ key, state });
    }
    return found;
  }

  *#previous(state: KeyState | Event): Pages<KeyState | undefined> {
    const event = 'before' in state ? state : this.eventOf(state);
    if (this.#pace.isPauseAfter(event.size)) yield NO_KEYS;
    this.#requireReadable();
    const { events } = this.#generation;
    // An event that created its key follows nothing, or a deletion that a sweep may have removed. Any other must follow an event.
    const previous = event.version === 1 ? events.find(event.before) : events.require(event.before);
    if (previous === undefined || !isBefore(previous, this.place)) return previous;
    // The result may be kept for long, so it must not hold on to the row.
    const { revision, sub, create, version, lease, size } = previous;
    return { revision, sub, create, version, lease, size };
  }

  #requireReadable(): void {
    this.store.requireReadable(this.#generation, this.place);
  }
}

export function oneKey(key: string): KeyRange {
  return { from: key, below: keyAfter(key) };
}

/** Calls `visit` for each key of the pages, and pauses between pages. `visit` may throw to end the walk. */
export function* eachKey<Summary>(pages: Pages<Summary>, visit: (found: Found) => void): Steps<Summary> {
  for (let isFirst = true; ; isFirst = false) {
    const step = pages.next();
    if (step.done === true) return step.value;
    for (const found of step.value) visit(found);
    // Most ranges have one page, and need no pause.
    if (!isFirst || step.value === NO_KEYS || step.value.length >= PAGE) yield;
  }
}
