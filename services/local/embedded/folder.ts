/** The data directory of an embedded cluster: its record, and a directory for each acceptor and learner. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { SynodError } from '../../../shared/base/errors.ts';
import { USUAL } from '../../../shared/client/local-ports.ts';
import { RECORD_FILE } from '../../../shared/ops/directory/record.ts';
import { newId } from '../../../shared/process/clock.ts';
import { holdsData } from '../../../shared/process/files.ts';
import { MAJORITY } from '../layout.ts';
import { establishRecord, readLocalRecord } from '../record.ts';
import type { LocalRecord } from '../record.ts';
import type { ClusterOptions } from './types.ts';

/** The cluster in this folder, whose lock the caller holds. Without a folder, a new one that is kept nowhere. */
export function recordOf(folder: string | undefined, options: ClusterOptions): LocalRecord {
  const { acceptors = USUAL.acceptor, learners = USUAL.learner } = options;
  // Ports are used again. With an id of its own, a cluster refuses calls that name the one that had them before.
  const fresh = { cluster: `embedded-${newId().slice(0, 12)}`, quorum: MAJORITY, local: { acceptors, learners } };
  if (folder === undefined) return fresh;
  const record: LocalRecord = readLocalRecord(folder) ?? fresh;
  const { local } = record;
  for (const name of ['acceptors', 'learners'] as const)
    if ((options[name] ?? local[name]) !== local[name])
      throw new SynodError(
        'FAILED_PRECONDITION',
        `the cluster in ${folder} has ${local[name]} ${name}, and the option ${name} is ${String(options[name])}: leave the option out, or choose another folder (data)`,
      );
  if (record.isFinished === true) requireData(folder, local);
  establishRecord(folder, record);
  return record;
}

/**
 * A quorum of acceptors replaces the others, and one learner has what acceptors have dropped. With less, values are
 * lost.
 */
function requireData(folder: string, { acceptors, learners }: LocalRecord['local']): void {
  const lostOf = (role: string, count: number, isThere: (folder: string) => boolean): string[] =>
    Array.from({ length: count }, (_, at) => `${role}-${at + 1}`).filter((name) => !isThere(join(folder, name)));
  const [lostAcceptors, lostLearners] = [
    lostOf('acceptor', acceptors, holdsData),
    lostOf('learner', learners, hasStore),
  ];
  if (lostAcceptors.length * 2 < acceptors && lostLearners.length < learners) return;
  const restore =
    lostLearners.length < learners
      ? 'If they are gone, a learner\'s folder can make a new cluster: see "After losing a majority" in docs/run/backup.md. '
      : '';
  // A restore keeps the id of the learner that it was made from.
  const unused = readdirSync(folder).find((name) => Number(/^learner-(\d+)$/.exec(name)?.[1]) > learners);
  const further =
    unused === undefined
      ? ''
      : `The folder ${unused} is not in use, because "learners" in ${RECORD_FILE} is ${learners}. `;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `the cluster in ${folder} has lost the data of ${[...lostAcceptors, ...lostLearners].join(', ')}: it needs the folders of more than half of its acceptors and of one learner. Put them back. ${further}${restore}Deleting the whole folder begins an empty cluster, and loses what the members still hold`,
  );
}

/** The small files beside a learner's replica hold no values. */
function hasStore(folder: string): boolean {
  return (statSync(join(folder, 'data.mdb'), { throwIfNoEntry: false })?.size ?? 0) > 0;
}
