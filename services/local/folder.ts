/**
 * The data directory of a local cluster: whose it is, and that only one supervisor uses it.
 *
 *   cluster.json     the cluster's id and what must not change with it
 *   secret           what its members show one another
 *   lock.….sock      held by the supervisor that runs; unlike a pid, it is seen from other containers
 *   supervisor.lock  the pid of that supervisor, the port base of its cluster and its pid namespace, for people
 *   never-ready      the record of init; there until the cluster is first ready
 *   logs/            what each role printed
 *   acceptor-1/ …    one folder for each role that keeps something
 */
import { randomBytes, randomInt } from 'node:crypto';
import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import * as z from 'zod';
import { SynodError, messageOf } from '../../shared/base/errors.ts';
import { START_WITH, USUAL } from '../../shared/client/local-ports.ts';
import { isNoMatter } from '../../shared/base/no-matter.ts';
import { decodeFile } from '../../shared/base/text.ts';
import { newId } from '../../shared/process/clock.ts';
import {
  holdsData,
  inodeOf,
  isThere,
  makeFolder,
  removeFile,
  requireComplete,
  syncFolder,
  replaceFile,
} from '../../shared/process/files.ts';
import { diskErrorText } from '../../shared/process/disk-error.ts';
import { HeldError, lockFolder, requireUnlocked } from '../../shared/process/folder-lock.ts';
import { isSecret } from '../../shared/rpc/membership-secret.ts';
import { quorumSystem } from '../../shared/paxos/quorum/setting.ts';
import { initRecord } from '../../shared/ops/init.ts';
import type { InitRecord } from '../../shared/ops/init.ts';
import { shellText } from '../../shared/ops/text.ts';
import type { ClusterRecord } from './launcher.ts';
import { DEFAULT_PORT_BASE, MAJORITY, idsUpTo, otherPortBase } from './layout.ts';
import type { Shape } from './layout.ts';

/** It marks the new cluster, not the old one, so that a lost file errs on the safe side. */
const NEVER_READY = 'never-ready';
/** Two starts at the same instant can both give up the lock, so each tries again after a random pause. */
const CLAIMS_MAX = 6;
const PAUSE_MS_MAX = 150;

const KEPT = z.object({
  format: z.literal(1),
  cluster: z.string(),
  acceptors: z.number(),
  quorum: z.string().optional(),
  /** Of the first start. A start may ask for another number. */
  learners: z.int().positive().optional(),
});
type Kept = z.output<typeof KEPT>;

export interface ClaimedFolder extends ClusterRecord {
  readonly logs: string;
  /** Releases the folder for other supervisors. */
  readonly release: () => Promise<void>;
}

/**
 * Locks the folder for this process, and creates it if it is missing or empty. Rejects with FAILED_PRECONDITION, and
 * writes nothing, if it contains something else or a cluster of another shape, or if another supervisor uses it.
 */
export async function claimFolder(folder: string, shape: Shape, portBase: number): Promise<ClaimedFolder> {
  for (let claims = 1; ; claims++) {
    try {
      return await claimOnce(folder, shape, portBase);
    } catch (error) {
      if (!(error instanceof HeldError) || claims === CLAIMS_MAX) throw error;
    }
    await sleep(randomInt(PAUSE_MS_MAX));
  }
}

async function claimOnce(folder: string, shape: Shape, portBase: number): Promise<ClaimedFolder> {
  const quorum = settingOf(shape);
  const known = readCluster(folder, shape, quorum);
  try {
    return await takeFolder(folder, { acceptors: shape.acceptors, quorum, learners: shape.learners }, known, portBase);
  } catch (error) {
    if (error instanceof SynodError) throw error;
    const why = diskErrorText(error, existsSync(folder) ? folder : dirname(resolve(folder)));
    throw new SynodError('FAILED_PRECONDITION', `The folder ${folder} (--data) cannot be used: ${why}`, 'none', error);
  }
}

