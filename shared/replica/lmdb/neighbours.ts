/**
 * LMDB trusts the order of its keys. A key that has changed on disk sends a search the wrong way, or ends a range without an error; lmdb-js
 * also takes a key of length 0, which a zeroed sector leaves, for the end of the file. Sound rows would then be missing in an answer or a
 * backup. A search that one such key has misled stops right beside it, so the two nearest keys on that side show the damage.
 */
import type { RangeOptions, RootDatabase, Transaction } from 'lmdb';
import { compareBytes } from '../../base/batch.ts';

export const LMDB_KEY_BYTES_MAX = 1_978;

type Keys = Pick<RootDatabase<Uint8Array, Uint8Array>, 'getKeys'>;

/** Includes `start`. It includes `end` only if it descends. */
export interface KeyRange {
  readonly start: Uint8Array;
  readonly end?: Uint8Array;
  readonly reverse?: boolean;
  /** Default: the one that all reads share. */
  readonly transaction?: Transaction;
  /** Told of the nearest key wherever a check looks beyond a row or a gap. */
  readonly onEdge?: (key: Uint8Array) => void;
}

const OUT_OF_ORDER = Symbol('out of order');

/** Two keys with no row between them. Undefined: the end of the file on that side. */
export interface Gap {
  readonly before: Uint8Array | undefined;
  readonly behind: Uint8Array | undefined;
}

/** The gap in which a search for `start` has ended without finding it. Undefined if that search was misled. */
export function gapAt(db: Keys, range: KeyRange): Gap | undefined {
  const [before, behind] = [true, false].map((reverse) => nearest(db, { ...range, reverse }, 'absent'));
  return before === OUT_OF_ORDER || behind === OUT_OF_ORDER ? undefined : { before, behind };
}

export function isInGap(key: Uint8Array, { before, behind }: Gap): boolean {
  return (
    (before === undefined || compareBytes(before, key) < 0) && (behind === undefined || compareBytes(key, behind) < 0)
  );
}

/** Whether a range that began at `first` has skipped no row. */
export function beginsAt(db: Keys, range: KeyRange, first: Uint8Array): boolean {
  const { start, reverse = false } = range;
  const order = orderOf(first, start, reverse);
  return order === 0 || (order > 0 && nearest(db, { ...range, reverse: !reverse }, 'absent') !== OUT_OF_ORDER);
}

/** Whether a key that was found lies between its neighbours. For a key whose checksum is not read. */
export function isInPlace(db: Keys, range: KeyRange, key: Uint8Array): boolean {
  return [true, false].every((reverse) => nearest(db, { ...range, start: key, reverse }, 'present') !== OUT_OF_ORDER);
}

/** Whether a range that stopped at `last` has no more rows. Undefined: it has found none. */
export function endsAt(db: Keys, range: KeyRange, last: Uint8Array | undefined): boolean {
  if (last === undefined) return isBeyond(range, range.start) || gapAt(db, range) !== undefined;
  const next = nearest(db, { ...range, start: last }, 'present');
  return next === undefined || (next !== OUT_OF_ORDER && isBeyond(range, next));
}

/** Whether each key follows the one before it. */
export function areInOrder(keys: readonly Uint8Array[], reverse = false): boolean {
  return keys.slice(1).every((key, at) => orderOf(key, keys[at] ?? key, reverse) > 0);
}

function isBeyond({ end, reverse = false }: KeyRange, key: Uint8Array): boolean {
  return end !== undefined && (reverse ? compareBytes(key, end) < 0 : compareBytes(key, end) >= 0);
}

function nearest(db: Keys, range: KeyRange, startIs: 'present' | 'absent'): ReturnType<typeof following> {
  const key = following(db, range, startIs);
  if (key !== undefined && key !== OUT_OF_ORDER) range.onEdge?.(key);
  return key;
}

/**
 * The key that follows `start`, if the one after it is in order, too. Undefined at the end of the file. This search can be misled as
 * well, so it must meet `start` exactly if that is present.
 */
function following(
  db: Keys,
  range: KeyRange,
  startIs: 'present' | 'absent',
): Uint8Array | undefined | typeof OUT_OF_ORDER {
  const { start, reverse = false, transaction } = range;
  // Only damage makes such a key, and LMDB cannot look for it.
  if (start.length > LMDB_KEY_BYTES_MAX) return OUT_OF_ORDER;
  const found = keysOf(db, { start, reverse, limit: startIs === 'present' ? 3 : 2, transaction });
  if (startIs === 'present' && !isSame(found.shift(), start)) return OUT_OF_ORDER;
  if (!areInOrder([start, ...found], reverse)) return OUT_OF_ORDER;
  const [next] = found;
  if (found.length === 2) return next;
  // There are fewer only at the end of the file, or in an empty one.
  const outermost = outermostKey(db, range, reverse);
  if (outermost === undefined) return outermostKey(db, range, !reverse) === undefined ? undefined : OUT_OF_ORDER;
  if (next !== undefined || startIs === 'present') return isSame(outermost, next ?? start) ? next : OUT_OF_ORDER;
  // All keys lie on the other side, so the nearest one there is the outermost.
  const [other] = keysOf(db, { start, reverse: !reverse, limit: 1, transaction });
  return isSame(other, outermost) && orderOf(outermost, start, reverse) < 0 ? undefined : OUT_OF_ORDER;
}

/** The key at which the file ends in this direction. No search is needed to find it. */
function outermostKey(db: Keys, { transaction }: KeyRange, reverse: boolean): Uint8Array | undefined {
  return keysOf(db, { reverse: !reverse, limit: 1, transaction })[0];
}

function keysOf(db: Keys, options: { [Name in keyof RangeOptions]: RangeOptions[Name] | undefined }): Uint8Array[] {
  // Without `start` and `end`, lmdb-js would put in bounds of its own.
  return [...db.getKeys({ start: undefined, end: undefined, ...options } as unknown as RangeOptions)];
}

function isSame(key: Uint8Array | undefined, other: Uint8Array): boolean {
  return key !== undefined && compareBytes(key, other) === 0;
}

/** Positive if `key` follows `other` in this direction. */
function orderOf(key: Uint8Array, other: Uint8Array, reverse: boolean): number {
  return reverse ? compareBytes(other, key) : compareBytes(key, other);
}
