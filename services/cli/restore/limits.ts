/**
 * Drops the commands of the retention log during a restore.
 *
 * A restore lowers each retention limit that lies above the end of its log, so the retention log's commands no longer
 * produce its rows. A learner that replayed them would get the old limits back and drop new values. A log can be
 * trimmed only at a digest checkpoint, so it is first filled with no-ops up to the next one.
 */
import { Batch } from '#shared/base/batch.ts';
import { SynodError } from '#shared/base/errors.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { RETENTION_LOG } from '#shared/machine/machines.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { CHECKPOINT_SPACING } from '#shared/replica/digest.ts';
import { restoreBallot } from './revisions.ts';

/** Returns the end slot that each log will have after `dropLimitCommands`. */
export function endsAfterDropping(ends: ReadonlyMap<string, number>): ReadonlyMap<string, number> {
  const end = ends.get(RETENTION_LOG);
  return end === undefined ? ends : new Map(ends).set(RETENTION_LOG, nextDigest(end));
}

/**
 * Pads the retention log to its next checkpoint and trims it there. `store` must have been opened with the retention
 * state machine. `ends` has the current end slot of each log.
 */
export function dropLimitCommands(store: Replica, ends: ReadonlyMap<string, number>): void {
  const [log, first] = [RETENTION_LOG, ends.get(RETENTION_LOG)];
  if (first === undefined) return;
  const below = nextDigest(first);
  const batch = Batch.of(Array.from({ length: below - first }, () => encodeEntry({ kind: 'no-op' })));
  for (const _pause of store.apply({ log, first, ballot: restoreBallot(), batch }));
  store.retain(log, { below });
  if (store.progress(log)?.first !== below)
    throw new SynodError('INTERNAL', `log "${log}" does not begin at slot ${below}, as it should`, 'none');
}

function nextDigest(slot: number): number {
  return slot - (slot % CHECKPOINT_SPACING.slots) + CHECKPOINT_SPACING.slots;
}
