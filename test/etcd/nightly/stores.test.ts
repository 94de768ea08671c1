/**
 * Goal: a cluster has many stores, each with keys, revisions and a port of its own; one that is deleted is gone, and nobody takes a later one for
 * it. Method: real processes, which die meanwhile.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { STORES_LOG } from '#shared/machine/machines.ts';
import {
  ClusterService,
  KVService,
  PutRequest,
  RangeRequest,
  WatchCreateRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import { built, eventually, Harness, main, synodctl } from '../../support/cluster.ts';
import { utf8 } from '../../support/store.ts';
import { Peer } from '../../support/etcd-peer.ts';

jest.setTimeout(300_000);

let harness: Harness;
/** For the members that start from now on. */
let flags: string[] = [];
beforeAll(async () => {
  await built();
  harness = await Harness.start({
    roleCommand: (role) => ({ command: process.execPath, arguments: [main(role), ...flags] }),
  });
});
afterAll(async () => {
  await (harness as Harness | undefined)?.stop();
});

async function ctl(...args: string[]): Promise<unknown> {
  const { code, out, err } = await synodctl(harness.cluster.portBase, ['store', ...args, '--json']);
  expect({ args, code, err }).toEqual({ args, code: 0, err: '' });
  return out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as unknown);
}

/** Asks again while nobody listens there: a store is served a moment after it was created, and a learner a while after its start. */
async function call(url: string, ask: (peer: Peer) => Promise<unknown>): Promise<unknown> {
  return eventually(`${url} answers`, async () => {
    const peer = new Peer(url.replace('http://', ''));
    try {
      const answer = (await ask(peer)) as { code?: number };
      return answer.code === 14 ? undefined : answer;
    } finally {
      peer.close();
    }
  });
}
const put = (url: string, key: string): Promise<unknown> =>
  call(url, (peer) => peer.call(KVService.put, PutRequest.fromPartial({ key: utf8(key), value: utf8('v') })));
const get = (url: string, key: string): Promise<unknown> =>
  call(url, (peer) => peer.call(KVService.range, RangeRequest.fromPartial({ key: utf8(key) })));

/** One port for all stores: the further ones may belong to the cluster of another test. */
const SAME_PORT = ['--port-offset', '10'];

async function create(name: string, ...limits: string[]): Promise<string[]> {
  const [store] = (await ctl('create', name, ...SAME_PORT, ...limits)) as { urls: string[] }[];
  expect(store?.urls).toHaveLength(2);
  return store?.urls ?? [];
}

test('stores share nothing, and are served again by learners that were killed', async () => {
  const [tests = '', other = ''] = await create('tests', '--quota', '64MiB');
  const usual = harness.member('learner', 1).etcd ?? '';
  expect(await put(usual, 'a')).toMatchObject({ header: { revision: '2' } });
  expect(await put(tests, 'b')).toMatchObject({ header: { revision: '2' } });
  expect(await get(tests, 'a')).toMatchObject({ count: '0' });
  expect(await get(usual, 'b')).toMatchObject({ count: '0' });
  await harness.end('learner', 1);
  expect(await get(other, 'b')).toMatchObject({ count: '1' });
  await harness.back('learner', 1);
  expect(await get(tests, 'b')).toMatchObject({ count: '1' });
  expect(await ctl('list')).toMatchObject([{ name: 'default' }, { name: 'tests', quota: 2 ** 26 }]);
  await ctl('delete', 'tests');
});

test('one that is deleted is gone, and a later one of its name ends the watches of the old one', async () => {
  const [old = ''] = await create('short');
  for (const key of ['a', 'b', 'c']) await put(old, key);
  await ctl('delete', 'short');
  expect(await ctl('list')).not.toContainEqual(expect.objectContaining({ name: 'short' }));
  const [url = ''] = await create('short');
  expect(url).toBe(old);
  const answer = (await eventually('the new store answers', async () => {
    const found = (await get(url, 'a')) as { count: string; header: { revision: string } };
    return found.count === '0' && found;
  })) as { header: { revision: string } };
  expect(Number(answer.header.revision)).toBeGreaterThan(4);
  const peer = new Peer(url.replace('http://', ''));
  await peer.do({ kind: 'watch', request: WatchCreateRequest.fromPartial({ key: utf8('a'), startRevision: 4n }) });
  await eventually('the watch ends', () => peer.watched.get('0')?.length === 2);
  expect(peer.watched.get('0')?.[1]).toMatchObject({ canceled: true, compactRevision: answer.header.revision });
  peer.close();
  // Its log is ended at the acceptors as well.
  await eventually('the log of the deleted store is gone', async () => {
    const { out } = await synodctl(harness.cluster.portBase, ['logs', '--all', '--json']);
    return !out.includes('synod.machine.store.3"') && out.includes('synod.machine.store.4"');
  });
  await ctl('delete', 'short');
});

