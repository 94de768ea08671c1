/** Reads a store's keys as of one place in its history, while later commands continue to be applied. */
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

/**
 * Yields keys in order, one page at a time. The consumer may let other work run after each page. A page may be empty.
 */
export type Pages<Summary = void> = Generator<readonly Found[], Summary, undefined>;

/** The number of keys that are counted between two yields. It is large because counting reads only the index. */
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

  /**
   * Returns a reader at the requested revision; 0 means the current one. Throws a Refusal if the revision is compacted
   * or in the future.
   */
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
   * Counts the keys that follow one page of a paginated list, using the count cached for the previous page if possible.
   * The page starts at the key `first` and has `length` keys; `next` is the first key after it.
   */
  *countRest(below: string, { first, length, next }: { first: string; length: number; next: string }): Pages<number> {
    const { counts } = this.store;
    const known = counts.get(this.place, { from: first, below });
    const rest = known === undefined ? yield* this.count({ from: next, below }) : known - length;
    counts.set(this.place, { from: next, below }, rest);
    return rest;
  }

  /** Returns the event, including the value, for a state that this reader returned. */
  eventOf(state: KeyState): Event {
    this.#requireReadable();
    return this.#generation.events.require(state);
  }

  /**
   * Returns the value for a state that this reader returned. The value is not copied, and is valid only until the next
   * read.
   */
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
    // The predecessor of a key's creation may be missing: there was none, or it was a deletion that has been swept. Any
    // other event must have one.
    const previous = event.version === 1 ? events.find(event.before) : events.require(event.before);
    if (previous === undefined || !isBefore(previous, this.place)) return previous;
    // Copy only the metadata. The result may be kept for long, and the event would keep its whole row in memory.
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
    // Do not yield after a short first page, because most ranges have only that one.
    if (!isFirst || step.value === NO_KEYS || step.value.length >= PAGE) yield;
  }
}
