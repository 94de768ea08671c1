/** Goal: a store lives in one group of learners, and moves to another while it serves (R19). Method: real processes, and synodctl. */
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { ClusterService, KVService, PutRequest, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { connect } from '#shared/client/index.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { listens } from '#shared/rpc/listens.ts';
import { built, eventually, Harness, synodctl } from '../support/cluster.ts';
import { Peer } from '../support/etcd-peer.ts';
import { connectToStore, StoreClients } from '../support/store-clients.ts';
import { utf8 } from '../support/store.ts';

jest.setTimeout(300_000);

let harness: Harness;
beforeAll(async () => {
  await built();
  harness = await Harness.start({ learners: 4, groups: ['default', 'default', 'large', 'large'] });
});
afterAll(() => (harness as Harness | undefined)?.stop());

const run = (...args: string[]) => synodctl(harness.cluster.portBase, args);
async function ctl(...args: string[]): Promise<Record<string, unknown>[]> {
  const { code, out, err } = await run(...args, '--json');
  if (code !== 0) throw new Error(`${args.join(' ')}: ${err}`);
  return out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}
const rowOf = async (name: string) => (await ctl('store', 'list')).find((store) => store.name === name);
const addressOf = (learner: number, offset = 0): string =>
  harness.member('learner', learner).etcd!.replace(/\d+$/, (port) => String(Number(port) + offset));
const urlsOf = (learners: number[], offset = 0): string[] => learners.map((id) => `http://${addressOf(id, offset)}`);
/** The logs of the stores that a learner has on its disk. */
async function storeLogsAt(learner: number): Promise<string[]> {
  const request = { header: undefined, log: '', after: '', limit: 0, all: true };
  const at = harness.at(harness.member('learner', learner).grpc);
  const { logs } = await at.unary(LearnerServiceService.logs, request, { timeoutMs: 60_000 });
  return logs.flatMap(({ log, applied }) => (isStoreLog(log) && applied > 0 ? log : []));
}

interface Answer {
  readonly header: { readonly revision: string };
  readonly members: readonly { readonly clientURLs: string[] }[];
  readonly kvs: unknown;
}

async function call(address: string, ...[method, request]: Parameters<Peer['call']>): Promise<Answer> {
  const peer = new Peer(address);
  return peer.call(method, request).finally(() => peer.close()) as Promise<Answer>;
}
const listedAt = async (address: string): Promise<string[]> =>
  (await call(address, ClusterService.memberList, { linearizable: true })).members
    .flatMap((each) => each.clientURLs)
    .sort();

test('a group without learners is refused before anything changes', async () => {
  for (const args of [
    ['create', 'orders', '--group', 'lagre'],
    ['move', 'default', 'lagre'],
  ]) {
    const { code, err } = await run('store', ...args);
    expect([code === 0, err]).toEqual([false, expect.stringContaining('the groups are default, large')]);
  }
  expect((await ctl('store', 'list')).map(({ name, group }) => [name, group])).toEqual([['default', 'default']]);
});

test('only the learners of its group serve a store, and every list shows it by name', async () => {
  const [created] = await ctl('store', 'create', 'orders', '--group', 'large', '--quota', '64MiB');
  expect(created).toMatchObject({ urls: urlsOf([3, 4], 10), notServed: [] });
  for (const key of ['a', 'b']) await call(addressOf(3, 10), KVService.put, PutRequest.fromPartial({ key: utf8(key) }));
  expect(await rowOf('orders')).toMatchObject({ group: 'large', movingTo: null, keys: 2, bytesMax: 64 * 2 ** 20 });
  await eventually('the default group has closed its port', async () => !(await listens(addressOf(1, 10))));
  expect((await run('status')).out).toMatch(/^orders +large +2 .*\/64(\.0)? MiB/m);
  const metrics = await (await fetch(`http://${harness.member('learner', 3).http}/metrics`)).text();
  expect(metrics).toMatch(/^synod_learner_etcd_writes_total\{store="orders",group="large".*\} 2$/m);
  expect(metrics).not.toContain('store="default"');
});

test('a store moves under writes, with its history and leases, and the old group then drops it', async () => {
  const clients = new StoreClients();
  harness.onStop(() => void clients.close());
  for (const id of [1, 2]) clients.add(id, connectToStore(addressOf(id)));
  await clients.waitForWrites();
  const endpoint = ['--endpoint', addressOf(1)];
  const lease = (await run('kv', 'lease', 'grant', '3600', ...endpoint)).out;
  const { header } = await call(
    addressOf(1),
    KVService.put,
    PutRequest.fromPartial({ key: utf8('old'), value: utf8('1') }),
  );
  await call(addressOf(1), KVService.put, PutRequest.fromPartial({ key: utf8('old'), value: utf8('2') }));
  expect(await storeLogsAt(1)).toEqual(['synod.machine.store.1']);

  expect(await ctl('store', 'move', 'default', 'large')).toEqual([
    { name: 'default', group: 'default', movingTo: 'large', urls: urlsOf([3, 4]) },
  ]);
  for (const id of [3, 4]) clients.add(id, connectToStore(addressOf(id)));
  await clients.waitForWrites();
  await eventually('all four are members', async () => (await listedAt(addressOf(1))).length === 4);

  await ctl('store', 'move', 'default', 'large', '--finish');
  await eventually('the old group has dropped the store', async () => (await storeLogsAt(1)).length === 0);
  for (const id of [1, 2]) await clients.remove(id);
  expect(await listens(addressOf(1))).toBe(false);
  expect(await listedAt(addressOf(3))).toEqual(urlsOf([3, 4]));
  await clients.waitForWrites();
  expect(await clients.stopAndVerify()).toEqual([]);
  await clients.close();
  const old = RangeRequest.fromPartial({ key: utf8('old'), revision: BigInt(header.revision) });
  expect((await call(addressOf(4), KVService.range, old)).kvs).toMatchObject([{ value: '1' }]);
  expect(await run('kv', 'lease', 'renew', lease.trim())).toMatchObject({ code: 0 });
});

test('a new leader of a store gets what it needs from the right group', async () => {
  for (const id of [1, 2]) await harness.cluster.restart('proposer', id);
  await harness.cluster.ready();
  expect(await run('kv', 'put', 'after', 'restart')).toMatchObject({ code: 0 });
  const client = connect({ proposers: harness.cluster.addresses('proposer') });
  harness.onStop(() => client.close());
  expect(await client.propose('plain', 'logs are everywhere')).toMatchObject({ slot: expect.any(Number) });
});

test('status names the stores of a group that is down, and a move to that group can be called off', async () => {
  await ctl('store', 'create', 'small');
  await ctl('store', 'move', 'small', 'large');
  for (const id of [3, 4]) await harness.end('learner', id);
  // The others take a moment to notice that these two are gone.
  await eventually('status names the stores', async () =>
    /STORE NOT SERVED.*default.*orders/s.test((await run('status', '--timeout', '5')).out),
  );
  expect(await ctl('store', 'move', 'small', 'default')).toEqual([{ name: 'small', group: 'default', movingTo: null }]);
  expect((await run('learner', 'forget', '3')).err).toMatch(/fewer than|no learner/);
});

test('a store moves back, and a deleted one leaves no placement', async () => {
  await harness.allBack();
  await ctl('store', 'move', 'default', 'default', '--finish');
  expect((await run('kv', 'get', 'after', '--endpoint', addressOf(2))).out).toContain('restart');
  await ctl('store', 'delete', 'orders', '--yes');
  await eventually('the group holds no store', async () => (await storeLogsAt(3)).length === 0);
});
