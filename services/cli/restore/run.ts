/**
 * `synodctl cluster restore DIR` builds a new cluster from the data of one learner of each group, when the acceptors
 * are lost for good.
 */
import { resolve, sep } from 'node:path';
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { MACHINE_LOG_PREFIX, RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { DEFAULT_STORE, isStoreLog, lastStoreIn } from '#shared/machine/stores.ts';
import { SKIPPED_REVISIONS } from '#shared/kv/first-revision.ts';
import { storeNumber } from '#shared/kv/log.ts';
import { SynodError } from '#shared/base/errors.ts';
import { UNSCANNED, WITHOUT_SCAN } from '#shared/replica/lmdb/scannable.ts';
import { LOST_IDENTITY } from '#shared/replica/identity.ts';
import type { ReplicaIdentity } from '#shared/replica/types.ts';
import { EXIT } from '../exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import { readLine } from '../io.ts';
import type { Io } from '../io.ts';
import { START_WITH } from '#shared/client/local-ports.ts';
import { superviseChild } from './supervise-child.ts';
import { describePlaced } from './stores.ts';
import { parsePlan, requireEmpty } from './plan.ts';
import type { Plan } from './plan.ts';
import { RELIST } from './relist.ts';
import type { Relisted } from './relist.ts';
import { openSource, parseDirectories } from './source.ts';
import type { Source } from './source.ts';
import { fillFromSource, isLocal, undoCluster, writeCluster } from './write.ts';
import { table } from '#shared/ops/table.ts';
import { shellName, shellText, showName } from '#shared/ops/text.ts';
import type { RestoreFlags } from './flags.ts';
import type { Output } from '../output.ts';

/** The maximum number of logs in the text output; `--json` lists all. */
const LOGS_SHOWN = 40;

/**
 * A dispute causes only this warning and not a refusal, because when two learners differ, the correct one records the
 * dispute too.
 */
const ABOUT_DISPUTES = [
  "There, this learner's state differed from that of others, and no majority has upheld it. A restore makes it final.",
  'Unless you know that it is right, restore from a learner without such a line, or leave the log out with --without LOG.',
];

export async function restoreCluster(
  given: string,
  options: RestoreFlags,
  { io, json, print }: Output,
): Promise<number> {
  const directories = parseDirectories(given);
  const [directory = given] = directories;
  const plan = options.dryRun === true ? undefined : parsePlan(options);

  if (plan !== undefined && options.yes !== true && (json || io.piped))
    throw new UsageError(
      'there is no terminal to confirm in: run it with --dry-run to see what will be missing, then add --yes',
    );
  if (
    plan !== undefined &&
    directories.some((each) => `${resolve(plan.into)}${sep}`.startsWith(`${resolve(each)}${sep}`))
  )
    throw new UsageError(`--into ${plan.into} is in the learner's directory, which is not to change`);
  if (io.runInChild !== undefined)
    return superviseChild(io.runInChild(), io, { directories, remedy: remedyOf(options), undo: undoCluster });
  const source = await openSource(directories, options);
  try {
    const { identity } = source.store;
    if (plan === undefined) {
      const damaged = damagedIn(source);
      print({ from: identity, ...logsOf(source), damaged }, () => [
        ...holdings(directory, identity, source),
        ...damaged.map((log) => `DAMAGED: ${showName(log)}`),
      ]);
      refuseUnlisted(source);
      refuseAbsent(source);
      return damaged.length === 0 ? EXIT.ok : EXIT.refused;
    }
    const learner = plan.learner ?? (identity === LOST_IDENTITY ? 1 : Number(identity.learner));
    refuseSame(options, identity);
    refuseUnlisted(source);
    refuseAbsent(source);
    requireEmpty(plan, learner);
    print([], () => [...holdings(directory, identity, source), '', ...missing(plan, options)]);
    if (options.yes !== true) await confirm(plan, io);
    io.changing?.();
    await writeCluster(plan, fillFromSource(source), learner, io);
    print(resultOf(plan, learner, identity, source), () => [
      '',
      ...describePlaced(source.placed),
      ...next(plan, learner),
    ]);
    return EXIT.ok;
  } finally {
    await source.close();
  }
}

function remedyOf({ without = [] }: RestoreFlags): string {
  return without.includes(UNSCANNED)
    ? 'Restore from another learner, or leave out the log that has this page: --without LOG'
    : WITHOUT_SCAN;
}

/** Reads each replica completely, and returns the damaged logs among those that would be restored. */
function damagedIn({ store: first, ends, holderOf }: Source): string[] {
  return [...new Set([first, ...ends.keys().map(holderOf)])].flatMap((store) => {
    for (const _pause of store.check());
    return [...store.stopped()].flatMap(({ log }) => (ends.has(log) && holderOf(log) === store ? [log] : []));
  });
}

/**
 * Refuses if a store is in none of the given directories. Otherwise the stores of another group of learners would come
 * back empty.
 */
function refuseAbsent({ uncovered, ends }: Source): void {
  const absent = uncovered.filter(({ log }) => !ends.has(log));
  if (absent.length === 0) return;
  const stores = absent.map(({ name, group }) => `store ${name} (group ${group})`).join(', ');
  const flags = absent.map(({ log }) => `--without ${shellName(log)}`).join(' ');
  throw new SynodError(
    'FAILED_PRECONDITION',
    `no given directory holds ${stores}. Give the directory of one learner of each group, as DIR,DIR; or give up those keys: ${flags}`,
  );
}

/**
 * Refuses to reuse the old cluster's id. R7: members of two clusters with the same id would accept each other's
 * messages.
 */
function refuseSame({ cluster }: RestoreFlags, identity: ReplicaIdentity): void {
  if (identity === LOST_IDENTITY && cluster !== 'new')
    throw new SynodError(
      'FAILED_PRECONDITION',
      "the identity of the learner's replica is damaged, so any id could be that of the old cluster. Give --cluster new",
    );
  if (cluster === identity.cluster)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `--cluster ${cluster} is the id of the old cluster: what is left of it could be taken for the new one. Give another, or new`,
    );
}