async function takeFolder(
  folder: string,
  kept: Omit<Kept, 'format' | 'cluster'>,
  known: string | undefined,
  portBase: number,
): Promise<ClaimedFolder> {
  makeFolder(folder);
  // Checked first: the note names the pid.
  await refuseRunning(folder);
  const lock = await lockFolder(folder);
  try {
    const cluster = known ?? newId();
    if (known === undefined) {
      replaceFile(join(folder, NEVER_READY), '');
      // After an interrupted start, the next one can still use the folder. Members write there only afterwards.
      replaceFile(join(folder, 'cluster.json'), `${JSON.stringify({ format: 1, cluster, ...kept }, null, 2)}\n`);
    }
    const secret = secretOf(folder);
    replaceFile(noteIn(folder), `${process.pid} ${portBase} ${pidSpace()}\n`);
    const release = async (): Promise<void> => {
      try {
        removeFile(noteIn(folder));
      } finally {
        await lock.release();
      }
    };
    return {
      cluster,
      secret,
      hasRun: hasRun(folder),
      readInit: () => initRecordIn(folder, cluster),
      saveInit: (record) => replaceFile(join(folder, NEVER_READY), `${JSON.stringify(record)}\n`),
      noteRun: () => noteRun(folder),
      // It is made with the first log, and the roles also run without it.
      logs: join(folder, 'logs'),
      release,
    };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/**
 * The secret of the folder's cluster. All members start with it, so one that is lost or damaged can be replaced by
 * another.
 */
function secretOf(folder: string): string {
  const file = join(folder, 'secret');
  const kept = existsSync(file) ? readFileSync(file, 'utf8').trim() : '';
  if (isSecret(kept)) return kept;
  const secret = randomBytes(32).toString('hex');
  replaceFile(file, `${secret}\n`);
  return secret;
}

/** Rejects with FAILED_PRECONDITION, and advice, if a supervisor holds the folder and has left its note. */
export async function refuseRunning(folder: string): Promise<void> {
  // What else is wrong with the folder is said when it is claimed.
  const isHeld = await requireUnlocked(folder).then(
    () => false,
    (error: unknown) => error instanceof HeldError,
  );
  const note = isHeld ? await readFile(noteIn(folder), 'utf8').catch(() => '') : '';
  const [, pid, base, space] = /^([1-9]\d*) (\d+) (.*)\n$/.exec(note) ?? [];
  // In another container, that pid is somebody else's.
  if (pid === undefined || space !== pidSpace()) return;
  const portBase = Number(base);
  const flag = portBase === DEFAULT_PORT_BASE ? '' : ` --port-base ${portBase}`;
  const otherBase = otherPortBase(portBase);
  throw new SynodError(
    'FAILED_PRECONDITION',
    `This cluster already runs (process ${pid}, folder ${folder}): look at it with synodctl status${flag}, or stop it with kill ${pid}. ` +
      `A second cluster needs a folder and ports of its own: ${START_WITH} --data data-${otherBase} --port-base ${otherBase}`,
  );
}

/** Whether the cluster in this folder was ready once, or comes from a restore. */
export function hasRun(folder: string): boolean {
  return !existsSync(join(folder, NEVER_READY));
}

/** The record of init in a folder whose cluster has never been ready. It is empty until the first disks are known. */
function initRecordIn(folder: string, cluster: string): InitRecord {
  const file = join(folder, NEVER_READY);
  const text = readFileSync(file, 'utf8');
  try {
    return text === '' ? { cluster } : initRecord.parse(JSON.parse(text));
  } catch (error) {
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${file} is damaged. This cluster has never been ready: delete the whole folder, or choose another with --data.`,
      'none',
      error,
    );
  }
}

/** Whether the folder is no longer the one with this inode, or was emptied. */
export function isGone(folder: string, inode: string | undefined): boolean {
  try {
    return inodeOf(folder) !== inode || !isThere(join(folder, 'cluster.json'));
  } catch {
    // A role says by itself what is wrong with its data directory.
    return false;
  }
}

/** Call it when the cluster is ready. Throws the errors of the system. */
export function noteRun(folder: string): void {
  if (hasRun(folder)) return;
  removeFile(join(folder, NEVER_READY));
  syncFolder(folder);
}

/** What cluster.json says; undefined if it cannot be read. `claimFolder` says why. */
export function keptIn(folder: string): Kept | undefined {
  try {
    return KEPT.parse(JSON.parse(decodeFile(readFileSync(join(folder, 'cluster.json')))));
  } catch {
    return undefined;
  }
}

/** How many learners the first start in this directory ran; undefined if the directory is new. */
export function learnersIn(folder: string): number | undefined {
  const kept = keptIn(folder);
  return kept && (kept.learners ?? USUAL.learner);
}

function pidSpace(): string {
  return inodeOf('/proc/self/ns/pid') ?? '';
}

function noteIn(folder: string): string {
  return join(folder, 'supervisor.lock');
}

/**
 * Allowed contents of a folder without a cluster: the remains of an interrupted start, and the data of `npm run
 * monitor`.
 */
const OWN = /^(supervisor\.lock(\..+)?|lock\.[0-9a-f]+\.sock|cluster\.json\.tmp|never-ready(\.tmp)?|prometheus)$/;
const MEMBER = /^(acceptor|learner)-\d+$/;

/** The id of the cluster in the folder, undefined if there is none yet. */
function readCluster(folder: string, shape: Shape, quorum: string): string | undefined {
  const refuse = (why: string): never => {
    throw new SynodError('FAILED_PRECONDITION', `The folder ${folder} ${why}`);
  };
  const file = join(folder, 'cluster.json');
  if (!existsSync(file)) {
    const names = listFolder(folder, refuse).filter((name) => !isNoMatter(name) && !OWN.test(name));
    const others = names.filter((name) => !MEMBER.test(name));
    // An empty one is the mount point of a new volume.
    const members = names.filter((name) => MEMBER.test(name) && holdsData(join(folder, name)));
    for (const name of members) requireComplete(join(folder, name));
    if (members.length > 0)
      refuse(
        `has data of members (${members.slice(0, 3).join(', ')}), but no cluster.json. Put that file back, or write it anew: ` +
          '{"format": 1, "cluster": "ID", "acceptors": N}. ID is "cluster" in an acceptor\'s identity.json, and N is --acceptors of the first start. ' +
          'If that start had --quorum Q, add "quorum": "Q". This works only for a generated id, not for a name that somebody chose.',
      );
    if (others.length > 0)
      refuse(
        `holds other things (${others.slice(0, 3).join(', ')}) and no cluster; choose an empty or new one with --data.`,
      );
    return undefined;
  }
  let found: unknown;
  try {
    found = JSON.parse(decodeFile(readFileSync(file)));
  } catch (error) {
    refuse(
      `has a cluster.json that cannot be read (${messageOf(error)}); put back a good copy or choose another with --data.`,
    );
  }
  const kept = KEPT.safeParse(found).data;
  if (kept === undefined)
    return refuse('has a cluster.json that is not of this version of Synod; choose another with --data.');
  if (!/^[0-9a-f]{32}$/.test(kept.cluster))
    refuse(
      `is that of the cluster ${JSON.stringify(kept.cluster)}, but a local cluster has a generated id of 32 hexadecimal digits. ` +
        "Start its members one by one (docs/run/deploy.md), or restore a learner's folder with synodctl cluster restore --cluster new.",
    );
  if (kept.acceptors !== shape.acceptors)
    refuse(
      `is that of a cluster with ${kept.acceptors} acceptors, not ${shape.acceptors}; ` +
        `start it with --acceptors ${kept.acceptors} or choose another with --data. These are the first acceptors: synodctl acceptor adds and removes others while it runs.`,
    );
  // Older clusters have none, because there was no choice.
  const { quorum: keptQuorum = MAJORITY } = kept;
  if (keptQuorum !== quorum)
    refuse(
      `is that of a cluster with the quorum system ${keptQuorum}, not ${quorum}: two systems in one cluster could choose two values. ` +
        `Start it with --quorum ${shellText(keptQuorum)} or choose another with --data. That is the first system: synodctl quorum set changes it while the cluster runs.`,
    );
  return kept.cluster;
}

function listFolder(folder: string, refuse: (why: string) => never): string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    return refuse(`(--data) cannot be read: ${messageOf(error)}`);
  }
}

/** The canonical setting of a cluster's quorum system. Throws INVALID_ARGUMENT if it is not safe. */
function settingOf({ acceptors, quorum = MAJORITY }: Shape): string {
  return quorumSystem(quorum, idsUpTo(acceptors)).setting;
}
