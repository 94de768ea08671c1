/** Remembers that a store has a key out of order. Otherwise each restart would serve a large store until its check reaches that key again. */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const FILE = 'misplaced-key';
/** Without that file, a start checks keys for this long. The learner checks the rest while it runs. */
const CHECK_MS_MAX = 1_000;

export function markMisplacedKey(folder: string): void {
  try {
    writeFileSync(join(folder, FILE), '', { flag: 'wx', mode: 0o600 });
  } catch {
    // It is there already, or the disk is full. The damage is what must be reported.
  }
}

/** Runs the steps of `checkKeys` at a start: all of them if the last check failed, else as many as there is time for. */
export function checkKeysAtStart(folder: string, steps: Iterable<void>, msMax = CHECK_MS_MAX): void {
  const file = join(folder, FILE);
  const until = existsSync(file) ? Infinity : performance.now() + msMax;
  for (const _pause of steps) if (performance.now() >= until) return;
  try {
    // A sound copy of data.mdb was put back.
    rmSync(file, { force: true });
  } catch {
    // The next start checks all keys, too.
  }
}
