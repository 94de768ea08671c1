/**
 * The data directory of an embedded cluster. It contains the cluster record, and a subdirectory for each acceptor and
 * learner.
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { SynodError } from '#shared/base/errors.ts';
import { USUAL } from '#shared/client/local-ports.ts';
import { RECORD_FILE } from '#shared/ops/directory/record.ts';
import { newId } from '#shared/process/clock.ts';
import { holdsData } from '#shared/process/files.ts';
import { MAJORITY } from '../layout.ts';
import { establishRecord, readLocalRecord } from '../record.ts';
import type { LocalRecord } from '../record.ts';
import type { ClusterOptions } from './types.ts';

/**
 * Returns the record of the cluster in a data directory, and writes a new one if there is none. The caller must hold
 * the directory's lock. For a cluster in memory, returns a new record without storing it.
 */
export function provideRecord(directory: string | undefined, options: ClusterOptions): LocalRecord {
  const { acceptors = USUAL.acceptor, learners = USUAL.learner } = options;
  // Give each cluster a random id. Ports are reused, and the id lets a cluster refuse calls meant for an earlier one on
  // the same ports.
  const fresh = { cluster: `embedded-${newId().slice(0, 12)}`, quorum: MAJORITY, local: { acceptors, learners } };
  if (directory === undefined) return fresh;
  const record: LocalRecord = readLocalRecord(directory) ?? fresh;
  const { local } = record;
  for (const name of ['acceptors', 'learners'] as const)
    if ((options[name] ?? local[name]) !== local[name])
      throw new SynodError(
        'FAILED_PRECONDITION',
        `the cluster in ${directory} has ${local[name]} ${name}, and the option ${name} is ${String(options[name])}: leave the option out, or choose another directory (data)`,
      );
  if (record.isFinished === true) requireData(directory, local);
  establishRecord(directory, record);
  return record;
}

/**
 * Throws FAILED_PRECONDITION unless a majority of the acceptors and at least one learner still have their data. The
 * majority is needed to replace the other acceptors, and the learner has the values that acceptors have trimmed.
 */
function requireData(directory: string, { acceptors, learners }: LocalRecord['local']): void {
  const lostOf = (role: string, count: number, isThere: (directory: string) => boolean): string[] =>
    Array.from({ length: count }, (_, at) => `${role}-${at + 1}`).filter((name) => !isThere(join(directory, name)));
  const [lostAcceptors, lostLearners] = [
    lostOf('acceptor', acceptors, holdsData),
    lostOf('learner', learners, hasStore),
  ];
  if (lostAcceptors.length * 2 < acceptors && lostLearners.length < learners) return;
  const restore =
    lostLearners.length < learners
      ? 'If they are gone, a learner\'s directory can make a new cluster: see "After losing a majority" in docs/run/backup.md. '
      : '';
  // Look for a learner's directory beyond the configured count. A restore creates one if it was made from a learner
  // with a high id.
  const unused = readdirSync(directory).find((name) => Number(/^learner-(\d+)$/.exec(name)?.[1]) > learners);
  const further =
    unused === undefined
      ? ''
      : `The directory ${unused} is not in use, because "learners" in ${RECORD_FILE} is ${learners}. `;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `the cluster in ${directory} has lost the data of ${[...lostAcceptors, ...lostLearners].join(', ')}: it needs the directories of more than half of its acceptors and of one learner. Put them back. ${further}${restore}Deleting the whole directory begins an empty cluster, and loses what the members still hold`,
  );
}

/** Whether a learner's directory has a non-empty LMDB file. Its other files contain no values, so they do not count. */
function hasStore(directory: string): boolean {
  return (statSync(join(directory, 'data.mdb'), { throwIfNoEntry: false })?.size ?? 0) > 0;
}