/**
 * Refuses to restore a store that is missing from the list of stores. Learners serve only listed stores, and treat an
 * unlisted one as deleted as soon as the list has a higher number.
 */
function refuseUnlisted(source: Source): void {
  const last = lastListed(source);
  const unlisted = [...source.ends.keys()].filter((log) => (storeNumber(log) ?? 0) > last);
  if (unlisted.length === 0) return;
  const flags = unlisted.map((log) => `--without ${shellName(log)}`).join(' ');
  const cause = source.ends.has(STORES_LOG)
    ? `log "${STORES_LOG}" ends here before the stores above number ${last} were created, so their keys`
    : `without log "${STORES_LOG}", the keys of all stores but the default one`;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `${cause} would be lost. Restore from another learner; or ${RELIST}; or give them up: ${flags}`,
  );
}

/** Returns the highest store number that the list of stores has assigned. */
function lastListed({ store, ends, relisted = [] }: Source): number {
  if (!ends.has(STORES_LOG)) return relisted.at(-1)?.number ?? DEFAULT_STORE.number;
  try {
    return store.view(STORES_LOG, lastStoreIn);
  } catch (error) {
    // If the list is damaged, pass this check: the list is refused later, like any other damaged log.
    if ([...store.stopped()].some(({ log }) => log === STORES_LOG)) return Infinity;
    throw error;
  }
}

function holdings(directory: string, identity: ReplicaIdentity, source: Source): string[] {
  const { ends, disputed, uncovered, relisted = [] } = source;
  const { learner, cluster, disk } = identity;
  const logs = [...ends].filter(([log]) => !log.startsWith(RESERVED_LOG_PREFIX));
  const stores = [...ends]
    .filter(([log]) => isStoreLog(log))
    .map(([log, end]) => [`store ${String(storeNumber(log))} for clients of etcd`, String(end)]);
  const machines = [...ends].filter(([log]) => log.startsWith(MACHINE_LOG_PREFIX) && !isStoreLog(log));
  const named = [...machines, ...logs.slice(0, LOGS_SHOWN)];
  const shown = [...stores, ...named.map(([log, end]) => [showName(log), String(end)])];
  const more = logs.slice(LOGS_SHOWN);
  // Users compare learners by this output, so it must also reflect the size of the logs that are not listed.
  const slots = more.reduce((sum, [, end]) => sum + end, 0);
  const own = ends.size - shown.length - more.length;
  return [
    identity === LOST_IDENTITY
      ? `${directory}: its identity is damaged, so make sure that it is a learner of the right cluster`
      : `${directory}: learner ${learner} of cluster ${cluster}, disk ${disk}`,
    ...(shown.length === 0 ? ['It holds no log.'] : table(['log', 'it holds all slots below'], shown)),
    ...(more.length === 0 ? [] : [`and ${more.length} logs more, with ${slots} slots in all (--json lists all)`]),
    ...(own === 0 ? [] : [`and ${own} of Synod's own`]),
    ...disputed.map(([log, slot]) => `DISPUTED: ${showName(log)}, at slot ${slot}`),
    ...(disputed.length === 0 ? [] : ABOUT_DISPUTES),
    ...uncovered
      .filter(({ log }) => ends.has(log))
      .map(
        ({ name, group }) =>
          `OLD COPY: store ${name} comes from a learner outside its group ${group}, and may be far behind.`,
      ),
    ...newList(relisted),
  ];
}

