/** Remembers where a store has a key out of order. Otherwise each restart would serve a large store until its check reaches that key again. */
import { lstatSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const FILE = 'misplaced-key';
export const LMDB_KEY_BYTES_MAX = 1_978;
/** A start checks keys for this long. The learner checks the rest while it runs. */
const CHECK_MS_MAX = 1_000;

/** `from`: the key at which the step of the check began that has failed. */
export function markMisplacedKey(folder: string, from: Uint8Array): void {
  try {
    writeFileSync(join(folder, FILE), from, { flag: 'wx', mode: 0o600 });
  } catch {
    // It is there already, or the disk is full. The damage is what must be reported.
  }
}

/** Checks as many keys as a start has time for. It begins where the last check failed, if one did. */
export function checkKeysAtStart(
  folder: string,
  checkKeys: (from?: Uint8Array) => Iterable<void>,
  msMax = CHECK_MS_MAX,
): void {
  const file = join(folder, FILE);
  const until = performance.now() + msMax;
  for (const _pause of checkKeys(markIn(file))) if (performance.now() >= until) break;
  try {
    // A sound copy of data.mdb was put back.
    rmSync(file, { force: true });
  } catch {
    // The next start begins there again.
  }
}

/** It is only a hint, so one that cannot be read counts as none. */
function markIn(file: string): Uint8Array | undefined {
  try {
    const found = lstatSync(file);
    return found.isFile() && found.size > 0 && found.size <= LMDB_KEY_BYTES_MAX ? readFileSync(file) : undefined;
  } catch {
    return undefined;
  }
}
