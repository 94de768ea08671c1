/**
 * Validates and locks the data directory of `npm start`, so that only one supervisor uses it. It contains:
 *
 *   init.json        the cluster's id, size and initial quorum system (record.ts)
 *   secret           the shared secret with which members authenticate
 *   lock.….sock      the running supervisor's lock; unlike a pid file, it also works across containers
 *   supervisor.lock  that supervisor's pid, port base and pid namespace, for error messages
 *   tls/             with --tls, the authority and the certificates
 *   logs/            the output of each member
 *   acceptor-1/ …    a data directory for each acceptor and learner
 */
import { randomBytes, randomInt } from 'node:crypto';
import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { START_WITH } from '#shared/client/local-ports.ts';
import { isSystemFile } from '#shared/base/system-files.ts';
import { newId } from '#shared/process/clock.ts';
import { inodeOf, isThere, makeDirectory, removeFile, replaceFile } from '#shared/process/files.ts';
import { diskErrorText } from '#shared/process/disk-error.ts';
import { HeldError, lockDirectory, requireUnlocked } from '#shared/process/directory-lock.ts';
import { isSecret } from '#shared/rpc/membership-secret.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { RECORD_FILE } from '#shared/ops/directory/record.ts';
import { OLD_FILES } from '#shared/ops/directory/upgrade/old-records.ts';
import { shellText } from '#shared/ops/text.ts';
import type { Plan } from './launcher.ts';
import { DEFAULT_PORT_BASE, MAJORITY, idsUpTo, otherPortBase } from './layout.ts';
import type { Shape } from './layout.ts';
import { MEMBER_DIRECTORY, establishRecord, readLocalRecord, writeLocalRecord } from './record.ts';
import type { LocalRecord } from './record.ts';

/**
 * Maximum number of attempts to lock the directory. Two simultaneous starts can both back off, so each retries after a
 * random pause.
 */
const CLAIMS_MAX = 6;
const PAUSE_MS_MAX = 150;

export interface ClaimedDirectory extends Pick<Plan, 'record' | 'save' | 'secret'> {
  readonly logs: string;
  /** Unlocks the directory, so that another supervisor can use it. */
  readonly release: () => Promise<void>;
}

/**
 * Locks the data directory for this process, and initializes it if it is missing or empty. Rejects with
 * FAILED_PRECONDITION, without writing anything, if it contains unrelated files or a cluster with other acceptors or
 * quorums, or if another supervisor uses it.
 */
export async function claimDirectory(directory: string, shape: Shape, portBase: number): Promise<ClaimedDirectory> {
  for (let claims = 1; ; claims++) {
    try {
      return await claimOnce(directory, shape, portBase);
    } catch (error) {
      if (!(error instanceof HeldError) || claims === CLAIMS_MAX) throw error;
    }
    await sleep(randomInt(PAUSE_MS_MAX));
  }
}

async function claimOnce(directory: string, shape: Shape, portBase: number): Promise<ClaimedDirectory> {
  const { acceptors, learners } = shape;
  const quorum = settingOf(shape);
  try {
    const record = readCluster(directory, shape, quorum) ?? {
      cluster: newId(),
      quorum,
      local: { acceptors, learners },
    };
    return await lockAndPrepare(directory, record, portBase);
  } catch (error) {
    if (error instanceof SynodError) throw error;
    const why = diskErrorText(error, existsSync(directory) ? directory : dirname(resolve(directory)));
    throw new SynodError(
      'FAILED_PRECONDITION',
      `The directory ${directory} (--data) cannot be used: ${why}`,
      'none',
      error,
    );
  }
}

