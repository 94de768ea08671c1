/** Reads the keys and values of an old store, at the current or an earlier revision. */
import { compareBytes } from '#shared/base/batch.ts';
import { after, partOf } from '#shared/base/bytes.ts';
import type { ReadableRows, Row } from '#shared/machine/state-machine.ts';
import { isWithin, overlap } from '../bounds.ts';
import type { Bounds } from '../bounds.ts';
import type { KeyState, Place } from '../events.ts';
import { PAGE } from '../steps.ts';
import type { Steps } from '../steps.ts';
import type { Head } from './head.ts';
import { placesOf } from './long-keys.ts';
import { markOver } from './marks.ts';
import { KIND, readEvent, readKey, rowKeys } from './rows.ts';
import type { Event } from './rows.ts';

/** A read yields after this many event lookups, or this many bytes of values. */
const PAUSE_EVENTS = 100;
export const PAUSE_BYTES = 1024 * 1024;
/**
 * The bytes charged for each key in a response, in addition to its key and value. It determines the effect of a
 * command, so it must not change.
 */
const KEY_BYTES = 64;

/** The fields of the head that a reader needs. The revisions from `compacted` to `revision` can be read. */
export type Readable = Readonly<Pick<Head, 'revision' | 'compacted' | 'swept' | 'deletedAt' | 'marks'>>;

export interface Found {
  readonly key: Uint8Array;
  readonly state: KeyState;
}

export interface Page<T> {
  readonly items: readonly T[];
  /** The key at which the next page begins. Undefined on the last page. */
  readonly next: Uint8Array | undefined;
}

export interface Newest extends KeyState {
  /** Set if the state comes from a `deleted` row instead of a `key` row. */
  readonly isInDeletedRow?: true;
}

/** The rows from which a response is built, with optional hooks that enforce limits. */
export interface AnswerRows extends ReadableRows {
  /** Counts one more key that was found. Throws a Refusal if there are too many. */
  readonly hold?: () => void;
  /** Throws a Refusal if the work budget does not allow reading a value of this size. */
  readonly expectValue?: (bytes: number) => void;
}

/** The key's present state, undefined if it is not there. */
export function stateOf(rows: ReadableRows, { marks }: Readable, key: Uint8Array): KeyState | undefined {
  const row = rows.get(rowKeys.key(key));
  const state = row === undefined ? undefined : readKey(row);
  return state === undefined || state.version === 0 || markOver(marks, key, state) !== undefined ? undefined : state;
}

/** Whether a key is deleted by an unsettled mark, although its rows still exist. */
export function isMarked(rows: ReadableRows, now: Readable, key: Uint8Array): boolean {
  return now.marks.some((mark) => isWithin(mark, key)) && stateOf(rows, now, key) === undefined;
}

/**
 * Returns the state after the key's newest stored event, even if that is a deletion. Unsettled marks are not taken into
 * account.
 */
export function newestOf(rows: ReadableRows, { deletedAt, swept }: Readable, key: Uint8Array): Newest | undefined {
  const row = rows.get(rowKeys.key(key));
  if (row !== undefined) return readKey(row);
  // Look for a `deleted` row only if one can exist. Commands up to version 8 must not read any additional row, because
  // their work count determines their results.
  const deleted = deletedAt < Math.max(1, swept) ? undefined : rows.get(rowKeys.deleted(key));
  return deleted === undefined ? undefined : { ...readKey(deleted), isInDeletedRow: true };
}

export function eventAt(rows: ReadableRows, place: Place): Event | undefined {
  const row = place.revision === 0 ? undefined : rows.get(rowKeys.event(place));
  return row === undefined ? undefined : readEvent(row);
}

/** Decides when to yield while following a key's history, whose events can have values of any size. */
class Pace {
  #bytes = 0;

