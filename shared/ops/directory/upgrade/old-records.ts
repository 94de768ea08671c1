/**
 * Reads the cluster records of release 0.3.0 and earlier: `cluster.json` and `never-ready` from `npm start` and
 * restores, and `embedded.json` from embedded clusters.
 */
import { join } from 'node:path';
import { removeFile } from '#shared/process/files.ts';
import { textIn } from '../../cert/read.ts';
import { formatMembers, parseMembers } from '../members.ts';
import { parseRecord } from '../record.ts';
import type { ClusterRecord } from '../record.ts';

const RECORDS = ['cluster.json', 'embedded.json'];
/**
 * A marker file that existed until the cluster first became ready. It was empty at first, and then held the ids of the
 * acceptors' disks.
 */
const NEVER_READY = 'never-ready';

/** All files of the old record format that may be in a directory, including temporary ones. */
export const OLD_FILES = [...RECORDS, NEVER_READY].flatMap((name) => [name, `${name}.tmp`]);

/**
 * Reads a record in the old format, without modifying any file. Returns undefined if there is none, and throws
 * FAILED_PRECONDITION if it is invalid.
 */
export function readOldRecord(dir: string, remedy: string): ClusterRecord | undefined {
  for (const name of RECORDS) {
    const text = textIn(join(dir, name));
    if (text === undefined) continue;
    const begun = textIn(join(dir, NEVER_READY));
    const early = begun ? parseRecord(begun, join(dir, NEVER_READY), 'delete the whole directory') : undefined;
    return parseRecord(text, join(dir, name), remedy, (json) => {
      const old = Object(json) as Readonly<Record<string, unknown>>;
      const { cluster, acceptors, learners, quorum = 'majority', disks = early?.disks } = old;
      const hasRun = name === 'cluster.json' ? begun === undefined : old['hasRun'] === true;
      const local = { acceptors, learners };
      return { cluster, ...(disks !== undefined && { disks }), ...(hasRun && { isFinished: true }), quorum, local };
    });
  }
  return undefined;
}

/**
 * Reduces a list of acceptors to the founders, which are those with a disk in the record. Release 0.3.0 of init allowed
 * acceptors that were added later in `cluster.env`.
 */
export function repairAcceptors(list: string | undefined, record: ClusterRecord | undefined): string | undefined {
  const disks = record?.disks;
  if (list === undefined || disks === undefined) return list;
  const all = parseMembers('acceptor', list, 'SYNOD_ACCEPTORS of cluster.env');
  const first = all.filter(({ id }) => id in disks);
  return first.length === all.length ? list : formatMembers('acceptor', first);
}

/** Deletes the files of the old format. Call this only after the new record is durable. */
export function removeOldRecords(dir: string): void {
  for (const name of OLD_FILES) removeFile(join(dir, name));
}
