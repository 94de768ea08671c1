/** Reads and writes the cluster record (init.json) in the data directory of `npm start` or of an embedded cluster. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { SynodError } from '#shared/base/errors.ts';
import { RECORD_FILE, formatRecord, readRecord } from '#shared/ops/directory/record.ts';
import type { ClusterRecord } from '#shared/ops/directory/record.ts';
import { readOldRecord, removeOldRecords } from '#shared/ops/directory/upgrade/old-records.ts';
import { holdsData, replaceFile, requireComplete } from '#shared/process/files.ts';
import { MAJORITY } from './layout.ts';

export type LocalRecord = ClusterRecord & Required<Pick<ClusterRecord, 'local' | 'quorum'>>;

export const MEMBER_DIRECTORY = /^(acceptor|learner)-\d+$/;
const REMEDY =
  `put back a good copy, or write it anew: {"cluster": "ID", "isFinished": true, "local": {"acceptors": N, "learners": M}}. ` +
  'ID is "cluster" in an acceptor\'s identity.json, and N and M are the numbers of the first start. If that start had --quorum Q, add "quorum": "Q"';

/**
 * Reads the record without modifying anything. Returns undefined if the directory has no cluster yet. Throws
 * FAILED_PRECONDITION if the record is damaged, is missing although members have data, or does not describe a local
 * cluster.
 */
export function readLocalRecord(dir: string): LocalRecord | undefined {
  const record = readRecord(dir, REMEDY) ?? readOldRecord(dir, REMEDY);
  if (record?.local !== undefined) return { quorum: MAJORITY, ...record, local: record.local };
  if (record !== undefined)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `The cluster in ${dir} is not a local one: start its members one by one (docs/run/deploy.md), or choose another directory.`,
    );
  // Ignore empty member directories: they can be the mount points of new volumes.
  const members = (existsSync(dir) ? readdirSync(dir) : []).filter(
    (name) => MEMBER_DIRECTORY.test(name) && holdsData(join(dir, name)),
  );
  for (const name of members) requireComplete(join(dir, name));
  if (members.length === 0) return undefined;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `The directory ${dir} has data of members (${members.slice(0, 3).join(', ')}), but no ${RECORD_FILE}. If it is that of a local cluster, ${REMEDY}.`,
  );
}

/** Replaces the record. The caller must hold the directory's lock. */
export function writeLocalRecord(dir: string, record: ClusterRecord): void {
  replaceFile(join(dir, RECORD_FILE), formatRecord(record));
}

/** Writes the record if there is no init.json yet, and removes any record files in the format of an earlier release. */
export function establishRecord(dir: string, record: ClusterRecord): void {
  if (!existsSync(join(dir, RECORD_FILE))) writeLocalRecord(dir, record);
  removeOldRecords(dir);
}
