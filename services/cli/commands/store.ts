/** `synodctl store` creates, changes, lists and deletes the stores for etcd clients. */
import { ClientError } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { DEFAULT_STORE, isPrivate, KEEP_MS_MAX, PORT_STEP } from '#shared/machine/stores.ts';
import type { StoreEntry, StoreLimits, StoresCommand, StoresResult } from '#shared/machine/stores.ts';
import { durationText, sizeText } from '#shared/process/config/units.ts';
import { storeLog } from '#shared/kv/log.ts';
import { OK, withClient } from '../context.ts';
import { askLearners, listStores, placesOf } from '#shared/ops/store/served.ts';
import type { Learner } from '#shared/ops/store/served.ts';
import type { Context } from '../context.ts';
import { DEFAULT_GROUP } from '#shared/membership/groups.ts';
import { certificatesIn } from '#shared/ops/cert/read.ts';
import { STORE_COLUMNS, storeCells, storeRows } from '#shared/ops/store/rows.ts';
import type { StoreRow } from '#shared/ops/store/rows.ts';
import { placeNew, requireGroup, unplaceDeleted } from '../store/groups.ts';
import { table } from '#shared/ops/table.ts';
import { bytesText, countText } from '#shared/ops/text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { confirmDeletion } from '../io.ts';
import { executeAsSeen } from './machine.ts';
import { moveStoreCommand } from './store-move.ts';
import { clusterCommand, group } from '../declare.ts';
import { syntax } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { wholeNumber, duration, orNone, applyLimit, size } from '../parse.ts';

const LIMIT_FLAGS = syntax()
  .option(
    '--quota <size>',
    'maximum size of the keys and values; above it, the store refuses to grow',
    orNone(size('--quota', 1024 * 1024)),
  )
  .option(
    '--keep-time <time>',
    'how long earlier revisions stay readable, such as 1h',
    orNone(duration('--keep-time', 1_000, KEEP_MS_MAX)),
  )
  .option(
    '--keep-revisions <n>',
    'how many of the latest revisions stay readable',
    orNone(wholeNumber('--keep-revisions', 1)),
  )
  .option(
    '--rate <n>',
    'maximum writes per second at each learner; further writes fail with "too many requests"',
    orNone(wholeNumber('--rate', 1)),
  )
  .option(
    '--ca <file>',
    "the store's own CA certificates: only clients that they have signed, and operators, can connect",
  );

const MACHINE = 'stores';

const create = clusterCommand({
  name: 'create',
  summary: 'Create an empty store, and print where its clients connect.',
  examples: [
    'synodctl store create orders',
    'synodctl store create tests --quota 64MiB --keep-revisions 1000',
    'synodctl store create shop --group large --owner ann',
  ],
  takes: syntax(LIMIT_FLAGS)
    .argument('<name>')
    .option('--group <name>', 'the group of learners that holds the store (default: default)')
    .option('--owner <name>', 'turn authentication on, and make the holder of the certificate with this name root')
    .option(
      '--port-offset <n>',
      "reuse the port of a deleted store, n above the default store's port (default: a port that was never used)",
      wholeNumber('--port-offset', PORT_STEP),
    ),
  async run([name], options, context) {
    const { portOffset, group = DEFAULT_GROUP, owner } = options;
    const port = portOffset === undefined ? {} : { port: portOffset };
    const limits = applyLimits(options, {});
    const privacy = { owner, ca: readAuthorities(options.ca) };
    if (isPrivate(privacy)) await requireTls(context);
    if (options.group !== undefined) await requireGroup(group, context);
    return change('create', () => ({ create: name, ...port, ...limits, ...privacy }), context, group);
  },
});

const set = clusterCommand({
  name: 'set',
  summary: 'Change the limits of a store.',
  details:
    "A limit that you do not give stays as it is; the value none removes a limit, so that the learners' setting applies.",
  examples: ['synodctl store set orders --quota 4GiB', 'synodctl store set orders --keep-revisions none'],
  takes: syntax(LIMIT_FLAGS).argument('<name>'),
  run([name], options, context) {
    if ((options.quota ?? options.keepTime ?? options.keepRevisions ?? options.rate ?? options.ca) === undefined)
      throw new UsageError('name a limit: --quota, --keep-time, --keep-revisions or --rate. The value none lifts it');
    const ca = readAuthorities(options.ca);

    // The state machine replaces all limits, so the command repeats those that are to stay.
    const prepare = async (client: SynodClient): Promise<StoresCommand> => {
      const { stores } = await listStores(client);
      const store = stores.find((each) => each.name === name);
      // An open store cannot get its own CA later: clients that are already connected would stay connected, and a
      // tenant would get the learners' metrics.
      if (ca !== undefined && store !== undefined && store.ca === undefined)
        throw new UsageError(`store ${name} has no authority of its own to replace: only store create gives it one`);
      return { set: name, ...applyLimits(options, store ?? {}), ca };
    };
    return change('set', prepare, context);
  },
});

