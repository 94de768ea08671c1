/** `synodctl store`: the stores for clients of etcd. */
import { ClientError } from '../../../shared/client/index.ts';
import type { SynodClient } from '../../../shared/client/index.ts';
import { DEFAULT_STORE, isPrivate, KEEP_MS_MAX, PORT_STEP } from '../../../shared/machine/stores.ts';
import type { StoreEntry, StoreLimits, StoresCommand, StoresResult } from '../../../shared/machine/stores.ts';
import { durationText, sizeText } from '../../../shared/process/config/units.ts';
import { storeLog } from '../../../shared/kv/log.ts';
import { limitAfter, OK, parseDuration, parseNumber, parseSize, withClient } from '../context.ts';
import { askLearners, listedBy, placesOf } from '../../../shared/ops/store/served.ts';
import type { Learner } from '../../../shared/ops/store/served.ts';
import type { Context } from '../context.ts';
import { DEFAULT_GROUP } from '../../../shared/membership/groups.ts';
import { certificatesIn } from '../../../shared/ops/cert/read.ts';
import { STORE_COLUMNS, storeCells, storeRows } from '../../../shared/ops/store/rows.ts';
import type { StoreRow } from '../../../shared/ops/store/rows.ts';
import { placeNew, requireGroup, unplaceDeleted } from '../store/groups.ts';
import { table } from '../../../shared/ops/table.ts';
import { bytesText, countText } from '../../../shared/ops/text.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import { confirmDeletion } from '../io.ts';
import { executeAsSeen } from './machine.ts';

export interface StoreOptions {
  readonly quota?: string;
  readonly keepTime?: string;
  readonly keepRevisions?: string;
  readonly rate?: string;
  readonly group?: string;
  readonly owner?: string;
  readonly ca?: string;
  readonly portOffset?: string;
  readonly yes?: boolean;
}

const MACHINE = 'stores';

export async function createStore(name: string, options: StoreOptions, context: Context): Promise<number> {
  const { portOffset, group = DEFAULT_GROUP, owner } = options;
  const port = portOffset === undefined ? {} : { port: parseNumber(portOffset, '--port-offset', PORT_STEP) };
  const limits = parseLimits(options)({});
  const privacy = { owner, ca: readAuthorities(options.ca) };
  if (isPrivate(privacy)) await requireTls(context);
  if (options.group !== undefined) await requireGroup(group, context);
  return change('create', () => ({ create: name, ...port, ...limits, ...privacy }), context, group);
}

export function setStore(name: string, options: StoreOptions, context: Context): Promise<number> {
  if ((options.quota ?? options.keepTime ?? options.keepRevisions ?? options.rate ?? options.ca) === undefined)
    throw new UsageError('name a limit: --quota, --keep-time, --keep-revisions or --rate. The value none lifts it');
  const ca = readAuthorities(options.ca);
  const applyTo = parseLimits(options);
  // The state machine replaces all limits, so the command repeats those that are to stay.
  const prepare = async (client: SynodClient): Promise<StoresCommand> => {
    const { stores } = await listedBy(client);
    const store = stores.find((each) => each.name === name);
    // The clients that are connected now would stay, and a tenant would get the metrics of the learners.
    if (ca !== undefined && store !== undefined && store.ca === undefined)
      throw new UsageError(`store ${name} has no authority of its own to replace: only store create gives it one`);
    return { set: name, ...applyTo(store ?? {}), ca };
  };
  return change('set', prepare, context);
}

export function deleteStore(name: string, { yes }: StoreOptions, context: Context): Promise<number> {
  const prepare = async (client: SynodClient): Promise<StoresCommand> => {
    const { stores, cluster } = await listedBy(client);
    const store = stores.find((each) => each.name === name);
    // The state machine refuses any other name, and says why.
    if (store !== undefined) await confirmDeletion(context.io, yes, () => describeLoss(store, cluster, context));
    return { delete: name };
  };
  return change('delete', prepare, context);
}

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

export async function listStores(context: Context): Promise<number> {
  const { stores, cluster } = await withClient(context, ['learner'], (client) => listedBy(client));
  const learners = await askLearners(context, cluster, context.io.signal);
  context.io.signal.throwIfAborted();
  const all = [DEFAULT_STORE, ...stores];
  const rows = storeRows(learners.filter(({ isOther }) => isOther !== true)).filter((row) =>
    all.some(({ number }) => number === row.number),
  );
  const lines = context.json
    ? all.map((store) =>
        JSON.stringify({ ...plain(store, learners), ...figuresOf(rows.find(({ number }) => number === store.number)) }),
      )
    : [
        ...table(
          ['store', 'clients connect to', 'limits', 'log'],
          all.map((store) => cells(store, learners)),
        ),
        ...(rows.length === 0 ? [] : ['', ...table(STORE_COLUMNS, rows.map(storeCells))]),
      ];
  for (const line of lines) context.io.out(line);
  return OK;
}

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
  // A creation is also late if another store was deleted meanwhile. It is safe to try again, since it destroys nothing.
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
  // After Ctrl-C the outcome is known, but not all learners have said where they serve the store.
  const isCutShort = context.io.signal.aborted;
  if (context.json) context.io.out(JSON.stringify(plain(store, isCutShort ? undefined : learners)));
  else if (kind === 'delete')
    context.io.out(
      `store ${store.name} is deleted; learners remove its keys when they end its log. Its port is used again only by store create --port-offset ${store.port}`,
    );
  else if (kind === 'set') context.io.out(`limits of store ${store.name}: ${limitsText(store)}`);
  else if (isCutShort) context.io.out(`store ${store.name} is created; synodctl store list shows its addresses`);
  else context.io.out(`store ${store.name}: ${placeText(store, learners)}`);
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

/** `quota` is the store's own limit, or null, so the one in force has another name. */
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

/** Returns a function that applies the flags to a store's present limits. Throws UsageError. */
function parseLimits(options: StoreOptions): (present: StoreLimits) => StoreLimits {
  const quota = limitAfter(options.quota, (given) => parseSize(given, '--quota', 1024 * 1024));
  const time = limitAfter(options.keepTime, (given) => parseDuration(given, '--keep-time', 1_000, KEEP_MS_MAX));
  const revisions = limitAfter(options.keepRevisions, (given) => parseNumber(given, '--keep-revisions', 1));
  const rate = limitAfter(options.rate, (given) => parseNumber(given, '--rate', 1));
  return (present) => ({
    rate: rate(present.rate),
    quota: quota(present.quota),
    keepMs: time(present.keepMs),
    keepRevisions: revisions(present.keepRevisions),
  });
}
