/** `synodctl store`: the stores for clients of etcd. */
import { setTimeout as sleep } from 'node:timers/promises';
import { clientHeader } from '../../../shared/client/client.ts';
import { ClientError } from '../../../shared/client/index.ts';
import { decodeJson, encodeJson } from '../../../shared/machine/json.ts';
import { DEFAULT_STORE } from '../../../shared/machine/stores.ts';
import type {
  StoreEntry,
  StoreLimits,
  StoresCommand,
  StoresList,
  StoresResult,
} from '../../../shared/machine/stores.ts';
import { sizeText } from '../../../shared/platform/config/values.ts';
import { LearnerServiceService } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import type { StoreAddress } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import { OK, parseDuration, parseNumber, parseSize } from '../context.ts';
import { ask } from '../../../shared/view/reach.ts';
import type { Context } from '../context.ts';
import { table } from '../../../shared/view/table.ts';
import { ageText } from '../../../shared/view/text.ts';
import { askBytes, executeAsSeen } from './machine.ts';

export interface StoreOptions {
  readonly quota?: string;
  readonly keepTime?: string;
  readonly keepRevisions?: string;
}

/** What one learner says of its stores. */
interface Learner {
  readonly address: string;
  readonly stores: readonly StoreAddress[];
}

const LOOK_MS = 50;
const MACHINE = 'stores';
const YEAR_MS = 365 * 24 * 3_600_000;

export function createStore(name: string, options: StoreOptions, context: Context): Promise<number> {
  return change({ create: name, ...limitsOf(options) }, context);
}

export function setStore(name: string, options: StoreOptions, context: Context): Promise<number> {
  return change({ set: name, ...limitsOf(options) }, context);
}

export async function deleteStore(name: string, context: Context): Promise<number> {
  return change({ delete: name }, context);
}

export async function listStores(context: Context): Promise<number> {
  const { stores } = decodeJson(await askBytes(MACHINE, encodeJson({}), context)) as StoresList;
  const learners = await askLearners(context);
  const all = [DEFAULT_STORE, ...stores];
  if (context.json) for (const store of all) context.io.out(JSON.stringify(plain(store, learners)));
  else
    for (const line of table(
      ['store', 'clients connect to', 'limits'],
      all.map((store) => cells(store, learners)),
    ))
      context.io.out(line);
  return OK;
}

async function change(command: StoresCommand, context: Context): Promise<number> {
  const answer = (await executeAsSeen(MACHINE, command, context)) as StoresResult;
  // A creation is also late if another store was deleted meanwhile. It is safe to try again, since it destroys nothing.
  if ('late' in answer && 'create' in command) return change(command, context);
  if ('refused' in answer) throw new ClientError('FAILED_PRECONDITION', answer.refused, 'none');
  const { store } = answer;
  const learners = 'delete' in command ? [] : await askLearners(context, 'create' in command ? store : undefined);
  if (context.json) context.io.out(JSON.stringify(plain(store, learners)));
  else if ('delete' in command) context.io.out(`store ${store.name} is deleted, with all its keys`);
  else if ('set' in command) context.io.out(`limits of store ${store.name}: ${limitsText(store)}`);
  else context.io.out(`store ${store.name}: ${placeText(store, learners)}`);
  return OK;
}

/** The learners that serve clients of etcd and answer. `awaited`: a new store, which each is given time to learn of and to try. */
async function askLearners(context: Context, awaited?: StoreEntry): Promise<Learner[]> {
  const end = performance.now() + context.timeoutMs;
  const asked = context.endpoints.reachable('learner').map(async (address) => {
    const request = { header: clientHeader() };
    const { status } = LearnerServiceService;
    for (;;) {
      const { stores } = await ask(context, 'learner', address, status, request, context.timeoutMs);
      const isTried = awaited === undefined || stores.length === 0 || triedAt(stores, awaited) !== undefined;
      if (isTried || performance.now() >= end || context.io.signal.aborted) return { address, stores };
      await sleep(LOOK_MS);
    }
  });
  const answers = await Promise.allSettled(asked);
  return answers.flatMap((each) => (each.status === 'fulfilled' && each.value.stores.length > 0 ? [each.value] : []));
}

function triedAt(stores: readonly StoreAddress[], store: StoreEntry): StoreAddress | undefined {
  return stores.find(({ number, url, failure }) => number === store.number && (url !== '' || failure !== ''));
}

/** Only a learner knows whether it has the port of a store: clients must not be sent to another program that has it. */
function placesOf(store: StoreEntry, learners: readonly Learner[]): { urls: string[]; notServed: string[] } {
  const urls: string[] = [];
  const notServed: string[] = [];
  for (const { address, stores } of learners) {
    const { url, failure } = triedAt(stores, store) ?? { url: '', failure: 'it has not opened the port yet' };
    if (url === '') notServed.push(`not served by the learner at ${address}: ${failure}`);
    else urls.push(url);
  }
  return { urls, notServed };
}

function placeText(store: StoreEntry, learners: readonly Learner[]): string {
  if (learners.length === 0)
    return 'no learner says that it serves clients of etcd; start them with --etcd-listen, or update them';
  const { urls, notServed } = placesOf(store, learners);
  return [urls.join(','), ...notServed.map((why) => `(${why})`)].join(' ').trim();
}

function plain(store: StoreEntry, learners: readonly Learner[]): object {
  const { name, quota = null, keepMs = null, keepRevisions = null } = store;
  return { name, ...placesOf(store, learners), quota, keepMs, keepRevisions };
}

function cells(store: StoreEntry, learners: readonly Learner[]): string[] {
  return [store.name, placeText(store, learners), limitsText(store)];
}

function limitsText({ quota, keepMs, keepRevisions }: StoreLimits): string {
  const limits = [
    ...(quota === undefined ? [] : [sizeText(quota)]),
    ...(keepMs === undefined ? [] : [`revisions of ${ageText(keepMs)}`]),
    ...(keepRevisions === undefined ? [] : [`${String(keepRevisions)} revisions`]),
  ];
  return limits.join(', ') || 'as set at the learners';
}

function limitsOf({ quota, keepTime, keepRevisions }: StoreOptions): StoreLimits {
  return {
    ...(quota === undefined ? {} : { quota: parseSize(quota, '--quota', 1024 * 1024) }),
    ...(keepTime === undefined ? {} : { keepMs: parseDuration(keepTime, '--keep-time', 1_000, YEAR_MS) }),
    ...(keepRevisions === undefined ? {} : { keepRevisions: parseNumber(keepRevisions, '--keep-revisions', 1) }),
  };
}
