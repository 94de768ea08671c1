/**
 * A range ends without an error at a key that has changed to one beyond its end. lmdb-js also ends it at a key of length 0, which a zeroed
 * sector leaves. The sound rows behind such a key would be missing in an answer or a backup, so the range is also entered from its other side.
 */
import type { RangeOptions, RootDatabase } from 'lmdb';
import { LMDB_KEY_BYTES_MAX } from './misplaced.ts';

type Keys = Pick<RootDatabase<Uint8Array, Uint8Array>, 'getKeys'>;

/** Whether the range has rows behind `last`, the last key that it gave, although it does not go on to them. False for a range with a limit or without an end. */
export function endsEarly(db: Keys, range: RangeOptions, last: Uint8Array | undefined): boolean {
  const { end, inclusiveEnd = false, reverse = false, limit } = range;
  if (limit !== undefined || !(end instanceof Uint8Array) || end.length > LMDB_KEY_BYTES_MAX) return false;
  const start = last ?? (range.start as Uint8Array);
  const isRead = last !== undefined;
  const backwards = { start: end, exclusiveStart: !inclusiveEnd, end: start, inclusiveEnd: !isRead, reverse: !reverse };
  // The rows may be newer than the range, so it gets another try.
  return hasKey(db, { ...range, ...backwards }) && !hasKey(db, { ...range, start, exclusiveStart: isRead });
}

function hasKey(db: Keys, range: RangeOptions): boolean {
  for (const _ of db.getKeys({ ...range, limit: 1 })) return true;
  return false;
}
