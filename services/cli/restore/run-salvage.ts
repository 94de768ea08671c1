/**
 * `synodctl snapshot salvage DIR FILE` saves the intact part of a store that is damaged at every learner, from the data
 * directory of a stopped learner.
 */
import { existsSync, rmSync } from 'node:fs';
import { resolve, sep } from 'node:path';
import { STORE_SUM } from '#shared/machine/row-sum.ts';
import { CHECKPOINT_SPACING } from '#shared/replica/digest.ts';
import { LOST_IDENTITY, readIdentity } from '#shared/replica/identity.ts';
import { OfflineDisk } from '#shared/replica/lmdb/offline.ts';
import { LogNumbers } from '#shared/replica/log-numbers.ts';
import { Rows } from '#shared/replica/rows.ts';
import type { Salvaged } from './salvaged.ts';
import { OldSalvage } from './upgrade/salvage.ts';
import { SynodError } from '#shared/base/errors.ts';
import { keepingOwner } from '#shared/replica/lmdb/lock-file.ts';
import { requireScannable } from '#shared/replica/lmdb/scannable.ts';
import type { ReplicaIdentity } from '#shared/replica/types.ts';
import { storeLog, storeNumber } from '#shared/kv/log.ts';
import { bytesText, countText, showLine } from '#shared/ops/text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { EXIT } from '../exit.ts';
import type { Io } from '../io.ts';
import { superviseChild } from './supervise-child.ts';
import { Salvage } from './salvage.ts';
import { disputedIn, lockLearnerDirectory } from './source.ts';
import { saveRecords } from '../store/snapshot-file.ts';
import type { Output } from '../output.ts';

const REMEDY = 'Nothing can be salvaged from it: try the directory of another learner';

interface Report extends Pick<Salvaged, 'revision' | 'saved' | 'skipped' | 'damagedRows' | 'isWhole' | 'auth'> {
  /** The learner that owns the directory; null if its identity is lost. */
  readonly from: ReplicaIdentity | null;
  readonly file: string;
  readonly bytes: number;
  readonly log: string;
  /** The learner has applied all slots below this one. */
  readonly next: number;
  readonly isDisputed: boolean;
  /**
   * The number of logs whose name cannot be read, because their progress record is damaged. The store may be one of
   * them; the log that has its name is then only the beginning that the learner has learned again.
   */
  readonly unnamedLogs: number;
}

export async function salvageStore(
  directory: string,
  file: string,
  number: number,
  { io, print }: Output,
): Promise<number> {
  // Never overwrite a file: it may be the last good snapshot, with data that the salvaged one lacks.
  if (existsSync(file)) throw new UsageError(`${file} exists: give the name of a new file`);
  if (resolve(file).startsWith(`${resolve(directory)}${sep}`))
    throw new UsageError(`${file} is in the learner's directory, which is not to change`);
  const undo = (parts: readonly string[]): string | undefined => {
    for (const part of parts) rmSync(part, { force: true });
    return existsSync(file) ? `the writing of ${file}` : undefined;
  };
  if (io.runInChild !== undefined)
    return superviseChild(io.runInChild(), io, { directories: [directory], remedy: REMEDY, undo });
  const lock = await lockLearnerDirectory(directory);
  const report = await salvage(directory, storeLog(number), file, io).finally(() => lock.release());
  print(report, () => linesOf(report).map(showLine));
  const { isWhole, isDisputed, unnamedLogs, skipped } = report;
  return isWhole && !isDisputed && unnamedLogs === 0 && skipped.length === 0 ? EXIT.ok : EXIT.refused;
}

async function salvage(directory: string, log: string, file: string, io: Io): Promise<Report> {
  const isDisputed = disputedIn(directory).some(([each]) => each === log);
  const disk = keepingOwner(directory, () => new OfflineDisk(directory, true));
  try {
    requireScannable(directory, REMEDY);
    if (!disk.hasChecksums)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `Synod 0.1.0 made ${directory} without checksums, so its damaged rows cannot be told from sound ones: try the directory of another learner`,
      );
    const [rows, unnamed] = [new Rows(disk), [] as number[]];
    const all = new LogNumbers(rows).readLogs(CHECKPOINT_SPACING.slots, (number) => unnamed.push(number));
    const logs = new Map(all.map((progress) => [progress.name, progress]));
    const entry = logs.get(log);
    if (entry === undefined) {
      const others = [...logs.keys()].flatMap((each) => (each === log ? [] : (storeNumber(each) ?? [])));
      const isDamaged = unnamed.length > 0;
      throw new SynodError(
        'NOT_FOUND',
        `${directory} holds no log "${log}"${isDamaged ? ', or its progress is damaged: try the directory of another learner' : ''}. The numbers of its other stores: ${others.join(', ') || 'none'}. Only the learners of its group hold a store`,
      );
    }
    const found = entry.sum.version === STORE_SUM ? new Salvage(disk, entry) : new OldSalvage(disk, entry);
    const bytes = await saveRecords(found.records(), file, io);
    const { revision, saved, skipped, damagedRows, isWhole, auth } = found;
    const doubts = { isDisputed, unnamedLogs: unnamed.length };
    const identity = readIdentity(rows) ?? LOST_IDENTITY;
    const from = identity === LOST_IDENTITY ? null : identity;
    return {
      from,
      file,
      bytes,
      log,
      next: entry.next,
      revision,
      saved,
      damagedRows,
      isWhole,
      auth,
      ...doubts,
      skipped,
    };
  } finally {
    await disk.close();
  }
}

function linesOf(report: Report): string[] {
  const { from, file, bytes, log, next, revision, saved, skipped, auth } = report;
  const counts = `${countText(saved.keys, 'key')}, ${countText(saved.leases, 'lease')}, ${countText(saved.users, 'user')} and ${countText(saved.roles, 'role')}`;
  const lines = [
    ...(from === null ? [] : [`The directory is that of learner ${from.learner} of cluster ${from.cluster}.`]),
    `${file} holds ${counts} of log "${log}": ${bytesText(bytes)}`,
    `They are as of revision ${revision}, from the slots below ${next}. What this learner had not saved is missing: later values, deletions and changes of rights. Another learner may be further.`,
    ...skipped.map(({ kind, name, why }) => `SKIPPED: ${kind} ${name}: ${why}`),
    wholenessOf(report),
  ];
  if (report.isDisputed)
    lines.push(
      "DISPUTED: this learner's state of the store differed from that of others, and no majority has upheld it.",
    );
  if (report.unnamedLogs > 0)
    lines.push(
      'This learner has a log whose name cannot be read. If that was this store, these keys were learned again, and may be far behind.',
    );
  if (auth === null) lines.push('Whether users had to log in is not known, so a restore switches login on.');
  return lines;
}

function wholenessOf({ isWhole, damagedRows }: Report): string {
  if (isWhole) return 'The fingerprint of the store fits: no row of its state is missing.';
  if (damagedRows === 0)
    return 'NOT WHOLE: the fingerprint of the store does not fit, so rows are missing or outdated. Keys, users and roles that are not named here may be missing, outdated or deleted: check them.';
  return `NOT WHOLE: ${countText(damagedRows, 'damaged row')}, history included. So the fingerprint cannot show whether the disk has also lost whole writes. If it has, keys, users and roles that are not named here may be missing, outdated or deleted.`;
}
