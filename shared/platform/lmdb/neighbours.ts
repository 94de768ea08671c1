/**
 * LMDB trusts the order of its keys. A key that has changed on disk sends a search the wrong way, or ends a range without an error; lmdb-js
 * also takes a key of length 0, which a zeroed sector leaves, for the end of the file. Sound rows would then be missing in an answer or a
 * backup. A search that one such key has misled stops right beside it, so the two nearest keys on that side show the damage.
 */
import type { RangeOptions, RootDatabase, Transaction } from 'lmdb';
import { compareBytes } from '../../base/batch.ts';
import { LMDB_KEY_BYTES_MAX } from './misplaced.ts';

type Keys = Pick<RootDatabase<Uint8Array, Uint8Array>, 'getKeys'>;

/** Includes `start`. It includes `end` only if it descends. */
export interface KeyRange {
  readonly start: Uint8Array;
  readonly end?: Uint8Array;
  readonly reverse?: boolean;
  /** Default: the one that all reads share. */
  readonly transaction?: Transaction;
}

/** Whether a search for `start` stops at the right place, so that a row which it does not find is not there. */
export function isInOrderAround(db: Keys, start: Uint8Array, transaction?: Transaction): boolean {
  return [true, false].every((reverse) => nearestAfter(db, start, reverse, transaction) !== OUT_OF_ORDER);
}

/** Whether a range that began at `first` has skipped no row. */
export function beginsAt(db: Keys, { start, reverse = false, transaction }: KeyRange, first: Uint8Array): boolean {
  const order = orderOf(first, start, reverse);
  return order === 0 || (order > 0 && nearestAfter(db, start, !reverse, transaction) !== OUT_OF_ORDER);
}

/** Whether a range that stopped at `last` has no more rows. Undefined: it has found none. */
export function endsAt(db: Keys, range: KeyRange, last: Uint8Array | undefined): boolean {
  const { start, end, reverse = false, transaction } = range;
  if (last === undefined) return isInOrderAround(db, start, transaction);
  const next = nearestAfter(db, last, reverse, transaction);
  if (next === undefined) return true;
  if (next === OUT_OF_ORDER || end === undefined) return false;
  return reverse ? compareBytes(next, end) < 0 : compareBytes(next, end) >= 0;
}

const OUT_OF_ORDER = Symbol('out of order');

/** The key that follows `key` in this direction, if the one after it is in order, too. Undefined at the end of the file. */
function nearestAfter(
  db: Keys,
  key: Uint8Array,
  reverse: boolean,
  transaction: Transaction | undefined,
): Uint8Array | undefined | typeof OUT_OF_ORDER {
  // Only damage makes such a key, and LMDB cannot look for it.
  if (key.length > LMDB_KEY_BYTES_MAX) return OUT_OF_ORDER;
  const keysFrom = (start: Uint8Array | undefined, backwards: boolean, limit: number): Uint8Array[] => [
    // Without `end`, lmdb-js would put in a bound of its own.
    ...db.getKeys({
      start,
      end: undefined,
      exclusiveStart: true,
      reverse: backwards,
      limit,
      transaction,
    } as unknown as RangeOptions),
  ];
  const nearest = keysFrom(key, reverse, 2);
  if (nearest.some((next, at) => orderOf(next, nearest[at - 1] ?? key, reverse) <= 0)) return OUT_OF_ORDER;
  if (nearest.length === 2) return nearest[0];
  // There are fewer only at the end of the file, or in an empty one.
  const [outermost] = keysFrom(undefined, !reverse, 1);
  const isEnd =
    outermost === undefined
      ? keysFrom(undefined, reverse, 1).length === 0
      : orderOf(outermost, nearest[0] ?? key, reverse) <= 0;
  return isEnd ? nearest[0] : OUT_OF_ORDER;
}

/** Positive if `key` follows `other` in this direction. */
function orderOf(key: Uint8Array, other: Uint8Array, reverse: boolean): number {
  return reverse ? compareBytes(other, key) : compareBytes(key, other);
}
