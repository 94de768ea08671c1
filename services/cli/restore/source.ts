/** The learner's folder that a cluster is restored from: read, held, and never changed. */
import { existsSync, statSync } from 'node:fs';
import { SynodError, messageOf } from '../../../shared/base/errors.ts';
import { RETENTION_LOG, STORES_LOG } from '../../../shared/machine/machines.ts';
import { DISPUTED } from '../../../shared/process/disputed.ts';
import type { Disputed } from '../../../shared/process/disputed.ts';
import { requireComplete } from '../../../shared/process/files.ts';
import { readList } from '../../../shared/process/kept-list.ts';
import { requireReplicaIn } from '../../../shared/replica/lmdb/files.ts';
import { asLeftOut, readReplica } from '../../../shared/replica/lmdb/open.ts';
import { lockToRead } from '../../../shared/process/folder-lock.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import type { RestoreOptions } from './plan.ts';
import { relisted } from './relist.ts';
import type { Relisted } from './relist.ts';

export interface Source {
  readonly store: Replica;
  /** Every log with its end: all slots below are applied here. */
  readonly ends: ReadonlyMap<string, number>;
  /** The tombstones of logs that were ended. */
  readonly ended: readonly string[];
  /** Logs whose digests differed from those of other learners, and at which slot. */
  readonly disputed: readonly Disputed[];
  /** The stores of a new list, if one takes the place of the learner's. */
  readonly relisted: Relisted | undefined;
  readonly close: () => Promise<void>;
}

/** Rejects with FAILED_PRECONDITION while the learner runs, NOT_FOUND and DATA_LOSS as the store says. */
export async function openSource(folder: string, options: RestoreOptions): Promise<Source> {
  const relists = options.relistStores === true;
  const without = [...(options.without ?? []), ...(relists ? [STORES_LOG] : [])];
  const lock = await holdFolder(folder);
  try {
    const disputed = disputedIn(folder);
    const store = await readReplica(folder, without);
    await requireKnown(store, options.without ?? []);
    const ends = new Map(
      [...store.logs()]
        // The learner may have stopped before it removed a log that was ended.
        .filter(({ log, held }) => held > 0 && !without.includes(asLeftOut(log)) && !store.isEnded(log))
        .map(({ log, held }) => [log, held]),
    );
    return {
      store,
      ends: new Map([...ends].sort(([a], [b]) => (a < b ? -1 : 1))),
      ended: ends.has(RETENTION_LOG) ? [...store.tombstones()] : [],
      disputed: disputed.filter(([log]) => ends.has(log)),
      // An empty list replaces one that is only left out, so that later stores begin at the revision of the present time.
      relisted: without.includes(STORES_LOG) ? relisted(relists ? ends.keys() : []) : undefined,
      close: async () => {
        await store.close();
        await lock.release();
      },
    };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/** Keeps the learner from starting while its folder is read. */
export async function holdFolder(folder: string): ReturnType<typeof lockToRead> {
  if (!existsSync(folder) || !statSync(folder).isDirectory())
    throw new UsageError(
      `${folder} is not a folder: give the data directory of a stopped learner, such as data/learner-1`,
    );
  requireComplete(folder);
  // Before the lock, which would leave a trace in a folder that is none of ours.
  requireReplicaIn(folder);
  return lockToRead(folder);
}

export function disputedIn(folder: string): Disputed[] {
  try {
    return readList(folder, DISPUTED);
  } catch (error) {
    throw new SynodError(
      'DATA_LOSS',
      `${folder}/${DISPUTED.file}, ${DISPUTED.what}, cannot be read: ${messageOf(error)}. Restore from another learner, or move the file away`,
    );
  }
}

/** With a mistyped name, the log that was meant would be restored. Closes the store if it throws. */
async function requireKnown(store: Replica, without: readonly string[]): Promise<void> {
  const known = new Set([...store.logs(), ...store.stopped()].map(({ log }) => asLeftOut(log)));
  // `#7` stands for a log whose name cannot be read.
  const unknown = without.find((log) => !known.has(log) && !/^#\d+$/.test(log));
  if (unknown === undefined) return;
  await store.close();
  throw new UsageError(`--without ${JSON.stringify(unknown)}: this learner has no such log. Nothing was restored`);
}