test('a learner starts although another program has the port of its store, and serves the store once it is free', async () => {
  const address = harness.member('learner', 2).etcd ?? '';
  await harness.end('learner', 2);
  const other = createServer();
  await once(other.listen(Number(address.split(':')[1]), '127.0.0.1'), 'listening');
  await harness.back('learner', 2);
  await new Promise((resolve) => other.close(resolve));
  expect(await get(address, 'none')).toMatchObject({ count: '0' });
});

test('an address at which another program listens is not named as that of a store, until the learner has it', async () => {
  const [served, taken = ''] = await create('taken');
  await ctl('delete', 'taken');
  const other = createServer((socket) => socket.destroy());
  await eventually('the port of the deleted store is free', () =>
    once(other.listen(Number(new URL(taken).port), '127.0.0.1'), 'listening').catch(() => undefined),
  );
  const place = { name: 'taken', urls: [served], notServed: [expect.stringContaining(new URL(taken).port)] };
  try {
    expect(await ctl('create', 'taken', ...SAME_PORT)).toMatchObject([place]);
    expect(await ctl('list')).toContainEqual(expect.objectContaining(place));
  } finally {
    other.close();
  }
  await eventually('both learners serve it', async () => JSON.stringify(await ctl('list')).includes(taken));
  await ctl('delete', 'taken');
});

test('a store does not take the address that another learner has for another store, also while that one is down', async () => {
  const [url = ''] = await create('near');
  await ctl('delete', 'near');
  const restart = async (...given: string[]): Promise<void> => {
    flags = given;
    await harness.back('learner', 2).finally(() => (flags = []));
  };
  await harness.end('learner', 2);
  await restart('--etcd-url', url);
  await eventually('learner 1 has heard the address of learner 2', async () => {
    const usual = harness.member('learner', 1).etcd ?? '';
    return JSON.stringify(
      await call(usual, (peer) => peer.call(ClusterService.memberList, { linearizable: true })),
    ).includes(url);
  });
  await harness.end('learner', 2);
  try {
    const why = expect.stringContaining(`${url} is the address of store "default" at learner-2`) as unknown;
    expect(await ctl('create', 'near', ...SAME_PORT)).toMatchObject([
      { urls: [], notServed: expect.arrayContaining([why]) },
    ]);
  } finally {
    await restart();
  }
  expect(await put(url, 'a')).toHaveProperty('header');
  await ctl('delete', 'near');
});

test('what cannot be done changes nothing, and says why', async () => {
  for (const [args, why] of [
    [['create', 'default'], 'there is a store "default" already'],
    [['delete', 'default'], 'the default store cannot be deleted'],
    [['set', 'nothing', '--quota', 'none'], 'there is no store "nothing"'],
    [['create', 'No Name'], 'cannot be the name of a store'],
  ] as const)
    expect(await synodctl(harness.cluster.portBase, ['store', ...args])).toMatchObject({
      code: 1,
      err: expect.stringContaining(why) as unknown,
    });
  const end = await synodctl(harness.cluster.portBase, ['log', 'end', 'synod.machine.store.1']);
  expect(end).toMatchObject({ code: 1, err: expect.stringContaining('synodctl store delete') as unknown });
});

test('a deletion by synodctl that arrives again, as at a learner that was paused, leaves a new store of that name alone', async () => {
  const run = async (...args: string[]): Promise<string> => (await synodctl(harness.cluster.portBase, args)).out;
  await ctl('create', 'late', ...SAME_PORT);
  await ctl('delete', 'late');
  await ctl('create', 'late', ...SAME_PORT);
  const commands = (await run('log', '--log', STORES_LOG, '--json')).trim().split('\n');
  const { value } = JSON.parse(commands.at(-2) ?? '') as { value: string };
  // The learner has added these.
  const sent = { ...(JSON.parse(value) as object), revision: undefined, version: undefined };
  expect(sent).toMatchObject({ delete: 'late' });
  expect(await run('execute', 'stores', JSON.stringify(sent))).toContain('since this command was sent');
  await ctl('delete', 'late');
});
