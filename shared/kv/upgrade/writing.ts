/**
 * Writes the changes of one revision to an old store. They become visible when `end` is called. There is no rollback,
 * so the caller must finish all validation before the first change.
 */
import type { WritableRows } from '#shared/machine/state-machine.ts';
import type { Bounds } from '../bounds.ts';
import { NOWHERE } from '../events.ts';
import type { KeyState, Place } from '../events.ts';
import { PAGE } from '../steps.ts';
import type { Steps } from '../steps.ts';
import type { Head, Unsettled } from './head.ts';
import { ATOMIC_VERSION, markOver } from './marks.ts';
import type { Extent } from './marks.ts';
import { eachKey, newestOf, stateOf, readValues } from './reading.ts';
import type { Found, Newest, Readable } from './reading.ts';
import { PRESENT, rowKeys, writeEvent, writeKey, writeMark } from './rows.ts';

const NOTHING = new Uint8Array(0);

export class Writing {
  readonly rows: WritableRows;
  readonly head: Head;
  /** The version of the command that is being applied. */
  readonly version: number;
  #changes = 0;

  constructor(rows: WritableRows, head: Head, version: number) {
    this.rows = rows;
    this.head = head;
    this.version = version;
  }

  /** The store's revision, including the changes written so far. */
  get revision(): number {
    return this.head.revision + (this.#changes > 0 ? 1 : 0);
  }

  /** The state for reads that must see the changes written so far. */
  get now(): Readable {
    const { compacted, swept, deletedAt, marks } = this.head;
    return { revision: this.revision, compacted, swept, deletedAt, marks };
  }

  put(key: Uint8Array, value: Uint8Array, lease: bigint): void {
    const newest = this.#newest(key);
    const before = newest?.version === 0 ? undefined : newest;
    const { revision, sub } = this.#next();
    const state: KeyState = {
      revision,
      sub,
      create: before?.create ?? revision,
      version: (before?.version ?? 0) + 1,
      lease,
      size: value.length,
    };
    this.#writeEvent(key, state, value, newest);
    this.rows.set(rowKeys.key(key), writeKey(state));
    if (newest?.version === 0)
      this.rows.delete(newest.isInDeletedRow === true ? rowKeys.deleted(key) : rowKeys.gone(key));
    if (before?.lease === lease) return;
    this.#detach(key, before);
    if (lease !== 0n) this.rows.set(rowKeys.attached(lease, key), PRESENT);
  }

  /** Deletes the keys of a range. If the client has asked for their values, those are read first, which counts as work. */
  *deleteRange(bounds: Bounds, readsValues: boolean): Steps<void> {
    const found: Found[] = [];
    yield* eachKey(this.rows, this.head, bounds, this.revision, (each) => found.push(each));
    if (readsValues) yield* readValues(this.rows, found);
    yield* this.#deleteAll(found);
  }

  /** Deletes the given keys, skipping those that do not exist. */
  *delete(keys: readonly Uint8Array[]): Steps<void> {
    const found: Found[] = [];
    for (const key of keys) {
      const state = stateOf(this.rows, this.head, key);
      if (state !== undefined) found.push({ key, state });
      if (found.length % PAGE === PAGE - 1) yield;
    }
    yield* this.#deleteAll(found);
  }

  /**
   * Deletes any number of keys with a mark (`marks.ts`): all keys in `range`, or only those attached to `lease`.
   * `extent` must describe exactly these keys.
   */
  mark(extent: Extent, range: Bounds, lease = 0n): void {
    const { count } = extent;
    const bounds = extent.boundsIn(range);
    if (bounds === undefined) return;
    const mark = { ...this.#next(count), ...bounds, count, lease };
    this.rows.set(rowKeys.mark(mark), writeMark(mark));
    this.head.marks.push({ ...mark, settled: 0, next: mark.from });
    this.head.markedAt = mark.revision;
  }

  /** Writes the rows for a key that this mark has deleted. */
  settle(mark: Unsettled, found: Found): void {
    this.#delete(found, { revision: mark.revision, sub: mark.sub + mark.settled++ });
  }

  /** Increments the store's revision, unless nothing was changed. */
  end(): void {
    this.head.revision = this.revision;
    this.#changes = 0;
  }

  *#deleteAll(found: readonly Found[]): Steps<void> {
    for (const [at, each] of found.entries()) {
      this.#delete(each, this.#next());
      if (at % PAGE === PAGE - 1) yield;
    }
  }

  #delete({ key, state: before }: Found, place: Place): void {
    const { rows, head } = this;
    const state = { revision: place.revision, sub: place.sub, create: 0, version: 0, lease: 0n, size: 0 };
    this.#writeEvent(key, state, NOTHING, before);
    this.#detach(key, before);
    if (this.version >= ATOMIC_VERSION) {
      rows.delete(rowKeys.key(key));
      rows.set(rowKeys.deleted(key), writeKey(state));
      head.deletedAt = Math.max(head.deletedAt, place.revision);
    } else {
      rows.set(rowKeys.key(key), writeKey(state));
      rows.set(rowKeys.gone(key), PRESENT);
    }
  }

  #writeEvent(key: Uint8Array, state: KeyState, value: Uint8Array, before: Place = NOWHERE): void {
    this.rows.set(rowKeys.event(state), writeEvent(state, key, value, before));
    this.head.bytes += key.length + value.length;
  }

  /** Reserves places for `events` events, and returns the first one. */
  #next(events = 1): Place {
    const sub = this.#changes;
    this.#changes += events;
    return { revision: this.head.revision + 1, sub };
  }

  /** Returns the key's newest state. If an unsettled mark covers the key, its deletion rows are written first. */
  #newest(key: Uint8Array): Newest | undefined {
    const state = newestOf(this.rows, this.head, key);
    const mark = state === undefined ? undefined : markOver(this.head.marks, key, state);
    if (state === undefined || mark === undefined) return state;
    this.settle(mark, { key, state });
    return newestOf(this.rows, this.head, key);
  }

  #detach(key: Uint8Array, before: KeyState | undefined): void {
    if (before !== undefined && before.lease !== 0n) this.rows.delete(rowKeys.attached(before.lease, key));
  }
}
