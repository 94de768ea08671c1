/**
 * A restore lowers the limits of logs that end below them, so the commands in the log of limits no longer lead to its rows. A learner that
 * applied them again would drop new values. So they are dropped; that is possible only up to a digest, to which no-ops fill the log.
 */
import { Batch } from '../../../shared/base/batch.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { encodeEntry } from '../../../shared/machine/entry.ts';
import { RETENTION_LOG } from '../../../shared/machine/machines.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import { CHECKPOINT_SPACING } from '../../../shared/replica/digest.ts';
import { restoreBallot } from './revisions.ts';

/** Where the logs end after `dropLimitCommands`. */
export function endsAfterDropping(ends: ReadonlyMap<string, number>): ReadonlyMap<string, number> {
  const end = ends.get(RETENTION_LOG);
  return end === undefined ? ends : new Map(ends).set(RETENTION_LOG, nextDigest(end));
}

/** `store` must know the state machine of limits. `ends`: where its logs end now. */
export function dropLimitCommands(store: Replica, ends: ReadonlyMap<string, number>): void {
  const [log, first] = [RETENTION_LOG, ends.get(RETENTION_LOG)];
  if (first === undefined) return;
  const below = nextDigest(first);
  const batch = Batch.of(Array.from({ length: below - first }, () => encodeEntry({ kind: 'no-op' })));
  for (const _pause of store.apply({ log, first, ballot: restoreBallot(), batch }));
  store.keep(log, { below });
  if (store.progress(log)?.first !== below)
    throw new SynodError('INTERNAL', `log "${log}" does not begin at slot ${below}, as it should`, 'none');
}

function nextDigest(slot: number): number {
  return slot - (slot % CHECKPOINT_SPACING.slots) + CHECKPOINT_SPACING.slots;
}