function newList(relisted: Relisted): string[] {
  if (relisted.length === 0) return [];
  const unknown = relisted.flatMap(({ name, isKnown }) => (isKnown ? [] : name));
  return [
    ...table(
      ['new name', 'port, from that of the default store'],
      relisted.map(({ name, port }) => [name, `+${port}`]),
    ),
    'Only private stores keep their names. One that was given the port of a deleted store gets another: compare the ports before clients connect.',
    ...(unknown.length === 0
      ? []
      : [
          `NOT PRIVATE: the limits, owner and authority of ${unknown.join(', ')} cannot be read, and are lost. Users and login stay as they were.`,
          'If one of these stores was private, restore from another learner or from a backup instead.',
        ]),
  ];
}

/** Returns the warning about everything that the new cluster may lack. */
function missing({ cluster }: Plan, { without = [], relistStores }: RestoreFlags): string[] {
  const isListed = (log: string): boolean =>
    storeNumber(log) === DEFAULT_STORE.number || !(relistStores === true || without.includes(STORES_LOG));
  const limits = `- Without "${RETENTION_LOG}", no limit of log keep holds any more, and the names of ended logs can be used again.`;
  return [
    `Cluster ${cluster} will begin with these slots. What may be missing in it:`,
    '- Values that were chosen, and perhaps acknowledged, in slots from these ends on, and in logs that are not named. Nobody can',
    '  tell from here whether there were any. They are gone, and other values will take their slots.',
    '- The outcome of every proposal that was under way when the old cluster ended is unknown. A retry under its old id is answered',
    '  from these slots if it is there, and otherwise takes effect anew.',
    `- The stores named above skip at least ${SKIPPED_REVISIONS.toLocaleString('en-US')} revisions, in two more slots, so that no revision or fencing token comes twice.`,
    `  Only the clock puts them above those of an earlier restore from this directory, so check it: it says ${new Date().toISOString()}.`,
    '  Earlier revisions count as compacted. Locks that were taken in lost slots are gone: restart the programs that hold locks.',
    '- A subscriber that starts from a saved slot beyond the end of its log is refused, but only until new values have reached',
    '  that slot. Before anything is written, set back the slots that subscribers have saved to these ends.',
    ...(without.includes(RETENTION_LOG) ? [limits] : []),
    ...without
      .filter(isStoreLog)
      .map(
        (log) =>
          `- Without "${log}", that store ${isListed(log) ? 'begins empty at its first revision, so its fencing tokens come again' : 'is gone'}.`,
      ),
    'Another learner may hold more: compare with synodctl cluster restore DIR --dry-run, and restore from the one that is furthest.',
    'The old cluster must never run again: its members and this one would go on to different values.',
  ];
}

async function confirm({ cluster }: Plan, io: Io): Promise<void> {
  io.out('');
  io.out(`Type the id of the new cluster, ${cluster}, to go on:`);
  if ((await readLine(io)) !== cluster)
    throw new SynodError('CANCELLED', 'that is not the id of the new cluster; nothing was written');
}

export function next(plan: Plan, learner: number): string[] {
  const { into, cluster, acceptors, quorum } = plan;
  const local = `${START_WITH} --data ${shellText(into)} --acceptors ${acceptors.length}${quorum === 'majority' ? '' : ` --quorum ${shellText(quorum)}`}`;
  return [
    `${into} holds the data of cluster ${cluster}: acceptors ${acceptors.join(', ')} and learner ${learner}.`,
    `Next: synodctl init --dir DIR --restored ${shellText(into)} --no-wait, with the old cluster's directory, so that clients keep`,
    'their certificates. Then copy these directories to their machines: docs/run/backup.md has the commands.',
    ...(isLocal(plan, learner)
      ? [
          `Or, on this machine alone: ${local}`,
          'If that cluster used TLS, copy its directory tls into the new one, and add --tls.',
        ]
      : []),
    'All of these acceptors must be there at the first start, each with its directory. Other learners start with empty directories, and',
    'take everything from this one: it is the only copy until they have.',
  ];
}

function resultOf(plan: Plan, learner: number, from: ReplicaIdentity, source: Source): object {
  const { into, cluster, configuration, acceptors, quorum } = plan;
  return { from, cluster, configuration, acceptors, quorum, learner, into, ...logsOf(source) };
}

function logsOf({ ends, disputed, placed, uncovered, relisted = [] }: Source): object {
  return {
    logs: Object.fromEntries(ends),
    disputed: Object.fromEntries(disputed.map(([log, slot]) => [log, slot])),
    ...(relisted.length === 0 ? {} : { relisted }),
    ...(placed.length === 0 ? {} : { placed }),
    ...(uncovered.length === 0 ? {} : { uncovered }),
  };
}
