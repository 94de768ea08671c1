/**
 * The folder of an embedded cluster: one file that says which cluster it is, and a folder for each acceptor and
 * learner.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import { decodeFile } from '../../../shared/base/text.ts';
import { newId } from '../../../shared/process/clock.ts';
import { commonSettings } from '../../../shared/host/settings.ts';
import { holdsData, replaceFile } from '../../../shared/process/files.ts';
import { USUAL } from '../../../shared/client/local-ports.ts';
import { initRecord } from '../../../shared/ops/init.ts';
import type { ClusterRecord } from '../launcher.ts';
import type { ClusterOptions } from './types.ts';

const FILE = 'embedded.json';
const WRITE_ANEW = `write it anew: {"cluster": "ID", "acceptors": N, "learners": M, "hasRun": true}, with the ID in an acceptor's identity.json`;
const COUNTED = ['acceptors', 'learners'] as const;

const identity = z.object({
  cluster: commonSettings.cluster,
  acceptors: z.int().positive(),
  learners: z.int().positive(),
  /** The first disks, once init has bound the id to them. */
  disks: initRecord.shape.disks,
  /** The cluster was ready once, so it may have acknowledged values. */
  hasRun: z.boolean().optional(),
});

/** What the disks of a cluster depend on. */
type Identity = z.output<typeof identity>;

/** The cluster in this folder, whose lock the caller holds. Without a folder, a new one that is kept nowhere. */
export function recordOf(
  folder: string | undefined,
  options: ClusterOptions,
): ClusterRecord & Pick<Identity, 'acceptors' | 'learners'> {
  let kept = folder === undefined ? newIdentity(options) : identityIn(folder, options);
  const save = (more: Partial<Identity>): void => {
    kept = { ...kept, ...more };
    if (folder !== undefined) writeIdentity(folder, kept);
  };
  return {
    ...kept,
    secret: newId(),
    hasRun: kept.hasRun === true,
    readInit: () => kept,
    saveInit: ({ disks }) => save({ ...(disks && { disks }) }),
    noteRun: () => save({ hasRun: true }),
  };
}

/** Ports are used again. With an id of its own, a cluster refuses calls that name the one that had them before. */
function newIdentity({ acceptors = USUAL.acceptor, learners = USUAL.learner }: ClusterOptions): Identity {
  return { cluster: `embedded-${newId().slice(0, 12)}`, acceptors, learners };
}

/** The cluster in this folder, or a new one that is written there. The caller holds the folder's lock. */
function identityIn(folder: string, options: ClusterOptions): Identity {
  const file = join(folder, FILE);
  if (!existsSync(file)) {
    const foreign = readdirSync(folder).find(
      (name) => /^(acceptor|learner)-\d+$/.test(name) && holdsData(join(folder, name)),
    );
    if (foreign !== undefined)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `the folder ${folder} has ${foreign} but no ${FILE}. If it is that of an embedded cluster, put the file back, or ${WRITE_ANEW}. If not, choose another folder (data)`,
      );
    const made = newIdentity(options);
    writeIdentity(folder, made);
    return made;
  }
  const found = read(file);
  for (const name of COUNTED)
    if ((options[name] ?? found[name]) !== found[name])
      throw new SynodError(
        'FAILED_PRECONDITION',
        `the cluster in ${folder} has ${found[name]} ${name}, and the option ${name} is ${String(options[name])}: leave the option out, or choose another folder (data)`,
      );
  if (found.hasRun === true) requireData(folder, found);
  return found;
}

/**
 * A quorum of acceptors replaces the others, and one learner has what acceptors have dropped. With less, values are
 * lost.
 */
function requireData(folder: string, { acceptors, learners }: Identity): void {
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
    unused === undefined ? '' : `The folder ${unused} is not in use, because "learners" in ${FILE} is ${learners}. `;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `the cluster in ${folder} has lost the data of ${[...lostAcceptors, ...lostLearners].join(', ')}: it needs the folders of more than half of its acceptors and of one learner. Put them back. ${further}${restore}Deleting the whole folder begins an empty cluster, and loses what the members still hold`,
  );
}

/** The small files beside a learner's replica hold no values. */
function hasStore(folder: string): boolean {
  return (statSync(join(folder, 'data.mdb'), { throwIfNoEntry: false })?.size ?? 0) > 0;
}

function writeIdentity(folder: string, what: Identity): void {
  replaceFile(join(folder, FILE), `${JSON.stringify(what)}\n`);
}

function read(file: string): Identity {
  try {
    return identity.parse(JSON.parse(decodeFile(readFileSync(file))));
  } catch (error) {
    const why =
      error instanceof z.ZodError
        ? error.issues.map(({ path, message }) => [...path, message].join(': ')).join('; ')
        : messageOf(error);
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${file} cannot be read: ${why}. If it is damaged, ${WRITE_ANEW}`,
      'none',
      error,
    );
  }
}
