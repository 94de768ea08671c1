/** Opens a learner's replica in its data directory. */
import { createHash } from 'node:crypto';
import { SynodError } from '#shared/base/errors.ts';
import { ReplicaDamage } from '../damage.ts';
import { readIdentity } from '../identity.ts';
import { keys, KINDS, logInKey } from '../keys.ts';
import { Replica } from '../replica.ts';
import type { ReplicaOptions } from '../replica.ts';
import { RowView } from '../rows.ts';
import { addChecksums } from '../upgrade/checksums.ts';
import { LmdbDisk } from './disk.ts';
import type { LmdbDiskOptions } from './disk.ts';
import { forgetSyncedHead, hasEarlyHead } from './files.ts';
import { keepingOwner } from './lock-file.ts';
import { checkKeysAtStart } from './misplaced.ts';
import { OfflineDisk } from './offline.ts';
import { requireScannable, UNSCANNED } from './scannable.ts';

export type LmdbReplicaOptions = Omit<ReplicaOptions, 'newHash'> &
  Pick<LmdbDiskOptions, 'directory' | 'onFull' | 'onReplaced'>;

/**
 * Opens or creates a replica. The caller must hold the directory's lock. Fails like `Replica.open`, with DATA_LOSS if
 * LMDB cannot read its file, and with RESOURCE_EXHAUSTED if the disk is full.
 */
export async function openReplica(options: LmdbReplicaOptions): Promise<Replica> {
  const { directory } = options;
  if (hasEarlyHead(directory)) await new LmdbDisk({ directory, rollsBack: true }).close();
  const disk = new LmdbDisk(options);
  try {
    await addChecksums(disk);
    requireOwnNumbers(disk, directory);
    checkKeysAtStart(directory, disk.checkKeys());
    const replica = await Replica.open(disk, { ...options, newHash: () => createHash('sha256') });
    if (!hasEarlyHead(directory)) forgetSyncedHead(directory);
    return replica;
  } catch (error) {
    await disk.close();
    throw error;
  }
}

/**
 * Throws unless the log numbers in the progress rows ascend strictly. If corruption gave a log the number of another,
 * discarding it would delete the other's rows. LMDB's lookups also miss keys that are out of order.
 */
function requireOwnNumbers(disk: LmdbDisk, directory: string): void {
  let last = 0;
  for (const { key } of disk.range(...keys.ofKind(KINDS.progress))) {
    if (logInKey(key) <= last)
      throw new ReplicaDamage(directory, 'the numbers of its logs are repeated or out of order');
    last = logInKey(key);
  }
}

/**
 * Escapes a log's name for the `without` list of `readReplica`. There `#7` means log number 7, so a name of that form
 * gets another `#`.
 */
export function asLeftOut(log: string): string {
  return /^#+\d+$/.test(log) ? `#${log}` : log;
}

/**
 * Opens the replica of a stopped learner for reading; only LMDB's lock file changes. The caller must have called
 * `requireReplicaIn`, and must hold the directory's lock.
 *
 * `without` lists the logs that may be damaged: by name (see `asLeftOut`), or as `#7` for log number 7 if its name is
 * unreadable. `#0` skips the scan of the whole file, and so any logs that only the scan would find.
 *
 * If the identity row is corrupt, the replica has `LOST_IDENTITY`. Fails with NOT_FOUND for a replica that was never
 * initialized, and otherwise like `openReplica`.
 */
export async function readReplica(directory: string, without: readonly string[] = []): Promise<Replica> {
  const skipsScan = without.includes(UNSCANNED);
  const disk = keepingOwner(directory, () => new OfflineDisk(directory, !skipsScan));
  try {
    if (!skipsScan) requireScannable(directory);
    const identity = readIdentity(new RowView(disk, []));
    if (identity === undefined)
      throw new SynodError('NOT_FOUND', `${directory} holds a learner's replica that was never begun`);
    const unnamed: string[] = [];
    const onUnnamed = (number: number): void => {
      unnamed.push(`#${number}`);
    };
    const replica = await Replica.open(disk, { identity, onUnnamed, newHash: () => createHash('sha256') });
    // A running learner would fetch a log with an unreadable name from its peers. A restore cannot, so it must fail
    // rather than silently lose the log.
    const flags = unnamed.filter((log) => !without.includes(log)).map((log) => `--without '${log}'`);
    if (flags.length > 0)
      throw new SynodError(
        'DATA_LOSS',
        `the learner's replica in ${directory} has a log whose name cannot be read. It is missing, unless the learner has learned it again. Restore from another learner, or leave it out: ${flags.join(' ')}`,
      );
    return replica;
  } catch (error) {
    await disk.close();
    throw error;
  }
}
