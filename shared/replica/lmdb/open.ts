/**
 * The learner's store on disk, in LMDB.
 */
import { createHash } from 'node:crypto';
import { SynodError } from '../../base/errors.ts';
import { addChecksums } from '../upgrade/checksums.ts';
import { forgetSyncedHead, hasEarlyHead } from './files.ts';
import { keepingOwner } from './lock-file.ts';
import { checkKeysAtStart } from './misplaced.ts';
import { LmdbRows } from './rows.ts';
import type { LmdbRowsOptions } from './rows.ts';
import { requireScannable, ScannedRows, UNSCANNED } from './scanned.ts';
import { Replica } from '../replica.ts';
import type { StoreOptions } from '../replica.ts';
import { readIdentity } from '../head.ts';
import { StoreDamage } from '../damage.ts';
import { keys, logInKey } from '../rows.ts';

export interface LmdbStoreOptions extends Omit<StoreOptions, 'newHash'>, Pick<LmdbRowsOptions, 'onReplaced'> {
  /** The folder; made when it is missing. One process at a time: the caller holds the folder's lock. */
  readonly folder: string;
  /** Told that the disk is full and nothing is saved, and with undefined that it goes on. Default: what is applied fails. */
  readonly onFull?: (why: string | undefined) => void;
}

/** Opens or makes a store. Errors as `Replica.open`; DATA_LOSS where LMDB cannot read its file, RESOURCE_EXHAUSTED where the disk is full. */
export async function openReplica(options: LmdbStoreOptions): Promise<Replica> {
  const { folder } = options;
  if (hasEarlyHead(folder)) await new LmdbRows({ folder, rollsBack: true }).close();
  const rows = await openInPresentFormat(options);
  try {
    requireOwnNumbers(rows, folder);
    checkKeysAtStart(folder, rows.checkKeys());
    const store = await Replica.open(rows, { ...options, newHash: () => createHash('sha256') });
    if (!hasEarlyHead(folder)) forgetSyncedHead(folder);
    return store;
  } catch (error) {
    await rows.close();
    throw error;
  }
}

async function openInPresentFormat(options: LmdbStoreOptions): Promise<LmdbRows> {
  const raw = new LmdbRows({ ...options, isRaw: true });
  try {
    await addChecksums(raw);
  } finally {
    await raw.close();
  }
  return new LmdbRows(options);
}

/** A log whose key changed to the number of another would remove the rows of that one, and LMDB misses keys that are out of order. */
function requireOwnNumbers(rows: LmdbRows, folder: string): void {
  let last = 0;
  for (const { key } of rows.range(...keys.states())) {
    if (logInKey(key) <= last) throw new StoreDamage(folder, 'the numbers of its logs are repeated or out of order');
    last = logInKey(key);
  }
}

/** How a log is named among those to leave out. `#7` stands for log number 7, so a name of that form gets one more `#`. */
export function asLeftOut(log: string): string {
  return /^#+\d+$/.test(log) ? `#${log}` : log;
}

/**
 * Opens the store of a learner that does not run, to be read: only LMDB's lock file changes. The caller has called `requireStoreIn`, and holds the folder's lock.
 * `without`: logs that may be damaged, see `asLeftOut`; `#7` for log number 7, if its name cannot be read; `#0` for those that only a scan of the file finds.
 * A damaged identity is no obstacle: the store then has `LOST_IDENTITY`.
 * NOT_FOUND for a store that was never begun; otherwise errors as `openReplica`.
 */
export async function readLearnerStore(folder: string, without: readonly string[] = []): Promise<Replica> {
  const skipsScan = without.includes(UNSCANNED);
  const rows = keepingOwner(folder, () =>
    skipsScan ? new LmdbRows({ folder, isReadOnly: true }) : new ScannedRows(folder),
  );
  try {
    if (!skipsScan) requireScannable(folder);
    const identity = readIdentity(rows);
    if (identity === undefined)
      throw new SynodError('NOT_FOUND', `${folder} holds a learner's store that was never begun`);
    const unnamed: string[] = [];
    const onUnnamed = (number: number): void => {
      unnamed.push(`#${number}`);
    };
    const store = await Replica.open(rows, { identity, onUnnamed, newHash: () => createHash('sha256') });
    // A learner takes such a log from the others; whoever reads the folder instead of them must not take it for all there is.
    const damaged = [...store.stopped()].find(({ log }) => !without.includes(asLeftOut(log)));
    if (damaged !== undefined) throw new SynodError('DATA_LOSS', damaged.reason);
    const flags = unnamed.filter((log) => !without.includes(log)).map((log) => `--without '${log}'`);
    if (flags.length > 0)
      throw new SynodError(
        'DATA_LOSS',
        `the learner's store in ${folder} has a log whose name cannot be read. It is missing, unless the learner has learned it again. Restore from another learner, or leave it out: ${flags.join(' ')}`,
      );
    return store;
  } catch (error) {
    await rows.close();
    throw error;
  }
}
