/** Reads a whole log from the disk, to find corruption before a client needs the data (R16). */
import { after } from '#shared/base/bytes.ts';
import { Contents, LogSnapshot } from './contents.ts';
import { asDamage, Damage, ReplicaDamage } from './damage.ts';
import { keys } from './keys.ts';
import { DAMAGED } from './rows.ts';
import type { LogContext, StoredLog } from './stored-log.ts';

/** The check yields after this many bytes. */
export const CHECKED_AT_ONCE = 256 * 1024;

/**
 * Checks one log, and stops it if it is damaged. If the log can drop the damaged old entries instead, the check
 * restarts above them.
 */
export function* checkLog(log: StoredLog, context: LogContext): Generator<void, void> {
  for (let first = -1; first < log.progress.first && log.stopped?.isDamaged !== true;) {
    first = log.progress.first;
    let start: Uint8Array | undefined;
    let damage: Error | undefined;
    do {
      try {
        start = yield* checkSnapshot(log, context, start);
      } catch (error) {
        damage = error instanceof ReplicaDamage ? error : asDamage(log.progress.name, error);
        // Continue after a damaged batch: old entries may be dropped only if all the rows after them are intact.
        const below = damage instanceof Damage ? damage.below : Infinity;
        start = below === Infinity ? undefined : keys.batch(log.progress.number, below);
      }
    } while (start !== undefined);
    if (damage === undefined) return;
    log.onReadError(damage);
  }
}

/**
 * Checks the rows in one snapshot. If the open snapshot is about to fill the disk, returns the key at which to resume
 * with a new one. A resumed check (`start`) verifies only checksums, because missing rows can be detected only within a
 * single snapshot.
 */
function* checkSnapshot(
  log: StoredLog,
  { rows, checkpoints }: LogContext,
  start?: Uint8Array,
): Generator<void, Uint8Array | undefined> {
  const { name, number } = log.progress;
  if (rows.get(keys.progress(number)) === DAMAGED) throw new Damage(name, 'has a damaged row: its progress', 0);
  const withState = !log.isFreshlyLoaded;
  const snapshot = new LogSnapshot(rows, log.progress, checkpoints.slots);
  try {
    const contents = start ? undefined : new Contents(snapshot.progress, checkpoints.slots);
    let bytes = 0;
    for (const row of snapshot.rows(withState, start)) {
      contents?.add(row);
      if ((bytes += row.key.length + row.value.length) < CHECKED_AT_ONCE) continue;
      bytes = 0;
      yield;
      if (snapshot.disk.isTooCostly()) return after(row.key);
    }
    contents?.finish(withState);
    return undefined;
  } finally {
    log.isFreshlyLoaded = false;
    snapshot.disk.close();
  }
}
