/** Parses and validates the flags of `synodctl cluster restore`, before anything is read or written. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { SynodError } from '#shared/base/errors.ts';
import { isSystemFile } from '#shared/base/system-files.ts';
import { isQuorumSetting, QUORUM_FORMS, quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { newId } from '#shared/process/clock.ts';
import { configurationId } from '#shared/host/configuration.ts';
import { requireComplete } from '#shared/process/files.ts';
import { UsageError } from '#shared/base/usage.ts';
import type { RestoreFlags } from './flags.ts';

/** The cluster that the restore will create. */
export interface Plan {
  readonly into: string;
  readonly cluster: string;
  readonly configuration: string;
  readonly acceptors: readonly number[];
  readonly quorum: string;
  /** The learner's id in the new cluster. If undefined, it keeps its old id. */
  readonly learner: number | undefined;
}

/**
 * The name of a directory's lock. A directory that contains only a lock counts as empty: the restore later either
 * acquires the lock or fails because another process holds it.
 */
const LOCK = /^lock\.[0-9a-f]+\.sock$/;

/** Throws UsageError for a missing or malformed flag, and INVALID_ARGUMENT for an unsafe quorum system. */
export function parsePlan(options: RestoreFlags): Plan {
  const { into, cluster: given } = options;
  if (into === undefined) throw new UsageError('--into DIR is needed: the directory for the data of the new cluster');
  if (given === undefined)
    throw new UsageError(
      '--cluster ID is needed: the id of the new cluster, which must never have been used, or new to have one drawn',
    );
  const cluster = given === 'new' ? newId() : given;
  if (!/^[A-Za-z0-9._-]{1,64}$/.test(cluster))
    throw new UsageError(
      `--cluster must be 1 to 64 letters, digits, dots, dashes or underscores, not ${JSON.stringify(cluster)}`,
    );
  const acceptors = options.acceptors ?? [1, 2, 3];
  const quorum = options.quorum ?? 'majority';
  if (!isQuorumSetting(quorum)) throw new UsageError(`--quorum must be ${QUORUM_FORMS}, not ${JSON.stringify(quorum)}`);
  const { setting } = quorumSystem(quorum, acceptors);
  const { learner } = options;
  return {
    into,
    cluster,
    configuration: configurationId(cluster, acceptors, setting),
    acceptors,
    quorum: setting,
    learner,
  };
}

/** Returns the data directories of the new cluster's acceptors and learner. */
export function memberDirectories({ into, acceptors }: Plan, learner: number) {
  return {
    acceptors: new Map(acceptors.map((id) => [id, join(into, `acceptor-${id}`)] as const)),
    learner: join(into, `learner-${learner}`),
  };
}

/**
 * Throws FAILED_PRECONDITION unless the target directories are missing or empty. A restore never overwrites existing
 * files.
 */
export function requireEmpty(plan: Plan, learner: number): void {
  const { acceptors, learner: learnerDirectory } = memberDirectories(plan, learner);
  const directories = [...acceptors.values(), learnerDirectory];
  const own = new Set(directories.map((directory) => basename(directory)));
  const refuse = (directory: string, names: readonly string[]): never => {
    const what = names.slice(0, 3).join(', ');
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${directory} is not empty (${what}): give a directory that does not exist yet, or is empty, with --into`,
    );
  };
  for (const name of namesIn(plan.into)) requireComplete(join(plan.into, name));
  const others = namesIn(plan.into).filter((name) => !own.has(name));
  if (others.length > 0) refuse(plan.into, others);
  for (const directory of directories) {
    const names = namesIn(directory);
    if (names.length > 0) refuse(directory, names);
  }
}

function namesIn(directory: string): string[] {
  if (!existsSync(directory)) return [];
  if (!statSync(directory).isDirectory())
    throw new SynodError('FAILED_PRECONDITION', `${directory} is not a directory`);
  return readdirSync(directory).filter((name) => !isSystemFile(name) && !LOCK.test(name));
}
