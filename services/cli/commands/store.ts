/** `synodctl store`: the stores for clients of etcd. */
import { ClientError, clientHeader } from '../../../shared/client/index.ts';
import { decodeJson, encodeJson } from '../../../shared/machine/json.ts';
import { DEFAULT_STORE } from '../../../shared/machine/stores.ts';
import type {
  StoreEntry,
  StoreLimits,
  StoresCommand,
  StoresList,
  StoresResult,
} from '../../../shared/machine/stores.ts';
import { sizeText, urlAbove } from '../../../shared/platform/config/values.ts';
import { LearnerServiceService } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import { ask, OK, parseDuration, parseNumber, parseSize } from '../context.ts';
import type { Context } from '../context.ts';
import { ageText, table } from '../table.ts';
import { askBytes, executeAsSeen } from './machine.ts';

export interface StoreOptions {
  readonly quota?: string;
  readonly keepTime?: string;
  readonly keepRevisions?: string;
}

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
  const urls = await defaultUrls(context);
  const all = [DEFAULT_STORE, ...stores];
  if (context.json) for (const store of all) context.io.out(JSON.stringify(plain(store, urls)));
  else
    for (const line of table(
      ['store', 'clients connect to', 'limits'],
      all.map((store) => cells(store, urls)),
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
  const urls = 'delete' in command ? [] : await defaultUrls(context);
  if (context.json) context.io.out(JSON.stringify(plain(store, urls)));
  else if ('delete' in command) context.io.out(`store ${store.name} is deleted, with all its keys`);
  else if ('set' in command) context.io.out(`limits of store ${store.name}: ${limitsText(store)}`);
  else context.io.out(`store ${store.name}: ${placeText(store, urls)}`);
  return OK;
}

/** Where clients reach the default store, at each learner that serves it and answers. */
async function defaultUrls(context: Context): Promise<string[]> {
  const asked = context.endpoints.reachable('learner').map(async (address) => {
    const request = { header: clientHeader() };
    const { status } = LearnerServiceService;
    const { etcdUrl } = await ask(context, 'learner', address, status, request, context.timeoutMs);
    return etcdUrl;
  });
  const answers = await Promise.allSettled(asked);
  return answers.flatMap((each) => (each.status === 'fulfilled' && each.value !== '' ? [each.value] : []));
}

function urlsOf({ port }: StoreEntry, urls: readonly string[]): string[] {
  return urls.map((url) => urlAbove(url, port));
}

function placeText(store: StoreEntry, urls: readonly string[]): string {
  if (urls.length > 0) return urlsOf(store, urls).join(',');
  return 'no learner serves clients of etcd; start them with --etcd-listen';
}

function plain(store: StoreEntry, urls: readonly string[]): object {
  const { name, quota = null, keepMs = null, keepRevisions = null } = store;
  return { name, urls: urlsOf(store, urls), quota, keepMs, keepRevisions };
}

function cells(store: StoreEntry, urls: readonly string[]): string[] {
  return [store.name, placeText(store, urls), limitsText(store)];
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
