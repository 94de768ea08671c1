/**
 * Creates the data of a new cluster from a backup. The backup is replayed into the new cluster's learner; the remaining
 * steps are those of `cluster restore`.
 */
import { SynodError } from '#shared/base/errors.ts';
import { isoTime } from '#shared/backup/catalog.ts';
import type { Catalog } from '#shared/backup/catalog.ts';
import { reachedRevisions } from '#shared/backup/reached.ts';
import { rebuild } from '#shared/backup/restore.ts';
import type { Rebuild } from '#shared/backup/restore.ts';
import { logOfStore, wayTo } from '#shared/backup/store-at.ts';
import type { StoreQuestion } from '#shared/backup/store-at.ts';
import { storeNumber } from '#shared/kv/log.ts';
import { RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { isStoreLog, lastStoreIn } from '#shared/machine/stores.ts';
import type { Placement } from '#shared/membership/groups.ts';
import { countText } from '#shared/ops/text.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { next } from '../restore/run.ts';
import { EXIT, nothingDone } from '../exit.ts';
import { describePlaced, listStores, placeStores } from '../restore/stores.ts';
import type { PlacedStore } from '../restore/stores.ts';
import { parsePlan, requireEmpty } from '../restore/plan.ts';
import { copyRows, finishReopened, writeCluster } from '../restore/write.ts';
import type { Fill, Filled } from '../restore/write.ts';
import type { RestoreFlags } from '../restore/flags.ts';
import type { Output } from '../output.ts';

export async function restoreAsCluster(
  catalog: Catalog,
  question: StoreQuestion & Pick<Rebuild, 'wants'>,
  options: RestoreFlags,
  { io, print }: Output,
): Promise<number> {
  const plan = parsePlan({ cluster: 'new', ...options });
  const { learner = 1 } = plan;
  // R7: the new cluster needs a new id. Members of two clusters with the same id would accept each other as peers.
  if (plan.cluster === catalog.cluster)
    throw new SynodError('FAILED_PRECONDITION', `--cluster ${plan.cluster} is the id of the old cluster: give another`);
  requireEmpty(plan, learner);
  const way = await wayTo(catalog, question.point, await logOfStore(catalog, question));
  const reached = question.point === 'newest' ? new Map<string, number>() : await reachedRevisions(catalog, io.signal);
  let found = { time: '', logs: {}, revisions: {}, placed: [] as readonly PlacedStore[] };
  const fill: Fill = async (directory, identity, finish) => {
    const contents = await rebuild(
      catalog,
      { ...question, ...way, into: { directory, identity } },
      async ({ store, point, replay }) => {
        const filled = { ...(await prepareContents(store, replay.placements)), reached };
        if (way.upTo !== undefined && way.upTo.revision > 1 && !filled.ends.has(way.upTo.log))
          throw new SynodError('OUT_OF_RANGE', 'the store was deleted right after that revision: use --into-store');
        const stores = [...filled.ends.keys()].filter(isStoreLog);
        const revisions = Object.fromEntries(stores.map((log) => [log, store.storeRevision(log)]));
        found = { time: isoTime(point.time), logs: Object.fromEntries(filled.ends), revisions, placed: filled.placed };
        if (way.upTo === undefined) await finish(store, filled);
        return filled;
      },
    );
    // A replica that was opened to stop at a revision applies no further commands, so reopen it for the final ones.
    if (way.upTo !== undefined) await finishReopened(directory, identity, finish, contents);
  };
  await writeCluster(plan, fill, learner, io).catch((error: unknown) => {
    throw io.signal.aborted ? nothingDone() : error;
  });
  const lines = [
    `Restored as of ${found.time}: ${countText(Object.keys(found.logs).length, 'log')} (--json lists where each ends).`,
    ...Object.entries(found.revisions).map(
      ([log, revision]) =>
        `Store ${String(storeNumber(log))} has the keys of revision ${String(revision)}, and goes on far above it.`,
    ),
    'Before anything is written, set back the slots that subscribers have saved. Restart all clients. The new cluster needs a backup of its own.',
    ...describePlaced(found.placed),
    ...next(plan, learner),
  ];
  print({ ...plan, learner, ...found }, () => lines);
  return EXIT.ok;
}

async function prepareContents(store: Replica, placements: readonly Placement[]): Promise<Filled> {
  // Drop the logs of stores that are not on the list of stores yet: a learner may apply a store's first command before
  // the command that creates the store.
  const last = store.view(STORES_LOG, lastStoreIn);
  for (const log of [...store.names()]) if ((storeNumber(log) ?? 0) > last) store.end(log);
  const ends = new Map([...store.logs()].map(({ log, next: end }) => [log, end]));
  const hasLimits = ends.has(RETENTION_LOG);
  // Copy the retention log onto itself, which lowers each retention limit that lies above the end of its log.
  if (hasLimits) await copyRows({ store, ends }, store, RETENTION_LOG);
  const placed = placeStores(listStores(store), placements);
  return { ends, ended: hasLimits ? [...store.tombstones()] : [], relisted: undefined, placed };
}
