/**
 * The check of a store's keys at a start. A write beside a misplaced key goes astray, so a learner that has one must not count as a holder.
 * A large store takes too long to check, and each restart would run until it meets that key again: therefore a mark remembers the finding.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RangeOptions, RootDatabase } from 'lmdb';

const MARK = 'misplaced-key';
/** Without a mark, a start checks for this long. The learner checks the rest while it runs. */
const CHECK_MS_MAX = 200;

/** The check pauses after this many keys, or after this many bytes of their values. */
const AT_ONCE = { keys: 1_000, bytes: 1024 * 1024 };

type Database = RootDatabase<Uint8Array, Uint8Array>;

/**
 * Whether all keys are in order, and a lookup finds each. A changed key keeps its place in the tree, and so does a changed copy of a
 * key in an inner page. Searches that pass it then miss sound rows of any log, and no removal reaches it, so no copy of a log repairs
 * that. `withDatabase` lends the file, which may be another one after each pause.
 */
export function* checkKeyOrder(withDatabase: <T>(read: (db: Database) => T) => T): Generator<void, boolean> {
  for (let start: Uint8Array | undefined; ; yield) {
    const next: Uint8Array | boolean = withDatabase((db) => checkKeysFrom(db, start));
    if (typeof next === 'boolean') return next;
    start = next;
  }
}

/** Returns the key from which to go on, true at the end, and false for a misplaced key. */
function checkKeysFrom(db: Database, start: Uint8Array | undefined): Uint8Array | boolean {
  // Without a start, LMDB goes to the first row without a search, which could jump over a damaged key.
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
  // lmdb-js takes a key whose length has changed to 0 for the end.
  const [last] = keysFrom({ start: undefined as never, end: undefined as never, reverse: true, limit: 1 });
  return last === undefined || Buffer.compare(last, some.at(-1) ?? start ?? last) <= 0;
}

export function markMisplacedKey(folder: string): void {
  try {
    writeFileSync(join(folder, MARK), '', { mode: 0o600 });
  } catch {
    // The disk may be full. The damage is what must be reported.
  }
}

/** Runs the steps of the check: all of them if the folder is marked. Throws what they throw. */
export function checkKeysAtStart(folder: string, steps: Iterable<void>): void {
  const mark = join(folder, MARK);
  const until = existsSync(mark) ? Infinity : performance.now() + CHECK_MS_MAX;
  for (const _pause of steps) if (performance.now() >= until) return;
  // A sound data.mdb may have been put back.
  rmSync(mark, { force: true });
}
