/**
 * A range ends without an error at a key that has changed to one beyond its end. lmdb-js also ends it at a key of length 0, which a zeroed
 * sector leaves. The sound rows behind such a key would be missing in an answer or a backup, so the range is also entered from its other side.
 */
import type { RangeOptions, RootDatabase } from 'lmdb';
import { LMDB_KEY_BYTES_MAX } from './misplaced.ts';

type Keys = Pick<RootDatabase<Uint8Array, Uint8Array>, 'getKeys'>;

/** Whether the range stopped at `last` although more rows lie within its bounds. False for a range with a limit or without an end. */
export function endsEarly(db: Keys, range: RangeOptions, last: Uint8Array | undefined): boolean {
  const { start, end, inclusiveEnd = false, reverse = false, limit } = range;
  const reached = last ?? start;
  if (limit !== undefined || !isBound(end) || !isBound(reached)) return false;
  const back = { start: end, exclusiveStart: !inclusiveEnd, end: reached, inclusiveEnd: last === undefined };
  return firstKey(db, { ...range, ...back, reverse: !reverse }) !== undefined;
}

/** Whether a scan from `start` to the end of the file stopped at `last` before that end. */
export function hasKeyBehind(db: Keys, start: Uint8Array, last: Uint8Array | undefined): boolean {
  const final = firstKey(db, { reverse: true, end: Uint8Array.of(0), inclusiveEnd: true });
  if (last === undefined) return final !== undefined && Buffer.compare(final, start) >= 0;
  return final === undefined || Buffer.compare(final, last) !== 0;
}

function isBound(key: unknown): key is Uint8Array {
  return key instanceof Uint8Array && key.length <= LMDB_KEY_BYTES_MAX;
}

function firstKey(db: Keys, range: RangeOptions): Uint8Array | undefined {
  for (const key of db.getKeys({ ...range, limit: 1 })) return key;
  return undefined;
}