const remove = clusterCommand({
  name: 'delete',
  summary: 'Permanently delete a store with all its keys.',
  examples: ['synodctl store delete tests'],
  takes: syntax().argument('<name>').option('--yes', 'do not ask for confirmation at a terminal'),
  run([name], { yes }, context) {
    const prepare = async (client: SynodClient): Promise<StoresCommand> => {
      const { stores, cluster } = await listStores(client);
      const store = stores.find((each) => each.name === name);
      // If there is no such store, send the command anyway: the state machine refuses it with the reason.
      if (store !== undefined) await confirmDeletion(context.io, yes, () => describeLoss(store, cluster, context));
      return { delete: name };
    };
    return change('delete', prepare, context);
  },
});

function readAuthorities(file: string | undefined): string | undefined {
  const certificates = file === undefined ? undefined : certificatesIn(file);
  if (certificates?.some(({ ca }) => !ca) === true)
    throw new UsageError(`--ca must have only certificates of authorities, and ${String(file)} has another one`);
  return certificates?.map(String).join('');
}

async function requireTls(context: Context): Promise<void> {
  const urls = (await askLearners(context, '', context.io.signal)).flatMap(({ stores }) =>
    stores.map(({ url }) => url),
  );
  const plain = urls.find((url) => url.startsWith('http:'));
  if (plain !== undefined)
    throw new UsageError(`--owner and --ca need TLS, and ${plain} has none: see docs/run/tenants.md`);
}

async function describeLoss({ name, number }: StoreEntry, cluster: string, context: Context): Promise<string> {
  const learners = await askLearners(context, cluster, context.io.signal);
  const sizes = learners
    .flatMap(({ stores, isOther }) => (isOther === true ? [] : stores))
    .flatMap((store) => (store.number === number ? (store.bytes ?? []) : []));
  const size =
    sizes.length === 0
      ? `No learner reports the size of store ${name}`
      : `Store ${name} holds ${bytesText(Math.max(...sizes))} of keys and values, with their history`;
  return `${size}. All its keys, leases and users will be deleted for good.`;
}

const list = clusterCommand({
  name: 'list',
  summary: 'List the stores, with their addresses, groups, sizes and request rates.',
  examples: ['synodctl store list'],
  takes: syntax(),
  async run(_args, _flags, context) {
    const { stores, cluster } = await withClient(context, ['learner'], (client) => listStores(client));
    const learners = await askLearners(context, cluster, context.io.signal);
    context.io.signal.throwIfAborted();
    const all = [DEFAULT_STORE, ...stores];
    const rows = storeRows(learners.filter(({ isOther }) => isOther !== true)).filter((row) =>
      all.some(({ number }) => number === row.number),
    );
    context.print(
      all.map((store) => ({
        ...plain(store, learners),
        ...figuresOf(rows.find(({ number }) => number === store.number)),
      })),
      () => [
        ...table(
          ['store', 'clients connect to', 'limits', 'log'],
          all.map((store) => cells(store, learners)),
        ),
        ...(rows.length === 0 ? [] : ['', ...table(STORE_COLUMNS, rows.map(storeCells))]),
      ],
    );
    return OK;
  },
});

export const storeCommands = group(
  'store',
  'Manage the stores for etcd clients; each has its own keys, users, leader and port.',
  [create, set, moveStoreCommand, list, remove],
);

