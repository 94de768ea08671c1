/** Up to 0.3.0, `npm start` and restores wrote `cluster.json` and `never-ready`, and an embedded cluster wrote `embedded.json`. */
import { join } from 'node:path';
import { removeFile } from '../../../process/files.ts';
import { textIn } from '../../cert/read.ts';
import { formatMembers, parseMembers } from '../members.ts';
import { parseRecord } from '../record.ts';
import type { ClusterRecord } from '../record.ts';

const RECORDS = ['cluster.json', 'embedded.json'];
/** This file was there until the cluster was first ready. It was empty until the first disks were known. */
const NEVER_READY = 'never-ready';

/** The files that such a release may have left in a directory. */
export const OLD_FILES = [...RECORDS, NEVER_READY].flatMap((name) => [name, `${name}.tmp`]);

/** Reads those files as a record, and changes nothing. Throws as `parseRecord`. */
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

/** The init of 0.3.0 let further acceptors into `cluster.env`. The record's disks tell which of them are the founders. */
export function repairAcceptors(list: string | undefined, record: ClusterRecord | undefined): string | undefined {
  const disks = record?.disks;
  if (list === undefined || disks === undefined) return list;
  const all = parseMembers('acceptor', list, 'SYNOD_ACCEPTORS of cluster.env');
  const first = all.filter(({ id }) => id in disks);
  return first.length === all.length ? list : formatMembers('acceptor', first);
}

/** Call this only once the new record is durable. */
export function removeOldRecords(dir: string): void {
  for (const name of OLD_FILES) removeFile(join(dir, name));
}
