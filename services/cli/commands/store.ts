/** `synodctl store`: the stores for clients of etcd. */
import { ClientError } from '../../../shared/client/index.ts';
import type { SynodClient } from '../../../shared/client/index.ts';
import { DEFAULT_STORE, KEEP_MS_MAX, PORT_STEP } from '../../../shared/machine/stores.ts';
import type { StoreEntry, StoreLimits, StoresCommand, StoresResult } from '../../../shared/machine/stores.ts';
import { durationText, sizeText } from '../../../shared/process/config/values.ts';
import { storeLog } from '../../../shared/kv/log.ts';
import { limitAfter, OK, parseDuration, parseNumber, parseSize, withClient } from '../context.ts';
import { askLearners, listedBy, placesOf } from '../../../shared/ops/store/served.ts';
import type { Learner } from '../../../shared/ops/store/served.ts';
import type { Context } from '../context.ts';
import { table } from '../../../shared/ops/table.ts';
import { bytesText, countText } from '../../../shared/ops/text.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import { confirmDeletion } from '../io.ts';
import { executeAsSeen } from './machine.ts';

export interface StoreOptions {
  readonly quota?: string;
  readonly keepTime?: string;
  readonly keepRevisions?: string;
  readonly portOffset?: string;
  readonly yes?: boolean;
}

const MACHINE = 'stores';

export function createStore(name: string, options: StoreOptions, context: Context): Promise<number> {
  const { portOffset } = options;
  const port = portOffset === undefined ? {} : { port: parseNumber(portOffset, '--port-offset', PORT_STEP) };
  const limits = parseLimits(options)({});
  return change('create', () => ({ create: name, ...port, ...limits }), context);
}

export function setStore(name: string, options: StoreOptions, context: Context): Promise<number> {
  if ((options.quota ?? options.keepTime ?? options.keepRevisions) === undefined)
    throw new UsageError('name a limit: --quota, --keep-time or --keep-revisions. The value none lifts it');
  const applyTo = parseLimits(options);
  // The state machine replaces all limits, so the command repeats those that are to stay.
  const prepare = async (client: SynodClient): Promise<StoresCommand> => {
    const { stores } = await listedBy(client);
    return { set: name, ...applyTo(stores.find((each) => each.name === name) ?? {}) };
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
  if (context.json) for (const store of all) context.io.out(JSON.stringify(plain(store, learners)));
  else
    for (const line of table(
      ['store', 'clients connect to', 'limits', 'log'],
      all.map((store) => cells(store, learners)),
    ))
      context.io.out(line);
  return OK;
}

async function change(
  kind: 'create' | 'set' | 'delete',
  prepare: (client: SynodClient) => StoresCommand | Promise<StoresCommand>,
  context: Context,
): Promise<number> {
  const { answer, cluster } = await withClient(context, ['learner'], async (client) => ({
    answer: (await executeAsSeen(client, MACHINE, () => prepare(client), context)) as StoresResult,
    cluster: client.cluster,
  }));
  // A creation is also late if another store was deleted meanwhile. It is safe to try again, since it destroys nothing.
  if ('late' in answer && kind === 'create') return change(kind, prepare, context);
  if ('refused' in answer) throw new ClientError('FAILED_PRECONDITION', answer.refused, 'none');
  const { store } = answer;
  const isPlaceShown = kind === 'create' || (kind === 'set' && context.json);
  const learners = isPlaceShown
    ? await askLearners(context, cluster, context.io.signal, kind === 'create' ? store : undefined)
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
  return [urls.join(','), ...notServed.map((why) => `(${why})`)].join(' ').trim();
}

function plain(store: StoreEntry, learners: readonly Learner[] | undefined): object {
  const { name, quota = null, keepMs = null, keepRevisions = null } = store;
  return {
    name,
    log: storeLog(store.number),
    portOffset: store.port,
    ...(learners && placesOf(store, learners)),
    quota,
    keepMs,
    keepRevisions,
  };
}

function cells(store: StoreEntry, learners: readonly Learner[]): string[] {
  return [store.name, placeText(store, learners), limitsText(store), storeLog(store.number)];
}

function limitsText({ quota, keepMs, keepRevisions }: StoreLimits): string {
  const limits = [
    ...(quota === undefined ? [] : [sizeText(quota)]),
    ...(keepMs === undefined ? [] : [`revisions of ${durationText(keepMs)}`]),
    ...(keepRevisions === undefined ? [] : [countText(keepRevisions, 'revision')]),
  ];
  return limits.join(', ') || 'as set at the learners';
}

/** Returns a function that applies the flags to a store's present limits. Throws UsageError. */
function parseLimits(options: StoreOptions): (present: StoreLimits) => StoreLimits {
  const quota = limitAfter(options.quota, (given) => parseSize(given, '--quota', 1024 * 1024));
  const time = limitAfter(options.keepTime, (given) => parseDuration(given, '--keep-time', 1_000, KEEP_MS_MAX));
  const revisions = limitAfter(options.keepRevisions, (given) => parseNumber(given, '--keep-revisions', 1));
  return (present) => ({
    quota: quota(present.quota),
    keepMs: time(present.keepMs),
    keepRevisions: revisions(present.keepRevisions),
  });
}
