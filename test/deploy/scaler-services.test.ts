/** Goal: each store has one Service, which follows its move. Method: rounds against an API server and learners that are plain objects. */
import { expect, test } from '@jest/globals';
import type { LearnerSet } from '../../services/scaler/kubernetes.ts';
import { StoreServices } from '../../services/scaler/store-services.ts';
import { storeLog } from '#shared/kv/log.ts';
import type { StoreEntry } from '#shared/machine/stores.ts';
import { applyChange, NO_MEMBERS } from '#shared/membership/member-list.ts';
import type { Api } from '#shared/process/kubernetes.ts';
import { silentLog } from '../support/silent-log.ts';

const SET: LearnerSet = {
  ...{ name: 'synod-learner', service: 'synod-learners', namespace: 'synod', port: 7301, replicas: 3 },
  ...{ ids: [1, 2, 3], uid: 'u', selector: { app: 'synod' } },
};
const SHOP: StoreEntry = { name: 'shop', number: 2, port: 10, from: 1 };
const LEARNERS = [1, 2, 3, 101, 102, 103].map((id) => ({
  ...({ role: 'learner', id, address: '', zone: '', isPinned: false } as const),
  group: id > 100 ? 'blue' : 'default',
}));

interface Service {
  readonly metadata: { readonly name: string };
  readonly spec: { readonly selector: Record<string, string>; readonly ports: [{ readonly targetPort: number }] };
}

function cluster() {
  const objects = new Map<string, Service>();
  const writes: string[] = [];
  const state = { stores: [SHOP] as StoreEntry[] | Error, serving: [] as number[], refused: '' };
  const api: Api = async (method, path, body) => {
    if (method === 'GET') return { status: 200, body: { items: [...objects.values()] } };
    const [, name = '', force = ''] = /services\/([^?]+)(?:.*&(force=\w+))?/.exec(path)!;
    if (name === state.refused) return { status: 409, body: { message: 'conflict' } };
    writes.push(`${method} ${name} ${force}`.trim());
    if (method === 'DELETE') objects.delete(name);
    else objects.set(name, body as Service);
    return { status: 200, body: {} };
  };
  const learners = {
    listStores: () => (state.stores instanceof Error ? Promise.reject(state.stores) : Promise.resolve(state.stores)),
    listServed: async (_: unknown, id: number) => (state.serving.includes(id) ? [SHOP.number] : []),
  };
  /** Each round is that of a scaler that has just started. It returns where each Service leads. */
  const round = async (...groups: string[]): Promise<Record<string, string>> => {
    const place = groups.length === 0 ? [] : [{ log: storeLog(SHOP.number), groups }];
    const services = new StoreServices('s', { api, readSets: async () => [SET], learners, log: silentLog });
    await services.round(applyChange(NO_MEMBERS, { add: LEARNERS, place }));
    return Object.fromEntries(
      Array.from(objects, ([name, { spec }]) => [name, `${spec.selector['synod/group']}:${spec.ports[0].targetPort}`]),
    );
  };
  return { objects, writes, state, round };
}

test('each store gets a Service at port 2379, which an uninstall removes and a calm round leaves alone', async () => {
  const { objects, writes, round } = cluster();
  expect(await round('blue')).toEqual({ 's-default': 'default:2379', 's-shop': 'blue:2389' });
  expect(objects.get('s-shop')).toMatchObject({
    metadata: { ownerReferences: [{ kind: 'StatefulSet', name: 'synod-learner', uid: 'u' }] },
    spec: { selector: { app: 'synod' }, ports: [{ port: 2379 }] },
  });
  await round('blue');
  expect(writes).toEqual(['PATCH s-default force=false', 'PATCH s-shop force=false']);
});

test('during a move it switches once all new learners serve, and goes back only when none does', async () => {
  const { state, round } = cluster();
  const groups: unknown[] = [];
  for (state.serving of [[], [101, 102], [101, 102, 103], [103], [], [103]])
    groups.push((await round('default', 'blue'))['s-shop']?.split(':')[0]);
  expect(groups).toEqual(['default', 'default', 'blue', 'blue', 'default', 'default']);
});

test.each([
  ['called off', 'default'],
  ['finished', 'blue'],
])('after a move is %s, it leads to group %s', async (_, group) => {
  const { state, round } = cluster();
  state.serving = [101, 102, 103];
  expect(await round('default', 'blue')).toMatchObject({ 's-shop': 'blue:2389' });
  expect(await round(group)).toMatchObject({ 's-shop': `${group}:2389` });
});

test('the Service of a deleted store goes, but not because no learner answers', async () => {
  const { state, round } = cluster();
  await round();
  state.stores = new Error('no learner lists the stores');
  expect(Object.keys(await round())).toEqual(['s-default', 's-shop']);
  state.stores = [];
  expect(Object.keys(await round())).toEqual(['s-default']);
});

test('a store that is created again under its name is reached at its new port', async () => {
  const { state, round } = cluster();
  await round();
  state.stores = [{ ...SHOP, number: 3, port: 20 }];
  expect(await round()).toMatchObject({ 's-shop': 'default:2399' });
});

test('a Service is named by the number of a store whose name does not fit, and a refusal holds up no other', async () => {
  const { state, round } = cluster();
  state.stores = ['a'.repeat(61), 'a'.repeat(62), 'dash-'].map((name, at) => ({ ...SHOP, name, number: at + 2 }));
  state.refused = 's-default';
  expect(Object.keys(await round())).toEqual([`s-${'a'.repeat(61)}`, 's-3', 's-4']);
});
