/** `synodctl store`: the stores for clients of etcd. */
import { ClientError } from '../../../shared/client/index.ts';
import { DEFAULT_STORE, KEEP_MS_MAX, PORT_STEP } from '../../../shared/machine/stores.ts';
import type { StoreEntry, StoreLimits, StoresCommand, StoresResult } from '../../../shared/machine/stores.ts';
import { durationText, sizeText } from '../../../shared/process/config/values.ts';
import { storeLog } from '../../../shared/kv/log.ts';
import { OK, parseDuration, parseNumber, parseSize, withClient } from '../context.ts';
import { askLearners, listedBy, placesOf } from '../../../shared/ops/store/served.ts';
import type { Learner } from '../../../shared/ops/store/served.ts';
import type { Context } from '../context.ts';
import { table } from '../../../shared/ops/table.ts';
import { countText } from '../../../shared/ops/text.ts';
import { executeAsSeen } from './machine.ts';

export interface StoreOptions {
  readonly quota?: string;
  readonly keepTime?: string;
  readonly keepRevisions?: string;
  readonly portOffset?: string;
}

const MACHINE = 'stores';

export function createStore(name: string, options: StoreOptions, context: Context): Promise<number> {
  const { portOffset } = options;
  const port = portOffset === undefined ? {} : { port: parseNumber(portOffset, '--port-offset', PORT_STEP) };
  return change({ create: name, ...port, ...limitsOf(options) }, context);
}

export function setStore(name: string, options: StoreOptions, context: Context): Promise<number> {
  return change({ set: name, ...limitsOf(options) }, context);
}

export async function deleteStore(name: string, context: Context): Promise<number> {
  return change({ delete: name }, context);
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

async function change(command: StoresCommand, context: Context): Promise<number> {
  const { answer, cluster } = await withClient(context, ['learner'], async (client) => ({
    answer: (await executeAsSeen(client, MACHINE, command, context)) as StoresResult,
    cluster: client.cluster,
  }));
  // A creation is also late if another store was deleted meanwhile. It is safe to try again, since it destroys nothing.
  if ('late' in answer && 'create' in command) return change(command, context);
  if ('refused' in answer) throw new ClientError('FAILED_PRECONDITION', answer.refused, 'none');
  const { store } = answer;
  const isPlaceShown = 'create' in command || ('set' in command && context.json);
  const learners = isPlaceShown
    ? await askLearners(context, cluster, context.io.signal, 'create' in command ? store : undefined)
    : [];
  // After Ctrl-C the outcome is known, but not all learners have said where they serve the store.
  const isCutShort = context.io.signal.aborted;
  if (context.json) context.io.out(JSON.stringify(plain(store, isCutShort ? undefined : learners)));
  else if ('delete' in command)
    context.io.out(
      `store ${store.name} is deleted; learners remove its keys when they end its log. Its port is used again only by store create --port-offset ${store.port}`,
    );
  else if ('set' in command) context.io.out(`limits of store ${store.name}: ${limitsText(store)}`);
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

function limitsOf({ quota, keepTime, keepRevisions }: StoreOptions): StoreLimits {
  return {
    ...(quota === undefined ? {} : { quota: parseSize(quota, '--quota', 1024 * 1024) }),
    ...(keepTime === undefined ? {} : { keepMs: parseDuration(keepTime, '--keep-time', 1_000, KEEP_MS_MAX) }),
    ...(keepRevisions === undefined ? {} : { keepRevisions: parseNumber(keepRevisions, '--keep-revisions', 1) }),
  };
}
