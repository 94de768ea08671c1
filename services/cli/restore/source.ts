/**
 * Opens the data directories that a cluster is restored from, one learner's for each group. They are locked and read,
 * but never modified.
 */
import { existsSync, statSync } from 'node:fs';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { storeLog } from '#shared/kv/log.ts';
import { DEFAULT_STORE, isStoreLog } from '#shared/machine/stores.ts';
import type { StoreEntry } from '#shared/machine/stores.ts';
import { DEFAULT_GROUP } from '#shared/membership/groups.ts';
import { groupOfLearner, listGroups } from '#shared/membership/member-list.ts';
import { LOST_IDENTITY } from '#shared/replica/identity.ts';
import { DISPUTED } from '#shared/process/disputed.ts';
import type { Disputed } from '#shared/process/disputed.ts';
import { requireComplete } from '#shared/process/files.ts';
import { readList } from '#shared/process/persistent-list.ts';
import { requireReplicaIn } from '#shared/replica/lmdb/files.ts';
import { asLeftOut, readReplica } from '#shared/replica/lmdb/open.ts';
import { lockToRead } from '#shared/process/directory-lock.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { UsageError } from '#shared/base/usage.ts';
import { listStores, placeStores, withGroups } from './stores.ts';
import type { NamedStore, PlacedStore } from './stores.ts';
import { readSoundEntries, relisted } from './relist.ts';
import type { Relisted } from './relist.ts';
import type { RestoreFlags } from './flags.ts';

/** Matches names such as `#7`, with which `--without` refers by number to a log whose name is unreadable. */
const UNNAMED = /^#\d+$/;

export interface Source {
  /** The replica in the first directory. All logs except those of stores are taken from it. */
  readonly store: Replica;
  /** Returns the replica to take a log from. For a store, that is the replica with the most slots of its log. */
  readonly holderOf: (log: string) => Replica;
  /** The end slot of each log: the replica that `holderOf` returns has applied all slots below it. */
  readonly ends: ReadonlyMap<string, number>;
  /** The tombstones of logs that were ended. */
  readonly ended: readonly string[];
  /** The logs whose digests differed from those of other learners, each with the slot of the mismatch. */
  readonly disputed: readonly Disputed[];
  /** The rebuilt list of stores, if one replaces the learner's own list. */
  readonly relisted: Relisted | undefined;
  /** The stores outside the default group. */
  readonly placed: readonly PlacedStore[];
  /**
   * The stores in groups for which no directory was given. Only a learner of a store's group knows whether the store is
   * empty, and what its last revision is.
   */
  readonly uncovered: readonly PlacedStore[];
  readonly close: () => Promise<void>;
}

interface Opened {
  readonly directory: string;
  readonly store: Replica;
  readonly disputed: readonly Disputed[];
}

/** Splits the argument of `cluster restore` at commas, unless the whole argument is an existing path. */
export function parseDirectories(given: string): string[] {
  return existsSync(given) ? [given] : [...new Set(given.split(','))];
}

/**
 * Locks and opens the directories. Rejects with FAILED_PRECONDITION if a learner is running in one, and with NOT_FOUND
 * or DATA_LOSS if its replica is missing or damaged.
 */