  isPauseAfter({ key, value }: Event): boolean {
    this.#bytes += key.length + value.length + PAUSE_BYTES / PAUSE_EVENTS;
    if (this.#bytes < PAUSE_BYTES) return false;
    this.#bytes = 0;
    return true;
  }
}

/**
 * Returns the key's state at `revision`, by following its events backwards. If the chain ends at a swept event, the key
 * did not exist at any revision that is still readable.
 */
function* stateAt(rows: ReadableRows, newest: KeyState, revision: number, pace: Pace): Steps<KeyState | undefined> {
  let event = eventAt(rows, newest);
  while (event !== undefined) {
    if (pace.isPauseAfter(event)) yield;
    if (event.revision <= revision) break;
    event = eventAt(rows, event.before);
  }
  if (event === undefined) return undefined;
  const { sub, create, version, lease, size } = event;
  return { revision: event.revision, sub, create, version, lease, size };
}

/** Calls `visit` for each row of [first, below). */
export function* eachRow(
  rows: ReadableRows,
  [first, below]: readonly [Uint8Array, Uint8Array],
  visit: (row: Row) => void,
): Steps<void> {
  for (let next: Uint8Array | undefined = first; next !== undefined;) {
    let [left, bytes] = [PAGE, 0];
    let last: Uint8Array | undefined;
    for (const row of rows.range(next, below)) {
      visit(row);
      bytes += row.value.length;
      if (--left > 0 && bytes < PAUSE_BYTES) continue;
      last = row.key;
      break;
    }
    next = last === undefined ? undefined : after(last);
    if (next !== undefined || rows.isTimeToPause?.() === true) yield;
  }
}

/** Calls `visit` for each key of the range as it was at a revision, in order. */
export function* eachKey(
  rows: ReadableRows,
  now: Readable,
  { from, below }: Bounds,
  revision: number,
  visit: (found: Found) => void,
): Steps<void> {
  const pace = new Pace();
  for (let first: Uint8Array | undefined = from; first !== undefined;) {
    const { items, next }: Page<Found> = pageOfKeys(rows, { from: first, below }, revision < now.deletedAt);
    const covered = { from: first, below: next ?? below };
    const marks = now.marks.filter((mark) => mark.revision <= revision && overlap(mark, covered));
    for (const found of items) {
      const { key, state } = found;
      const then = state.revision > revision ? yield* stateAt(rows, state, revision, pace) : state;
      if (then === undefined || then.version === 0 || markOver(marks, key, state) !== undefined) continue;
      visit(then === state ? found : { key, state: then });
    }
    first = next;
    if (next !== undefined || rows.isTimeToPause?.() === true) yield;
  }
}

/**
 * Returns the first page of a range's keys, in order, with their newest stored states. With `withDeleted`, keys in
 * `deleted` rows are included.
 */
export function pageOfKeys(rows: ReadableRows, bounds: Bounds, withDeleted = false): Page<Found> {
  const present = pageOf(rows, 'key', bounds);
  if (!withDeleted) return present;
  const deleted = pageOf(rows, 'deleted', { from: bounds.from, below: present.next ?? bounds.below });
  const covered = { from: bounds.from, below: deleted.next };
  const items = [...present.items.filter(({ key }) => isWithin(covered, key)), ...deleted.items];
  return { items: items.sort((a, b) => compareBytes(a.key, b.key)), next: deleted.next ?? present.next };
}

function pageOf(rows: ReadableRows, kind: 'key' | 'deleted', { from, below }: Bounds): Page<Found> {
  const end = below === undefined ? rowKeys.all(KIND[kind])[1] : rowKeys[kind](below);
  const items: Found[] = [];
  let left = PAGE;
  // No other row may be read while this iterator is open.
  for (const row of rows.range(rowKeys[kind](from), end)) {
    const key = partOf(row.key, 1);
    items.push({ key, state: readKey(row.value) });
    if ((left -= placesOf(key)) <= 0) return { items, next: after(key) };
  }
  return { items, next: undefined };
}

export function sizeOfKey(key: Uint8Array, value: number): number {
  return key.length + value + KEY_BYTES;
}

export function readValue(rows: ReadableRows, state: KeyState): Uint8Array {
  const event = eventAt(rows, state);
  if (event === undefined) throw new Error(`the event of revision ${state.revision} is missing`);
  return event.value;
}

export function* readValues(rows: ReadableRows, found: readonly Found[]): Steps<Uint8Array[]> {
  const values: Uint8Array[] = [];
  let bytes = 0;
  for (const { state } of found) {
    values.push(readValue(rows, state));
    bytes += state.size;
    if (values.length % PAGE > 0 && bytes < PAUSE_BYTES) continue;
    bytes = 0;
    yield;
  }
  return values;
}
