/** Reads a whole log from the disk, to find damage before somebody needs the data (R16). */
import { Contents, LogSnapshot } from './contents.ts';
import { Damage } from './damage.ts';
import { keys } from './keys.ts';
import { DAMAGED } from './rows.ts';
import type { LogContext, StoredLog } from './stored-log.ts';

/** The check pauses after this many bytes. */
export const CHECKED_AT_ONCE = 256 * 1024;

/** Damage stops the log. If it has only cost old entries, the check begins again above them. */
export function* checkLog(log: StoredLog, context: LogContext): Generator<void, void> {
  for (let first = -1; first < log.progress.first && log.stopped?.isDamaged !== true;) {
    first = log.progress.first;
    try {
      return yield* checkSnapshot(log, context);
    } catch (error) {
      log.onReadError(error);
    }
  }
}

function* checkSnapshot(log: StoredLog, { rows, checkpoints }: LogContext): Generator<void, void> {
  const { name, number } = log.progress;
  if (rows.get(keys.progress(number)) === DAMAGED) throw new Damage(name, 'has a damaged row: its progress', 0);
  const withState = !log.isFreshlyLoaded;
  // Only a snapshot shows that a row is missing.
  const snapshot = new LogSnapshot(rows, log.progress, checkpoints.slots);
  try {
    const contents = new Contents(snapshot.progress, checkpoints.slots);
    let bytes = 0;
    for (const row of snapshot.rows(withState)) {
      contents.add(row);
      if ((bytes += row.key.length + row.value.length) < CHECKED_AT_ONCE) continue;
      bytes = 0;
      yield;
      if (snapshot.disk.isTooCostly()) return;
    }
    contents.finish(withState);
  } finally {
    log.isFreshlyLoaded = false;
    snapshot.disk.close();
  }
}
