/** Opens a learner's replica in its folder. */
import { createHash } from 'node:crypto';
import { SynodError } from '../../base/errors.ts';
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
  Pick<LmdbDiskOptions, 'folder' | 'onFull' | 'onReplaced'>;

/**
 * Opens or makes a replica. The caller holds the folder's lock. Errors as `Replica.open`; DATA_LOSS where LMDB cannot read its file,
 * and RESOURCE_EXHAUSTED where the disk is full.
 */
export async function openReplica(options: LmdbReplicaOptions): Promise<Replica> {
  const { folder } = options;
  if (hasEarlyHead(folder)) await new LmdbDisk({ folder, rollsBack: true }).close();
  const disk = new LmdbDisk(options);
  try {
    await addChecksums(disk);
    requireOwnNumbers(disk, folder);
    checkKeysAtStart(folder, disk.checkKeys());
    const replica = await Replica.open(disk, { ...options, newHash: () => createHash('sha256') });
    if (!hasEarlyHead(folder)) forgetSyncedHead(folder);
    return replica;
  } catch (error) {
    await disk.close();
    throw error;
  }
}

/** A log whose key changed to the number of another would remove the rows of that one, and LMDB misses keys that are out of order. */
function requireOwnNumbers(disk: LmdbDisk, folder: string): void {
  let last = 0;
  for (const { key } of disk.range(...keys.ofKind(KINDS.progress))) {
    if (logInKey(key) <= last) throw new ReplicaDamage(folder, 'the numbers of its logs are repeated or out of order');
    last = logInKey(key);
  }
}

/** How a log is named among those to leave out. `#7` stands for log number 7, so a name of that form gets one more `#`. */
export function asLeftOut(log: string): string {
  return /^#+\d+$/.test(log) ? `#${log}` : log;
}

/**
 * Opens the replica of a learner that does not run, to be read: only LMDB's lock file changes. The caller has called `requireReplicaIn`, and holds the folder's lock.
 * `without`: logs that may be damaged, see `asLeftOut`; `#7` for log number 7, if its name cannot be read; `#0` for those that only a scan of the file finds.
 * A damaged identity is no obstacle: the replica then has `LOST_IDENTITY`.
 * NOT_FOUND for a replica that was never begun; otherwise errors as `openReplica`.
 */
export async function readReplica(folder: string, without: readonly string[] = []): Promise<Replica> {
  const skipsScan = without.includes(UNSCANNED);
  const disk = keepingOwner(folder, () => new OfflineDisk(folder, !skipsScan));
  try {
    if (!skipsScan) requireScannable(folder);
    const identity = readIdentity(new RowView(disk, []));
    if (identity === undefined)
      throw new SynodError('NOT_FOUND', `${folder} holds a learner's replica that was never begun`);
    const unnamed: string[] = [];
    const onUnnamed = (number: number): void => {
      unnamed.push(`#${number}`);
    };
    const replica = await Replica.open(disk, { identity, onUnnamed, newHash: () => createHash('sha256') });
    // A learner takes such a log from the others. Whoever reads this folder instead must not take it for all there is.
    const flags = unnamed.filter((log) => !without.includes(log)).map((log) => `--without '${log}'`);
    if (flags.length > 0)
      throw new SynodError(
        'DATA_LOSS',
        `the learner's replica in ${folder} has a log whose name cannot be read. It is missing, unless the learner has learned it again. Restore from another learner, or leave it out: ${flags.join(' ')}`,
      );
    return replica;
  } catch (error) {
    await disk.close();
    throw error;
  }
}