async function change(
  kind: 'create' | 'set' | 'delete',
  prepare: (client: SynodClient) => StoresCommand | Promise<StoresCommand>,
  context: Context,
  group = DEFAULT_GROUP,
): Promise<number> {
  const { answer, cluster } = await withClient(context, ['learner'], async (client) => ({
    answer: (await executeAsSeen(client, MACHINE, () => prepare(client), context)) as StoresResult,
    cluster: client.cluster,
  }));
  // `late` means that the list of stores changed after it was read, for example because another store was deleted. A
  // creation destroys nothing, so it is safe to retry.
  if ('late' in answer && kind === 'create') return change(kind, prepare, context, group);
  // This also runs for a store that is gone already, so that the same command finishes an interrupted deletion.
  if (kind === 'delete') await unplaceDeleted(context);
  if ('refused' in answer) throw new ClientError('FAILED_PRECONDITION', answer.refused, 'none');
  const { store } = answer;
  const list = group === DEFAULT_GROUP ? 0 : await placeNew(store, group, context);
  const isPlaceShown = kind === 'create' || (kind === 'set' && context.json);
  const learners = isPlaceShown
    ? await askLearners(context, cluster, context.io.signal, kind === 'create' ? store : undefined, list)
    : [];
  // After Ctrl-C the change is done, but some learners may not have reported the store's address yet, so print no
  // addresses.
  const isCutShort = context.io.signal.aborted;
  context.print(plain(store, isCutShort ? undefined : learners), () => {
    if (kind === 'delete')
      return `store ${store.name} is deleted; learners remove its keys when they end its log. Its port is used again only by store create --port-offset ${store.port}`;
    if (kind === 'set') return `limits of store ${store.name}: ${limitsText(store)}`;
    if (isCutShort) return `store ${store.name} is created; synodctl store list shows its addresses`;
    return `store ${store.name}: ${placeText(store, learners)}`;
  });
  return OK;
}

function placeText(store: StoreEntry, learners: readonly Learner[]): string {
  if (learners.length === 0)
    return 'no learner says that it serves clients of etcd; start them with --etcd-listen, or update them';
  const { urls, notServed } = placesOf(store, learners);
  return (
    [urls.join(','), ...notServed.map((why) => `(${why})`)].join(' ').trim() ||
    'no learner of its group answers: start one, with its --group'
  );
}

function plain(store: StoreEntry, learners: readonly Learner[] | undefined): object {
  const { name, quota = null, keepMs = null, keepRevisions = null, rate = null, owner = null } = store;
  return {
    name,
    log: storeLog(store.number),
    portOffset: store.port,
    ...(learners && placesOf(store, learners)),
    quota,
    keepMs,
    keepRevisions,
    rate,
    owner,
    hasOwnCa: store.ca !== undefined,
  };
}

/**
 * Returns a store's usage for the JSON output. The effective quota is called `bytesMax`, because `quota` is the store's
 * own limit, which may be null.
 */
function figuresOf(row: StoreRow | undefined): object {
  if (row === undefined) return {};
  const {
    group,
    movingTo,
    keys,
    bytes,
    quota: bytesMax,
    alarms,
    writesPerSecond,
    readsPerSecond,
    refusedPerSecond,
  } = row;
  return { group, movingTo, keys, bytes, bytesMax, alarms, writesPerSecond, readsPerSecond, refusedPerSecond };
}

function cells(store: StoreEntry, learners: readonly Learner[]): string[] {
  return [store.name, placeText(store, learners), limitsText(store), storeLog(store.number)];
}

function limitsText({ quota, keepMs, keepRevisions, rate, owner, ca }: StoreEntry): string {
  const limits = [
    ...(quota === undefined ? [] : [sizeText(quota)]),
    ...(keepMs === undefined ? [] : [`revisions of ${durationText(keepMs)}`]),
    ...(keepRevisions === undefined ? [] : [countText(keepRevisions, 'revision')]),
    ...(rate === undefined ? [] : [`${countText(rate, 'write')} a second`]),
  ];
  const privacy = [
    ...(owner === undefined ? [] : [`owner ${owner}`]),
    ...(ca === undefined ? [] : ['its own authority']),
  ];
  return [limits.join(', ') || 'as set at the learners', ...privacy].join('; ');
}

function applyLimits(flags: FlagsOf<typeof LIMIT_FLAGS>, present: StoreLimits): StoreLimits {
  return {
    rate: applyLimit(flags.rate, present.rate),
    quota: applyLimit(flags.quota, present.quota),
    keepMs: applyLimit(flags.keepTime, present.keepMs),
    keepRevisions: applyLimit(flags.keepRevisions, present.keepRevisions),
  };
}
