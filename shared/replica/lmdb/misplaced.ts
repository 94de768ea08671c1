/**
 * Checks that LMDB's keys are in order. Writes near an out-of-order key can get lost, so a learner with such a key must
 * not count as holding any log. A large file takes too long to check at startup, and a restarted learner would run
 * until it met the key again. So a marker file records the finding, and forces a full check at the next start.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RangeOptions, RootDatabase } from 'lmdb';

const MARK = 'misplaced-key';
/** Time limit for the check at startup, unless the marker file exists. The learner checks the rest while it runs. */
const CHECK_MS_MAX = 200;

/** The check yields after this many keys, or after this many bytes of their values. */
const AT_ONCE = { keys: 1_000, bytes: 1024 * 1024 };

type Database = RootDatabase<Uint8Array, Uint8Array>;

/**
 * Returns whether all keys are in order and a lookup finds each. A corrupted key keeps its position in the tree, in a
 * leaf or in an inner page. Searches that pass it then miss intact rows of any log, and it cannot be deleted, so
 * copying a log again does not repair it. `withDatabase` supplies the file, which `shrink` may replace during any
 * yield.
 */
export function* checkKeyOrder(withDatabase: <T>(read: (db: Database) => T) => T): Generator<void, boolean> {
  for (let start: Uint8Array | undefined; ; yield) {
    const next: Uint8Array | boolean = withDatabase((db) => checkKeysFrom(db, start));
    if (typeof next === 'boolean') return next;
    start = next;
  }
}

/** Checks one page of keys. Returns the key at which to continue, true at the end, or false for a misplaced key. */
function checkKeysFrom(db: Database, start: Uint8Array | undefined): Uint8Array | boolean {
  // With `start` undefined, LMDB goes straight to the first row. A search for it could skip a corrupt key.
  const keysFrom = (options: RangeOptions): Uint8Array[] => [...db.getKeys({ start: start as never, ...options })];
  const some = keysFrom({ limit: AT_ONCE.keys });
  let bytes = 0;
  for (const [at, key] of some.entries()) {
    const order = Buffer.compare(some[at - 1] ?? start ?? new Uint8Array(0), key);
    const value = order < 0 || (order === 0 && at === 0) ? db.getBinaryFast(key) : undefined;
    if (value === undefined) return false;
    if (at > 0 && (bytes += value.length) >= AT_ONCE.bytes) return key;
  }
  if (some.length === AT_ONCE.keys) return some.at(-1) as Uint8Array;
  // Confirm that this is really the end: lmdb-js also stops at a key whose length was corrupted to 0.
  const [last] = keysFrom({ start: undefined as never, end: undefined as never, reverse: true, limit: 1 });
  return last === undefined || Buffer.compare(last, some.at(-1) ?? start ?? last) <= 0;
}

export function markMisplacedKey(directory: string): void {
  try {
    writeFileSync(join(directory, MARK), '', { mode: 0o600 });
  } catch {
    // The disk may be full. Ignore that, so that the caller reports the corruption instead.
  }
}

/**
 * Runs the check for at most `CHECK_MS_MAX`, or to its end if the directory has the marker file. Throws what `steps`
 * throws.
 */
export function checkKeysAtStart(directory: string, steps: Iterable<void>): void {
  const mark = join(directory, MARK);
  const until = existsSync(mark) ? Infinity : performance.now() + CHECK_MS_MAX;
  for (const _pause of steps) if (performance.now() >= until) return;
  // The whole file is intact, so remove any marker: the operator may have restored a good data.mdb.
  rmSync(mark, { force: true });
}
