/**
 * The check of a store's keys at a start. A write beside a misplaced key goes astray, so a learner that has one must not count as a holder.
 * A large store takes too long to check, and each restart would run until it meets that key again: therefore a mark remembers the finding.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const MARK = 'misplaced-key';
/** Without a mark, a start checks for this long. The learner checks the rest while it runs. */
const CHECK_MS_MAX = 1_000;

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
