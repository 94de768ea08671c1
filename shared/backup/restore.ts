/** Rebuilds a learner's database from a backup, with the cluster's logs as they were at a given point. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { MACHINES, machinesByLog } from '#shared/machine/machines.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import { fillAndClose } from '#shared/replica/lmdb/fill.ts';
import { openReplica } from '#shared/replica/lmdb/open.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ReplicaIdentity } from '#shared/replica/types.ts';
import { isoTime } from './catalog.ts';
import type { Catalog, Segment } from './catalog.ts';
import { fetchAhead } from './fetch-ahead.ts';
import { isLost } from './file.ts';
import { Replay } from './replay.ts';
import type { ReplayOptions } from './replay.ts';
import type { Route } from './route.ts';

/** Options common to all operations that replay a backup. */
export interface Work {
  /** The state machines, by name. Default: the built-in ones. */
  readonly machines?: ReadonlyMap<string, StateMachine> | undefined;
  /** The parent of the temporary directory. Default: the system's. */
  readonly scratch?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Called often, with the bytes read so far and the estimated total. */
  readonly onProgress?: ((bytes: number, all: number) => void) | undefined;
}

export interface Rebuild extends Work, Pick<ReplayOptions, 'wants' | 'expected'> {
  readonly route: Route;
  /** Stops the store with this log at this revision, and all other logs at the end of the segment that contains it. */
  readonly upTo?: { readonly log: string; readonly revision: number } | undefined;
  /** Where to build the database. Default: a temporary directory, which is removed afterwards. */
  readonly into?: { readonly directory: string; readonly identity: ReplicaIdentity };
}

export interface Rebuilt {
  readonly store: Replica;
  /** The last segment that was replayed. */
  readonly point: Segment;
  readonly replay: Replay;
}

const SCRATCH_IDENTITY: ReplicaIdentity = { cluster: 'scratch', learner: '1', disk: '0'.repeat(32) };

/**
 * Replays the route, and calls `use` with the result, which is valid only during that call. Rejects with DATA_LOSS or
 * NOT_FOUND for a damaged or missing file, and with OUT_OF_RANGE if the revision is not in the backup.
 */
export async function rebuild<T>(
  catalog: Catalog,
  how: Rebuild,
  use: (rebuilt: Rebuilt) => Promise<T> | T,
): Promise<T> {
  const { upTo, machines = MACHINES } = how;
  const { directory, identity } = how.into ?? { directory: await scratchIn(how.scratch), identity: SCRATCH_IDENTITY };
  try {
    const opened = await openReplica({ directory, identity, machineOf: machinesByLog(machines), upTo });
    return await fillAndClose(opened, async (store) => use(await fill(catalog, store, how)));
  } finally {
    if (how.into === undefined) await rm(directory, { recursive: true, force: true });
  }
}

/** Creates a temporary directory that only the current user can access. */
function scratchIn(parent = tmpdir()): Promise<string> {
  return mkdtemp(join(parent, 'synod-backup-')).catch((error: unknown) => {
    throw new SynodError('FAILED_PRECONDITION', `no scratch directory can be made in ${parent}: ${messageOf(error)}`);
  });
}

async function fill(catalog: Catalog, store: Replica, how: Rebuild): Promise<Rebuilt> {
  const { route, upTo, onProgress } = how;
  const { base, segments } = route;
  const all = segments.reduce((sum, { bytes }) => sum + bytes, base.bytes);
  let read = 0;
  const revision = (): number => (upTo === undefined ? 0 : store.storeRevision(upTo.log));
  const isReached = (): boolean => upTo !== undefined && revision() >= upTo.revision;
  const replay = new Replay(catalog, store, {
    ...how,
    isDone: (log) => log === upTo?.log && isReached(),
    onRead: (bytes) => onProgress?.((read += bytes), all),
  });
  await replay
    .take(base.name)
    .catch(advise('If that file is moved away, an earlier snapshot is used, if there is one'));
  for (const log of how.expected?.keys() ?? []) replay.compare(log);
  let point: Segment | undefined;
  for await (const [segment, target] of fetchAhead(catalog.target, segments)) {
    const before = point && `The last point before it: ${catalog.timeFlag} ${isoTime(point.time)}`;
    await replay.take(segment.name, target).catch(advise(before ?? 'The snapshot before it cannot be used without it'));
    if (segment.name < base.point.name) continue;
    point = segment;
    if (isReached()) break;
  }
  if (upTo !== undefined && revision() !== upTo.revision) {
    const why = isReached()
      ? `the store skipped it, and went on at revision ${revision()}`
      : `the store gets as far as revision ${revision()}, and ${route.end}`;
    throw new SynodError('OUT_OF_RANGE', `revision ${upTo.revision} cannot be restored: ${why}`);
  }
  replay.settle();
  await store.save();
  return { store, point: point ?? base.point, replay };
}

function advise(advice: string): (error: unknown) => never {
  return (error) => {
    throw isLost(error) ? new SynodError(error.code, `${error.message}. ${advice}`, 'none', error) : error;
  };
}
