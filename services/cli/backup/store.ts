/** Restores one store from a backup into a running cluster, in the same way as `snapshot restore` installs a file. */
import { Readable } from 'node:stream';
import { SynodError } from '#shared/base/errors.ts';
import { isoTime } from '#shared/backup/catalog.ts';
import type { Catalog } from '#shared/backup/catalog.ts';
import { reachedRevisions } from '#shared/backup/reached.ts';
import { withStoreAt } from '#shared/backup/store-at.ts';
import type { StoreAt, StoreQuestion } from '#shared/backup/store-at.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { withStore } from '#shared/client/store/client.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { DEFAULT_STORE, isPrivate } from '#shared/machine/stores.ts';
import type { StoreEntry, StoresResult } from '#shared/machine/stores.ts';
import { DEFAULT_GROUP } from '#shared/membership/groups.ts';
import { askLearners, listStores, placesOf } from '#shared/ops/store/served.ts';
import { executeAsSeen } from '../commands/machine.ts';
import { readCopyOptions, report } from '../commands/snapshot.ts';
import { contextOf, withClient } from '../context.ts';
import type { CommonOptions, Context } from '../context.ts';
import type { Io } from '../io.ts';
import { settingsOf } from '../restore/stores.ts';
import { copy } from '../store/copy.ts';
import { placeNew } from '../store/groups.ts';
import { storeContextOf } from '../store/place.ts';

interface Options extends CommonOptions {
  /** The name of the store to restore into. */
  readonly name: string;
  readonly replace?: boolean;
}

export async function restoreAsStore(
  catalog: Catalog,
  question: StoreQuestion,
  options: Options,
  io: Io,
): Promise<number> {
  const context = await contextOf(options, io);
  // Contact the cluster before the replay, which may take minutes, so that a wrong address is reported immediately.
  await withClient(context, ['learner'], (client) => listStores(client));
  return withStoreAt(catalog, question, async (found, log, entry, group) => {
    const reached = question.point === 'newest' ? undefined : (await reachedRevisions(catalog, io.signal)).get(log);
    const endpoint = (await findOrCreateStore(options.name, entry, group, context)).join(',');
    const [time, { revision }] = [isoTime(found.time), found];
    context.print(
      { store: options.name, endpoint, from: { time, revision } },
      () => `Store ${options.name} (${endpoint}) gets the state of revision ${revision}, as of ${time}.`,
    );
    const env = { ...io.env, SYNOD_SECRET: options.secret ?? io.env['SYNOD_SECRET'] };
    const target = await storeContextOf({ ...options, endpoint }, { ...io, env });
    const how = await readCopyOptions(options, io, []);
    const records = Readable.from(recordsOf(found, Math.max(revision, reached ?? 0)));
    return report(await withStore(target.place, (client) => copy(records, client, how, target)), target);
  });
}

/**
 * Yields the store's records with the origin's revision set to `reached`, so that the restored store continues above
 * that revision.
 */
function* recordsOf(found: StoreAt, reached: number): Generator<Recorded> {
  for (const record of found.records())
    yield record.$case === 'origin' ? { ...record, value: { ...record.value, revision: BigInt(reached) } } : record;
}

/**
 * Returns the URLs of the store called `name`. A missing store is created with the limits, owner and certificate
 * authority of `source`, and in `group` if the cluster has that group. An existing store keeps its own settings.
 *
 * `source` is undefined if the backed-up store was not on the list of stores at the restored point.
 */
async function findOrCreateStore(
  name: string,
  source: StoreEntry | undefined,
  group: string,
  context: Context,
): Promise<string[]> {
  const { signal } = context.io;
  let list = 0;
  const create = async (client: SynodClient, cluster: string): Promise<void> => {
    if (source === undefined)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `the source was created or deleted in that second, so the backup cannot tell whether it was private. Create the store first: synodctl store create ${name}`,
      );
    const learners = await askLearners(context, cluster, signal);
    if (isPrivate(source) && learners.some(({ stores }) => stores.some(({ url }) => url.startsWith('http:'))))
      throw new SynodError(
        'FAILED_PRECONDITION',
        `store ${source.name} is private, which needs TLS, and this cluster serves stores without it`,
      );
    const answer = (await executeAsSeen(
      client,
      'stores',
      () => ({ create: name, ...settingsOf(source) }),
      context,
    )) as StoresResult;
    if ('refused' in answer) throw new SynodError('FAILED_PRECONDITION', answer.refused);
    if ('store' in answer && group !== DEFAULT_GROUP && learners.some((learner) => learner.group === group))
      list = await placeNew(answer.store, group, context);
  };
  const { store, cluster } = await withClient(context, ['learner'], async (client) => {
    for (;;) {
      const listed = await listStores(client);
      const known: StoreEntry | undefined = [DEFAULT_STORE, ...listed.stores].find((each) => each.name === name);
      if (known !== undefined) return { store: known, cluster: listed.cluster };
      await create(client, listed.cluster);
    }
  });
  if (source !== undefined && isPrivate(source) && !isPrivate(store))
    throw new SynodError(
      'FAILED_PRECONDITION',
      `store ${source.name} is private in the backup, and store ${name} is open. Name a private store, or one that does not exist yet`,
    );
  const { urls, notServed } = placesOf(store, await askLearners(context, cluster, signal, store, list));
  if (urls.length > 0) return urls;
  const why = notServed.join('; ') || 'no learner serves clients of etcd';
  throw new SynodError('UNAVAILABLE', `store ${name} exists, but nothing can be written to it: ${why}`);
}