export async function openSource(directories: readonly string[], options: RestoreFlags): Promise<Source> {
  const { without: given = [], relistStores: relists = false } = options;
  const without = [...given, ...(relists ? [STORES_LOG] : [])];
  const stack = new AsyncDisposableStack();
  try {
    const all: Opened[] = [];
    const sound: StoreEntry[] = [];
    for (const directory of directories) {
      stack.adopt(await lockLearnerDirectory(directory), (lock) => lock.release());
      const disputed = disputedIn(directory);
      if (relists && !given.includes(STORES_LOG)) sound.push(...(await readSoundEntries(directory)));
      // Each replica numbers its logs differently, so a name such as `#7` applies only to the first directory.
      const leftOut = all.length === 0 ? without : without.filter((log) => !UNNAMED.test(log));
      all.push({
        directory,
        disputed,
        store: stack.adopt(await readReplica(directory, leftOut), (each) => each.close()),
      });
    }
    const first = all[0] as Opened;
    const { store } = first;
    requireOneCluster(first, all);
    const holders = findHolders(first, all, without);
    const ends = new Map(
      [...holders].map(([log, { held }]) => [log, held] as const).sort(([a], [b]) => (a < b ? -1 : 1)),
    );
    const [list] = all.flatMap((each) => each.store.known.members() ?? []).sort((a, b) => b.number - a.number);
    const placements = list?.placements ?? [];
    // Include stores that are known only from placements or the old list. A rebuilt list must not drop a store just
    // because no directory of its group was given.
    const logs = new Set([
      ...ends.keys(),
      ...[...placements.map(({ log }) => log), ...sound.map(({ number }) => storeLog(number))].filter(
        (log) => !without.includes(log) && !store.isEnded(log),
      ),
    ]);
    // If the list of stores is excluded with `--without` and not rebuilt, write an empty list in its place. That makes
    // future stores start at a revision derived from the current time.
    const newList = without.includes(STORES_LOG) ? relisted(relists ? logs : [], sound) : undefined;
    const stores = newList === undefined ? listStores(store) : [DEFAULT_STORE, ...newList];
    requireKnown(all, stores, given);
    const groups = all.map((each) => findGroup(each.store));
    return {
      store,
      holderOf: (log) => holders.get(log)?.from.store ?? store,
      ends,
      ended: ends.has(RETENTION_LOG) ? [...store.tombstones()] : [],
      disputed: all.flatMap((each) => each.disputed.filter(([log]) => holders.get(log)?.from === each)),
      relisted: newList,
      placed: placeStores(stores, placements),
      uncovered: withGroups(stores, placements).filter(
        ({ log, group }) => !groups.includes(group) && !without.includes(log),
      ),
      close: () => stack.disposeAsync(),
    };
  } catch (error) {
    await stack.disposeAsync();
    throw error;
  }
}

function findHolders(
  first: Opened,
  all: readonly Opened[],
  without: readonly string[],
): Map<string, { from: Opened; held: number }> {
  const holders = new Map<string, { from: Opened; held: number }>();
  for (const from of all)
    for (const { log, held } of from.store.logs()) {
      // Skip ended logs: the learner may have stopped before it removed their rows.
      const isWanted =
        (from === first || isStoreLog(log)) && !without.includes(asLeftOut(log)) && !first.store.isEnded(log);
      if (isWanted && held > (holders.get(log)?.held ?? 0)) holders.set(log, { from, held });
    }
  return holders;
}

/**
 * Returns the group of the learner that owned this replica. Undefined if the cluster has several groups and the
 * replica's identity is lost.
 */
function findGroup({ identity, known }: Replica): string | undefined {
  const list = known.members();
  if (list === undefined || listGroups(list).every((group) => group === DEFAULT_GROUP)) return DEFAULT_GROUP;
  return identity === LOST_IDENTITY ? undefined : groupOfLearner(list, Number(identity.learner));
}

function requireOneCluster(first: Opened, all: readonly Opened[]): void {
  const other = all.find(({ store }) => store.identity.cluster !== first.store.identity.cluster);
  if (other !== undefined)
    throw new UsageError(
      `${first.directory} and ${other.directory} are not of one cluster, or the identity of one is damaged. Nothing was restored`,
    );
}

/**
 * Validates a learner's data directory and locks it, so that the learner cannot start while the directory is being
 * read.
 */
export async function lockLearnerDirectory(directory: string): ReturnType<typeof lockToRead> {
  if (!existsSync(directory) || !statSync(directory).isDirectory())
    throw new UsageError(
      `${directory} is not a directory: give the data directory of a stopped learner, such as data/learner-1`,
    );
  requireComplete(directory);
  // Check before locking, because the lock would create a file in a directory that may not belong to Synod.
  requireReplicaIn(directory);
  return lockToRead(directory);
}

export function disputedIn(directory: string): Disputed[] {
  try {
    return readList(directory, DISPUTED);
  } catch (error) {
    throw new SynodError(
      'DATA_LOSS',
      `${directory}/${DISPUTED.file}, ${DISPUTED.what}, cannot be read: ${messageOf(error)}. Restore from another learner, or move the file away`,
    );
  }
}

/**
 * Throws UsageError if `--without` names an unknown log. Otherwise a typo would silently restore the log that the
 * operator meant to exclude.
 */
function requireKnown(all: readonly Opened[], stores: readonly NamedStore[], without: readonly string[]): void {
  const logs = all.flatMap(({ store }) => [
    ...store.logs(),
    ...store.stopped(),
    ...(store.known.members()?.placements ?? []),
  ]);
  const known = new Set([...logs.map(({ log }) => asLeftOut(log)), ...stores.map(({ number }) => storeLog(number))]);
  const unknown = without.find((log) => !known.has(log) && !UNNAMED.test(log));
  if (unknown !== undefined)
    throw new UsageError(`--without ${JSON.stringify(unknown)}: this learner has no such log. Nothing was restored`);
}