async function lockAndPrepare(directory: string, planned: LocalRecord, portBase: number): Promise<ClaimedDirectory> {
  makeDirectory(directory);
  // Check this before locking, because its error is more helpful than the lock's: it names the pid of the running
  // supervisor.
  await refuseRunning(directory);
  const lock = await lockDirectory(directory);
  try {
    // Read the record again under the lock: another start may have created the cluster meanwhile.
    const record = readLocalRecord(directory) ?? planned;
    establishRecord(directory, record);
    const secret = provideSecret(directory);
    replaceFile(pidFileIn(directory), `${process.pid} ${portBase} ${pidSpace()}\n`);
    const release = async (): Promise<void> => {
      try {
        removeFile(pidFileIn(directory));
      } finally {
        await lock.release();
      }
    };
    return {
      record,
      secret,
      save: (next) => writeLocalRecord(directory, next),
      // This directory is created when the first log file is opened. The roles also run if that fails.
      logs: join(directory, 'logs'),
      release,
    };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/**
 * Returns the cluster's shared secret, and generates a new one if the file is missing or damaged. Replacing it is safe,
 * because all members are about to be started with the new one.
 */
function provideSecret(directory: string): string {
  const file = join(directory, 'secret');
  const stored = existsSync(file) ? readFileSync(file, 'utf8').trim() : '';
  if (isSecret(stored)) return stored;
  const secret = randomBytes(32).toString('hex');
  replaceFile(file, `${secret}\n`);
  return secret;
}

/**
 * Rejects with FAILED_PRECONDITION and advice if a supervisor holds the directory's lock and has recorded its pid in
 * supervisor.lock.
 */
export async function refuseRunning(directory: string): Promise<void> {
  // Ignore other errors here; they are reported when the directory is locked.
  const isHeld = await requireUnlocked(directory).then(
    () => false,
    (error: unknown) => error instanceof HeldError,
  );
  const note = isHeld ? await readFile(pidFileIn(directory), 'utf8').catch(() => '') : '';
  const [, pid, base, space] = /^([1-9]\d*) (\d+) (.*)\n$/.exec(note) ?? [];
  // A pid from another pid namespace, such as another container, means nothing here. Leave the error to the lock in
  // that case.
  if (pid === undefined || space !== pidSpace()) return;
  const portBase = Number(base);
  const flag = portBase === DEFAULT_PORT_BASE ? '' : ` --port-base ${portBase}`;
  const otherBase = otherPortBase(portBase);
  throw new SynodError(
    'FAILED_PRECONDITION',
    `This cluster already runs (process ${pid}, directory ${directory}): look at it with synodctl status${flag}, or stop it with kill ${pid}. ` +
      `A second cluster needs a directory and ports of its own: ${START_WITH} --data data-${otherBase} --port-base ${otherBase}`,
  );
}

/** Whether the data directory has been deleted, replaced (its inode differs) or emptied. */
export function isGone(directory: string, inode: string | undefined): boolean {
  try {
    return inodeOf(directory) !== inode || !isThere(join(directory, RECORD_FILE));
  } catch {
    // For any other error, let the role start: it reports the problem with its data directory itself.
    return false;
  }
}

/** Returns the cluster record, or undefined if it is missing or unreadable. `claimDirectory` reports such errors. */
export function tryReadRecord(directory: string): LocalRecord | undefined {
  try {
    return readLocalRecord(directory);
  } catch {
    return undefined;
  }
}

/**
 * Returns the number of learners that the cluster in this directory was created with, or undefined if there is no
 * cluster yet.
 */
export function learnersIn(directory: string): number | undefined {
  return tryReadRecord(directory)?.local.learners;
}

function pidSpace(): string {
  return inodeOf('/proc/self/ns/pid') ?? '';
}

function pidFileIn(directory: string): string {
  return join(directory, 'supervisor.lock');
}

/**
 * The files that may be in a directory that has no cluster yet: leftovers of an interrupted start, and the data of `npm
 * run monitor`.
 */
const OWN = /^(supervisor\.lock(\..+)?|lock\.[0-9a-f]+\.sock|init\.json\.tmp|prometheus)$/;

/**
 * Returns the record of the cluster in the directory, or undefined if there is none yet. Throws FAILED_PRECONDITION if
 * the directory has unrelated files, or if its cluster does not match the flags.
 */
function readCluster(directory: string, shape: Shape, quorum: string): LocalRecord | undefined {
  const refuse = (why: string): never => {
    throw new SynodError('FAILED_PRECONDITION', `The directory ${directory} ${why}`);
  };
  const names = listDirectory(directory, refuse).filter((name) => !isSystemFile(name) && !OLD_FILES.includes(name));
  const stored = readLocalRecord(directory);
  if (stored === undefined) {
    const others = names.filter((name) => !OWN.test(name) && !MEMBER_DIRECTORY.test(name));
    if (others.length > 0)
      refuse(
        `holds other things (${others.slice(0, 3).join(', ')}) and no cluster; choose an empty or new one with --data.`,
      );
    return undefined;
  }
  if (!/^[0-9a-f]{32}$/.test(stored.cluster))
    refuse(
      `is that of the cluster ${JSON.stringify(stored.cluster)}, but a local cluster has a generated id of 32 hexadecimal digits. ` +
        "Start its members one by one (docs/run/deploy.md), or restore a learner's directory with synodctl cluster restore --cluster new.",
    );
  if (stored.local.acceptors !== shape.acceptors)
    refuse(
      `is that of a cluster with ${stored.local.acceptors} acceptors, not ${shape.acceptors}; ` +
        `start it with --acceptors ${stored.local.acceptors} or choose another with --data. These are the first acceptors: synodctl acceptor adds and removes others while it runs.`,
    );
  if (stored.quorum !== quorum)
    refuse(
      `is that of a cluster with the quorum system ${stored.quorum}, not ${quorum}: two systems in one cluster could choose two values. ` +
        `Start it with --quorum ${shellText(stored.quorum)} or choose another with --data. That is the first system: synodctl quorum set changes it while the cluster runs.`,
    );
  return stored;
}

function listDirectory(directory: string, refuse: (why: string) => never): string[] {
  try {
    return readdirSync(directory);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    return refuse(`(--data) cannot be read: ${messageOf(error)}`);
  }
}

/** Returns the quorum system's setting in canonical form. Throws INVALID_ARGUMENT if the system is unsafe. */
function settingOf({ acceptors, quorum = MAJORITY }: Shape): string {
  return quorumSystem(quorum, idsUpTo(acceptors)).setting;
}
