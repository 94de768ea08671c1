/**
 * Goal: what etcd's server does for its clients beyond single calls: locks, elections, watches, JSON, limits. Method: the services of a learner
 * on a log in memory, called over real sockets. What single calls answer is compared with etcd itself (differential.test.ts).
 */
import { request as httpRequest } from 'node:http';
import { connect } from 'node:net';
import { Metadata } from '@grpc/grpc-js';
import type { ServiceError } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { Refusal } from '#shared/kv/errors.ts';
import { Reader } from '#shared/kv/reader.ts';
import type { Permission_Type } from '#shared/wire/gen-store/etcd/auth.ts';
import { ElectionService } from '#shared/wire/gen-store/etcd/election.ts';
import type { LeaderResponse } from '#shared/wire/gen-store/etcd/election.ts';
import { LockService } from '#shared/wire/gen-store/etcd/lock.ts';
import {
  AuthRoleGetResponse,
  AuthService,
  ClusterService,
  DeleteRangeRequest,
  KVService,
  LeaseService,
  MaintenanceService,
  PutRequest,
  RangeRequest,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
  TxnRequest,
  WatchCreateRequest,
  WatchService,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { LeaseKeepAliveResponse, RangeStreamResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { METHODS } from '../../services/learner/etcd/grpc/json-methods.ts';
import { enqueue, waitUntilFirst } from '../../services/learner/etcd/lock.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { Caller } from '#shared/wire/codec/header.ts';
import { grpcClient } from '../support/grpc-client.ts';
import { utf8 } from '../support/store.ts';
import { until } from '../support/until.ts';
import { LocalStore } from '../support/local-store.ts';
import { Peer } from '../support/etcd-peer.ts';
import { getPage } from '../support/page.ts';
import type { Call } from '#shared/wire/calls.ts';
import { MemoryCall } from '../support/calls.ts';

let store: LocalStore;
let client: Peer;
beforeEach(async () => {
  store = await LocalStore.start({ quotaBytes: 100_000 });
  client = new Peer(store.address);
});
afterEach(async () => {
  client.close();
  await store.stop();
});

const put = (key: string, value = 'v'): Promise<unknown> =>
  client.call(KVService.put, PutRequest.fromPartial({ key: utf8(key), value: utf8(value) }));
const get = (key: string, rangeEnd = ''): Promise<unknown> =>
  client.call(KVService.range, RangeRequest.fromPartial({ key: utf8(key), rangeEnd: utf8(rangeEnd) }));
const grant = (id: bigint): Promise<unknown> => client.call(LeaseService.leaseGrant, { ID: id, TTL: 60n });
const revoke = (id: bigint): Promise<unknown> => client.call(LeaseService.leaseRevoke, { ID: id });
const lock = (lease: bigint): ReturnType<Peer['begin']> => client.begin(LockService.lock, { name: utf8('l'), lease });

test('a plain get answers as the range that holds only its key', async () => {
  await grant(7n);
  await client.call(KVService.put, PutRequest.fromPartial({ key: utf8('leased'), value: utf8('v'), lease: 7n }));
  for (const key of ['twice', 'twice', 'twice0', 'deleted']) await put(key);
  await client.call(KVService.deleteRange, DeleteRangeRequest.fromPartial({ key: utf8('deleted') }));
  const variants = [{}, { limit: 1n }, { sortTarget: Target.VALUE, sortOrder: Order.DESCEND }, { serializable: true }];
  for (const key of ['leased', 'twice', 'deleted', 'never', 'long'.repeat(1_000)])
    for (const variant of variants) {
      const ask = (rangeEnd: string): Promise<unknown> =>
        client.call(
          KVService.range,
          RangeRequest.fromPartial({ key: utf8(key), rangeEnd: utf8(rangeEnd), ...variant }),
        );
      expect(await ask('')).toEqual(await ask(`${key}\0`));
    }
});

const countAlarms = (): number => store.node.state.members.alarms.length;
const contextOf = ({ cancelled = false, caller }: { cancelled?: boolean; caller?: Caller }): Call =>
  Object.assign(new MemoryCall(caller && { caller }), { isCancelled: cancelled });

/** Whether it is answered before `other`. */
async function isBefore(answer: Promise<unknown>, other: Promise<unknown>): Promise<boolean> {
  return Promise.race([answer.then(() => true), other.then(() => false)]);
}

test.each([
  ['was raised', 2 ** 31, 0],
  ['still holds', 10, 1],
])('a learner asks for the quota before it raises the alarm: one that %s', async (_, quota, alarms) => {
  const { settings } = store.served;
  store.served.settings = { ...settings, quotaBytes: 10, quotaNow: () => Promise.resolve(quota) };
  await put('k', 'more than ten bytes');
  expect(countAlarms()).toBe(alarms);
});

test.each([
  ['stop soon after the quota', 2 ** 21, true],
  ['go on below it', 2 ** 31, false],
])('copies of a large value that come together %s', async (_, quotaBytes, areStopped) => {
  store.served.settings = { ...store.served.settings, quotaBytes };
  await put('k', 'v'.repeat(500_000));
  const value = PutRequest.fromPartial({ key: utf8('k'), ignoreValue: true });
  const copy = (): Promise<unknown> => store.served.change(contextOf({}), { $case: 'put', value });
  await Promise.allSettled(Array.from({ length: 60 }, copy));
  expect([store.node.state.members.isFull, store.node.state.live.events.bytes < 20_000_000]).toEqual([
    areStopped,
    areStopped,
  ]);
});

test('a change whose answer is ended by a compaction does not look refused', async () => {
  await put('a');
  const read = jest.spyOn(Reader.prototype, 'eventOf').mockImplementation(() => {
    throw new Refusal('mvcc: required revision has been compacted');
  });
  const answer = await client.call(KVService.put, PutRequest.fromPartial({ key: utf8('a'), prevKv: true }));
  read.mockRestore();
  expect([answer, store.node.head.revision]).toEqual([{ code: 14, text: 'etcdserver: request timed out' }, 3]);
});

describe('a lock', () => {
  test('does not keep a learner that is to stop, whoever waits for it', async () => {
    for (const id of [1n, 2n]) await grant(id);
    await lock(1n).answer;
    const second = lock(2n).answer;
    await until(() => store.node.watches.length > 0);
    await store.stop(3_600_000);
    expect(await second).toEqual({ code: 14, text: 'etcdserver: request timed out' });
  });

  test('can be released while the store refuses writes for their rate', async () => {
    for (const id of [1n, 2n]) await grant(id);
    await lock(1n).answer;
    // This rate is too low for any write, however much time passes.
    store.served.settings = { ...store.served.settings, rate: 0.5 };
    expect(await lock(2n).answer).toEqual({ code: 8, text: 'etcdserver: too many requests' });
    await client.call(LockService.unlock, { key: utf8('l/1') });
    expect(store.node.state.live.index.keyCount).toBe(0);
  });

  test('is had by one at a time, in the order in which they came', async () => {
    for (const id of [1n, 2n, 3n]) await grant(id);
    expect(await lock(1n).answer).toMatchObject({ key: 'l/1' });
    // The same lease has it already.
    expect(await lock(1n).answer).toMatchObject({ key: 'l/1' });
    const second = lock(2n).answer;
    await until(() => store.node.head.revision === 3);
    const third = lock(3n).answer;
    await until(() => store.node.head.revision === 4);
    expect(await isBefore(second, put('other'))).toBe(false);
    await client.call(LockService.unlock, { key: utf8('l/1') });
    expect(await second).toMatchObject({ key: 'l/2' });
    expect(await isBefore(third, put('other'))).toBe(false);
    // The owner is gone.
    await revoke(2n);
    expect(await third).toMatchObject({ key: 'l/3' });
  });

  test('is waited for also where its beginning was compacted', async () => {
    for (const id of [1n, 2n]) await grant(id);
    await lock(1n).answer;
    await put('a');
    await client.call(KVService.compact, { revision: 3n, physical: true });
    const second = lock(2n).answer;
    await until(() => store.node.head.revision === 4);
    expect(await isBefore(second, put('other'))).toBe(false);
    await revoke(1n);
    expect(await second).toMatchObject({ key: 'l/2' });
  });

  test('whose caller gives up makes way for the next', async () => {
    for (const id of [1n, 2n]) await grant(id);
    await lock(1n).answer;
    const second = lock(2n);
    await until(() => store.node.head.revision === 3);
    second.cancel();
    await until(() => store.node.head.revision === 4);
    expect(await get('l/', 'l0')).toMatchObject({ count: '1', kvs: [{ key: 'l/1' }] });
  });

  test('stays with its owner, who asks for it again and gives up', async () => {
    await grant(1n);
    await lock(1n).answer;
    const name = utf8('l');
    const ticket = await enqueue(store.served, contextOf({}), { name, lease: 1n, value: utf8('') });
    await waitUntilFirst(store.served, contextOf({ cancelled: true }), name, ticket);
    await put('other');
    expect(await get('l/1')).toMatchObject({ count: '1' });
  });

  test('is left by a lease that came to it by another learner, and gives up here', async () => {
    for (const id of [1n, 2n]) await grant(id);
    await lock(1n).answer;
    // The place that it got there.
    await client.call(KVService.put, PutRequest.fromPartial({ key: utf8('l/2'), lease: 2n }));
    const second = lock(2n);
    await until(() => store.node.watches.length === 1);
    second.cancel();
    await until(() => store.node.head.revision === 4);
    expect(await get('l/', 'l0')).toMatchObject({ count: '1', kvs: [{ key: 'l/1' }] });
  });

  test('has one owner, also where a lease lost its place and took another', async () => {
    for (const id of [1n, 2n, 3n]) await grant(id);
    await lock(1n).answer;
    const second = lock(2n).answer;
    await until(() => store.node.watches.length === 1);
    const again = lock(2n);
    await until(() => store.node.watches.length === 2);
    const third = lock(3n).answer;
    await until(() => store.node.watches.length === 3);
    again.cancel();
    await until(() => store.node.head.revision === 5);
    const last = lock(2n).answer;
    await until(() => store.node.head.revision === 6);
    await revoke(1n);
    expect(await second).toEqual({ code: 2, text: 'mutex: session is expired' });
    expect(await third).toMatchObject({ key: 'l/3' });
    expect(await isBefore(last, put('other'))).toBe(false);
    await revoke(3n);
    expect(await last).toMatchObject({ key: 'l/2' });
  });

  test('may yet come to a caller whose wait failed: its place in line is an effect', async () => {
    await grant(1n);
    const served = store.served;
    const [call, name] = [contextOf({}), utf8('l')];
    const place = await enqueue(served, call, { name, lease: 1n, value: utf8('') });
    served.read = () => Promise.reject(new SynodError('UNAVAILABLE', 'no quorum answers'));
    await expect(waitUntilFirst(served, call, name, place)).rejects.toMatchObject({ outcome: 'unknown' });
  });

  test('is not had by a lease that ended while it waited', async () => {
    for (const id of [1n, 2n]) await grant(id);
    await lock(1n).answer;
    const second = lock(2n).answer;
    await until(() => store.node.head.revision === 3);
    await revoke(2n);
    await revoke(1n);
    expect(await second).toEqual({ code: 2, text: 'mutex: session is expired' });
  });

  test('is not given back without its key', async () => {
    expect(await client.call(LockService.unlock, { key: utf8('') })).toEqual({
      code: 3,
      text: 'etcdserver: key is not provided',
    });
  });
});

test('an election has one leader, who says something and resigns', async () => {
  for (const id of [1n, 2n]) await grant(id);
  const name = utf8('e');
  expect(await client.call(ElectionService.leader, { name })).toEqual({ code: 2, text: 'election: no leader' });
  await client.call(ElectionService.campaign, { name, lease: 1n, value: utf8('ann') });
  const bob = client.call(ElectionService.campaign, { name, lease: 2n, value: utf8('bob') });
  expect(await client.call(ElectionService.leader, { name })).toMatchObject({ kv: { value: 'ann' } });
  const leader = { name, key: utf8('e/1'), rev: 2n, lease: 1n };
  await client.call(ElectionService.proclaim, { leader, value: utf8('ann again') });
  expect(await client.call(ElectionService.leader, { name })).toMatchObject({ kv: { value: 'ann again' } });
  await client.call(ElectionService.resign, { leader });
  expect(await bob).toMatchObject({ leader: { key: 'e/2' } });
  expect(await client.call(ElectionService.proclaim, { leader, value: utf8('no') })).toEqual({
    code: 2,
    text: 'election: not leader',
  });
});

test('who observes an election hears of each leader in turn, and values of others stay in the store', async () => {
  const name = utf8('e');
  for (const id of [1n, 2n, 3n]) {
    await grant(id);
    await put(`e/${id}`, `by ${id}`);
  }
  const values = jest.spyOn(Reader.prototype, 'eventOf');
  const caller = grpcClient(store.address);
  const { path, requestSerialize, responseDeserialize } = ElectionService.observe;
  const heard: string[] = [];
  caller
    .makeServerStreamRequest(path, requestSerialize, responseDeserialize, { name })
    .on('data', ({ kv }: LeaderResponse) => heard.push(Buffer.from(kv!.value).toString()))
    .on('error', () => undefined);
  await until(() => heard.length === 1);
  await put('e/3', 'later');
  await put('e/1', 'again');
  await client.call(KVService.deleteRange, DeleteRangeRequest.fromPartial({ key: utf8('e/1'), rangeEnd: utf8('e/3') }));
  await until(() => heard.length === 3);
  await client.call(KVService.deleteRange, DeleteRangeRequest.fromPartial({ key: utf8('e/3') }));
  await put('e/2', 'back');
  await until(() => heard.length === 4);
  expect(heard).toEqual(['by 1', 'again', 'later', 'back']);
  // What each of the three leaders said first.
  expect(values).toHaveBeenCalledTimes(3);
  values.mockRestore();
  caller.close();
});

describe('a watch', () => {
  const watch = (request: Partial<WatchCreateRequest>): Promise<unknown> =>
    client.do({ kind: 'watch', request: WatchCreateRequest.fromPartial({ key: utf8('a'), ...request }) });

  test('that begins in the past has everything once, in order, while writes go on', async () => {
    await Promise.all(Array.from({ length: 1_500 }, (_, i) => put('a', String(i))));
    await watch({ startRevision: 2n });
    const more = Promise.all(Array.from({ length: 50 }, (_, i) => put('a', `more ${i}`)));
    await more;
    await until(() => (client.watched.get('0')?.length ?? 0) >= 1 + 1_550);
    const revisions = client.watched
      .get('0')
      ?.slice(1)
      .map((event) => Number((event as { kv: { modRevision: string } }).kv.modRevision));
    expect(revisions).toEqual(Array.from({ length: 1_550 }, (_, i) => i + 2));
    expect(client.hasSplit).toBe(false);
  });

  test('whose caller wants a leader ends where the cluster does not decide any more', async () => {
    const metadata = new Metadata();
    metadata.set('hasleader', 'true');
    const caller = grpcClient(store.address);
    const { path, requestSerialize, responseDeserialize } = WatchService.watch;
    const open = (...more: Metadata[]): Promise<unknown> =>
      new Promise((resolve) => {
        caller
          .makeBidiStreamRequest(path, requestSerialize, responseDeserialize, ...(more as [Metadata]))
          .on('error', ({ code, details }: ServiceError) => {
            resolve({ code, details });
          })
          .resume();
      });
    await store.node.ready();
    const other = open();
    const led = open(metadata);
    store.node.barrier = () => Promise.reject(new SynodError('UNAVAILABLE', 'no quorum answered'));
    expect(await led).toEqual({ code: 14, details: 'etcdserver: no leader' });
    // The control: whoever does not ask for it stays.
    expect(await Promise.race([other, Promise.resolve('open')])).toBe('open');
    caller.close();
  });

  test('on long keys counts all their bytes in the memory of watches', async () => {
    await watch({ key: Buffer.alloc(1_000_000, 'a'), rangeEnd: Buffer.alloc(1_000_000, 'b') });
    expect(store.served.ports.watchMemory.used).toBeGreaterThan(2_000_000);
    for (const key of ['a', 'a'.repeat(1_800), 'b', 'ab', 'c']) await put(key);
    await until(() => client.watched.get('0')?.length === 3);
    expect(client.watched.get('0')).toMatchObject(['created', { kv: { key: 'b' } }, { kv: { key: 'ab' } }]);
  });

  test('that waits for a later revision gets nothing from before it', async () => {
    await watch({ startRevision: 4n });
    for (const value of ['2', '3', '4']) await put('a', value);
    await until(() => client.watched.get('0')?.length === 2);
    expect(client.watched.get('0')).toMatchObject(['created', { kv: { value: '4' } }]);
  });
});

/** The keys from a to z, in the parts in which they came. */
async function streamed(): Promise<string[][]> {
  const { path, requestSerialize, responseDeserialize } = KVService.rangeStream;
  const caller = grpcClient(store.address);
  const request = RangeRequest.fromPartial({ key: utf8('a'), rangeEnd: utf8('z'), sortTarget: Target.CREATE });
  const parts: string[][] = [];
  for await (const { rangeResponse } of caller.makeServerStreamRequest(
    path,
    requestSerialize,
    responseDeserialize,
    request,
  ) as AsyncIterable<RangeStreamResponse>)
    parts.push((rangeResponse?.kvs ?? []).map(({ key }) => Buffer.from(key).toString()));
  caller.close();
  return parts;
}

test('a range that is streamed has its keys in order, also with a target to sort by and no order', async () => {
  for (const key of ['b', 'a', 'c']) await put(key);
  expect(await streamed()).toEqual([['a', 'b', 'c']]);
});

test('the status names no leader while the cluster does not decide', async () => {
  const status = (): Promise<unknown> => client.call(MaintenanceService.status, {});
  expect(await status()).toMatchObject({ leader: expect.not.stringMatching(/^0$/) as unknown, errors: [] });
  store.node.barrier = () => Promise.reject(new SynodError('UNAVAILABLE', 'no quorum answered'));
  expect(await status()).toMatchObject({ leader: '0', errors: ['etcdserver: no leader'] });
});

test('pages for monitors say whether this learner is alive, and whether the cluster decides', async () => {
  const codeOf = async (path: string): Promise<number> => (await getPage(`http://${store.address}${path}`)).status;
  const alive = ['/livez', '/health?serializable=true'];
  const reading = ['/readyz?exclude=linearizable_read', '/readyz/serializable_read'];
  const deciding = ['/readyz', '/readyz/linearizable_read', '/health'];
  const codes = async (paths: readonly string[]): Promise<number[]> => Promise.all(paths.map(codeOf));
  expect(await codes([...alive, ...reading, ...deciding])).toEqual([200, 200, 200, 200, 200, 200, 200]);
  const fail = (): Promise<never> => Promise.reject(new SynodError('UNAVAILABLE', 'no quorum answered'));
  store.node.barrier = fail;
  expect(await codes([...alive, ...reading, ...deciding])).toEqual([200, 200, 200, 200, 503, 503, 503]);
  expect(await codeOf('/readyz/data_corruption')).toBe(200);
  store.node.view = () => {
    throw new SynodError('FAILED_PRECONDITION', 'the digests differ');
  };
  expect(await codeOf('/readyz/data_corruption')).toBe(503);
  // As after a start without a quorum.
  store.node.ready = fail;
  expect(await codes([...alive, ...reading])).toEqual([200, 200, 503, 503]);
});

test('a lease that was just granted has less time left than was asked for', async () => {
  await grant(7n);
  expect(await client.call(LeaseService.leaseTimeToLive, { ID: 7n, keys: false })).toMatchObject({ TTL: '59' });
});

test('a range of many keys is of one moment, however many writes come meanwhile', async () => {
  for (let i = 0; i < 30; i++) {
    const ops = Array.from({ length: 100 }, (_, j) => ({
      request: { $case: 'requestPut', value: PutRequest.fromPartial({ key: utf8(`k${i}/${j}`), value: utf8('0') }) },
    }));
    await client.call(KVService.txn, { compare: [], success: ops, failure: [] });
  }
  const read = get('k', 'l');
  const writes = Promise.all(Array.from({ length: 30 }, (_, i) => put(`k${i}/0`, 'later')));
  const { header, kvs } = (await read) as { header: { revision: string }; kvs: { modRevision: string }[] };
  await writes;
  expect(kvs).toHaveLength(3_000);
  expect(Math.max(...kvs.map(({ modRevision }) => Number(modRevision)))).toBeLessThanOrEqual(Number(header.revision));
});

describe('with users', () => {
  const nobody = { code: 3, text: 'etcdserver: user name is empty' };
  async function login(name: string, password: string): Promise<string> {
    const { token } = (await client.call(AuthService.authenticate, { name, password })) as { readonly token: string };
    return token;
  }
  async function enable(): Promise<string> {
    const add = (name: string): Promise<unknown> =>
      client.call(AuthService.userAdd, { name, password: 'secret', options: undefined, hashedPassword: '' });
    await add('root');
    await client.call(AuthService.userGrantRole, { user: 'root', role: 'root' });
    await client.call(AuthService.authEnable, {});
    return login('root', 'secret');
  }

  test('nobody but them gets in, also where no key is concerned', async () => {
    await grant(1n);
    await enable();
    expect(await grant(2n)).toEqual(nobody);
    expect(await revoke(1n)).toEqual(nobody);
    expect(await client.call(LeaseService.leaseLeases, {})).toEqual(nobody);
    expect(await client.call(ClusterService.memberList, { linearizable: true })).toEqual(nobody);
    expect(await client.call(MaintenanceService.status, {})).toEqual(nobody);
    expect(await client.call(LeaseService.leaseTimeToLive, { ID: 1n, keys: false })).toEqual(nobody);
  });

  test('a token ends with the password by which it was got, and lives through other changes', async () => {
    const token = await enable();
    client.token = token;
    await client.call(AuthService.roleAdd, { name: 'r' });
    expect(await get('a')).toMatchObject({ count: '0' });
    await client.call(AuthService.userChangePassword, { name: 'root', password: 'other', hashedPassword: '' });
    expect(await get('a')).toEqual({ code: 16, text: 'etcdserver: invalid auth token' });
    client.token = await login('root', 'other');
    expect(await get('a')).toMatchObject({ count: '0' });
  });

  test('a certificate stands for the user of its name', async () => {
    await enable();
    const mayManage = (name: string): boolean => {
      const role = name.startsWith('reader') ? 'reader' : 'client';
      const call = contextOf({ caller: { role, id: undefined, name } });
      try {
        store.served.accessOf(call).manage();
        return true;
      } catch {
        return false;
      }
    };
    expect(['client root', 'reader root', 'client shop', 'client'].map(mayManage)).toEqual([true, false, false, false]);
  });

  test('the learner is told who changes users or members, but not who writes or lacks the right', async () => {
    const token = await enable();
    const told: string[][] = [];
    store.served.settings = { ...store.served.settings, onManaging: (change, user) => told.push([change, user]) };
    await client.call(AuthService.roleAdd, { name: 'refused' });
    client.token = token;
    await put('a');
    await client.call(ClusterService.memberAdd, { peerURLs: ['http://a:1'], isLearner: false });
    await client.call(AuthService.authDisable, {});
    expect(told).toEqual([
      ['memberAdd', 'root'],
      ['authDisable', 'root'],
    ]);
  });

  test('a put whose caller has left is not proposed', async () => {
    await put('l/1');
    await enable();
    const caller = { role: 'client', id: undefined, name: 'client root' } as const;
    const call = contextOf({ caller, cancelled: true });
    const success = [{ request: { $case: 'requestPut', value: { key: utf8('l/1') } } } as const];
    const changed = store.served.change(call, { $case: 'txn', value: TxnRequest.fromPartial({ success }) });
    await expect(changed).rejects.toMatchObject({ code: 'CANCELLED', outcome: 'none' });
    expect(store.node.head.revision).toBe(2);
  });

  test('nobody logs in with an empty password', async () => {
    client.token = await enable();
    await client.call(AuthService.userChangePassword, { name: 'root', password: '', hashedPassword: '' });
    client.token = undefined;
    expect(await client.call(AuthService.authenticate, { name: 'root', password: '' })).toMatchObject({ code: 3 });
  });

  test('what a caller may not do neither enters the log nor raises the alarm', async () => {
    await enable();
    const { length } = store.log.entries;
    const large = 'x'.repeat(200_000);
    const compare = [{ key: utf8(large) }];
    const success = [{ request: { $case: 'requestDeleteRange', value: { key: utf8('a') } } }] as const;
    expect(await put('a', large)).toEqual(nobody);
    expect(await client.call(KVService.deleteRange, DeleteRangeRequest.fromPartial({ key: utf8(large) }))).toEqual(
      nobody,
    );
    expect(await client.call(KVService.txn, TxnRequest.fromPartial({ compare, success: [...success] }))).toEqual(
      nobody,
    );
    const empty = TxnRequest.fromPartial({ success: [{ request: { $case: 'requestTxn', value: {} } }] });
    expect(await client.call(KVService.txn, empty)).toEqual(nobody);
    expect(await client.call(AuthService.roleAdd, { name: 'r' })).toEqual(nobody);
    expect(store.log.entries).toHaveLength(length);
  });

  test.each([
    ['a transaction whose inner ones only read does not enter the log', 'requestRange', 0],
    ['control: with a deletion in one of them, it does', 'requestDeleteRange', 1],
  ] as const)('%s', async (_, $case, entries) => {
    client.token = await enable();
    const { length } = store.log.entries;
    const inner = { success: [{ request: { $case, value: { key: utf8('a') } } }] };
    const request = TxnRequest.fromPartial({ success: [{ request: { $case: 'requestTxn', value: inner } }] });
    expect(await client.call(KVService.txn, request)).toMatchObject({
      responses: [{ response: { value: { succeeded: true, responses: [expect.anything()] } } }],
    });
    expect(store.log.entries).toHaveLength(length + entries);
  });

  test('a store that is full says so to them, too', async () => {
    client.token = await enable();
    await put('a', 'x'.repeat(99_999));
    expect(await put('b')).toEqual({ code: 8, text: 'etcdserver: mvcc: database space exceeded' });
  });
});

test('a store takes nothing that would fill it, and no more then, until the alarm is switched off', async () => {
  const large = 'x'.repeat(60_000);
  await put('a', large);
  const full = { code: 8, text: 'etcdserver: mvcc: database space exceeded' };
  const within = { request: { $case: 'requestPut', value: { key: utf8('b'), value: utf8(large) } } } as const;
  const inner = TxnRequest.fromPartial({
    success: [{ request: { $case: 'requestTxn', value: { success: [within] } } }],
  });
  expect([await client.call(KVService.txn, inner), await put('c')]).toEqual([full, full]);
  expect(await get('a')).toMatchObject({ count: '1' });
  expect(await client.call(KVService.deleteRange, DeleteRangeRequest.fromPartial({ key: utf8('a') }))).toMatchObject({
    deleted: '1',
  });
  const alarms = (await client.call(MaintenanceService.alarm, { action: 0, memberID: 0n, alarm: 0 })) as {
    alarms: { memberID: string }[];
  };
  expect(alarms.alarms).toMatchObject([{ alarm: 1 }]);
});

describe('a full store', () => {
  const full = { code: 8, text: 'etcdserver: mvcc: database space exceeded' };

  test('keeps the puts that it refuses out of the log', async () => {
    for (const key of ['a', 'b']) expect(await put(key, 'x'.repeat(200_000))).toEqual(full);
    expect(Buffer.concat(store.log.entries).length).toBeLessThan(1_000);
  });

  test('takes a put at a learner that has not heard yet that the alarm is off', async () => {
    await put('a', 'x'.repeat(200_000));
    const other = await store.log.join(2);
    // The served learner gets nothing until it asks for it.
    const [learner] = store.log.learners;
    const held = jest.spyOn(learner!, 'apply').mockReturnValue();
    await other.node.submit({
      request: { $case: 'alarm', value: { action: 2, memberID: store.served.identity.member, alarm: 1 } },
    });
    held.mockRestore();
    const { linearizable } = learner!.barrier;
    learner!.barrier.linearizable = () => {
      learner!.apply();
      return linearizable();
    };
    expect(countAlarms()).toBe(1);
    expect(await put('a')).toMatchObject({ header: { revision: '2' } });
  });

  const again = PutRequest.fromPartial({ key: utf8('a'), ignoreValue: true });
  const within = TxnRequest.fromPartial({ success: [{ request: { $case: 'requestPut', value: again } }] });

  test.each([
    ['put', () => client.call(KVService.put, again)],
    ['transaction', () => client.call(KVService.txn, within)],
  ])('counts the value that a %s with ignore_value writes again', async (_, call) => {
    await put('a', 'x'.repeat(40_000));
    expect(await call()).toMatchObject({ header: { revision: '3' } });
    expect(await call()).toEqual(full);
    expect(store.node.state.live.events.bytes).toBeLessThan(100_000);
  });
});

test('a store on a disk that is nearly full takes no more, and still deletes', async () => {
  await put('a');
  Object.defineProperty(store.node, 'shortage', { value: 'disk' });
  expect(await put('b')).toEqual({ code: 8, text: 'etcdserver: mvcc: database space exceeded' });
  expect(await client.call(KVService.deleteRange, DeleteRangeRequest.fromPartial({ key: utf8('a') }))).toMatchObject({
    deleted: '1',
  });
});

test.each([
  { left: 150, causes: [] },
  { left: 149, causes: ['disk'] },
])(
  'a store leaves the reserve of its disk, and says why it raises the alarm ($left left)',
  async ({ left, causes }) => {
    client.close();
    await store.stop();
    const told: string[] = [];
    store = await LocalStore.start({ onNoSpace: (cause) => told.push(cause) });
    client = new Peer(store.address);
    const space = { left, reserve: 150 };
    for (const learner of store.log.learners) Object.defineProperty(learner.replica, 'space', { value: space });
    await put('a');
    expect([told, countAlarms()]).toEqual([causes, causes.length]);
  },
);

describe('HTTP/1 at the same port', () => {
  function post(
    path: string,
    body: object | string,
    headers: Record<string, string> = {},
  ): Promise<{ status: number; body: string }> {
    const [host, port] = store.address.split(':');
    return new Promise((resolve, reject) => {
      const request = httpRequest({ host, port, path, method: 'POST', agent: false, headers }, (response) => {
        let text = '';
        response.setEncoding('utf8').on('data', (chunk: string) => {
          text += chunk;
          // A watch does not end.
          if (path === '/v3/watch' && text.includes('events')) request.destroy();
        });
        response.on('close', () => resolve({ status: response.statusCode ?? 0, body: text }));
      });
      request.on('error', reject).end(typeof body === 'string' ? body : JSON.stringify(body));
    });
  }
  const base64 = (text: string): string => Buffer.from(text).toString('base64');

  test('has every call as JSON, with numbers of 64 bits as text', async () => {
    await grant(7_587_818_290_816_322_435n);
    const put = await post('/v3/kv/put', { key: base64('a'), value: base64('1'), lease: '7587818290816322435' });
    expect(JSON.parse(put.body)).toMatchObject({ header: { revision: '2' } });
    const range = await post('/v3/kv/range', { key: base64('a') });
    expect(JSON.parse(range.body)).toMatchObject({
      kvs: [{ key: base64('a'), create_revision: '2', lease: '7587818290816322435' }],
      count: '1',
    });
  });

  test('reads large numbers exactly, and refuses text that is not base64', async () => {
    await grant(7_587_862_094_384_873_234n);
    const kept = await post('/v3/kv/put', `{"key":"${base64('a:1234567890123456')}","lease":7587862094384873234}`);
    expect(kept.status).toBe(200);
    expect(await get('a', 'b')).toMatchObject({ kvs: [{ lease: '7587862094384873234' }] });
    expect(await post('/v3/kv/put', { key: 'hello' })).toMatchObject({ status: 400 });
    expect(await post('/v3/kv/put', { key: base64('b'), value: '!' })).toMatchObject({ status: 400 });
    // Neither takes longer the more often a search could start again.
    expect(await post('/v3/kv/put', `"${'\\"'.repeat(500_000)}`)).toMatchObject({ status: 400 });
    const name = `${'='.repeat(1_000_000)}x`;
    expect(await post('/v3/auth/authenticate', { name, password: 'p' })).toMatchObject({ status: 400 });
    // To read such a number takes seconds.
    expect(await post('/v3/kv/range', { key: base64('a'), revision: '9'.repeat(2_000_000) })).toMatchObject({
      status: 400,
      body: expect.stringContaining('revision must be a whole number of up to 20 digits') as unknown,
    });
    expect(await post('/v3/kv/deleterange', { key: '-_8', range_end: '' })).toMatchObject({ status: 200 });
    expect(await get('\0', '\0')).toMatchObject({ count: '1' });
  });

  test('refuses a field of the wrong type, and changes nothing', async () => {
    await put('a', 'old');
    const before = await get('\0', '\0');
    const write = '{"request_put":{"key":"YQ=="}}';
    const ofPut = [
      ...['"5"', '"5="', '"="', '"a b c d"', '"YQ==YQ=="', '1234', '12345678901234567890', 'true', '[1]'].map(
        (value) => `"value":${value}`,
      ),
      ...['""', '" 0"', '"0x0"', 'false', '[]', '7.587869816512345e18', '"9223372036854775808"'].map(
        (lease) => `"lease":${lease}`,
      ),
      '"ignore_value":"false"',
      '"prev_kv":true,"prevKv":false',
    ];
    const requests = [
      ...ofPut.map((field) => ['kv/put', `{"key":"YQ==",${field}}`] as const),
      ['kv/txn', `{"compare":{"key":"YQ==","target":"VALUE","value":"eA=="},"success":[${write}]}`],
      ['kv/txn', `{"compare":[{"key":"YQ==","value":"eA==","version":1}],"success":[${write}]}`],
      ['kv/txn', `{"compare":[{"key":"YQ==","target":"value"}],"failure":[${write}]}`],
      ['kv/txn', `{"success":${write}}`],
      ['kv/txn', '{"success":[{"request_put":{"key":"YQ=="},"request_range":{"key":"YQ=="}}]}'],
      ['kv/txn', '{"success":[{"requestPut":{"key":"YQ==","lease":""}}]}'],
      ['kv/txn', '{"success":[{"request_txn":12345678901234567890}]}'],
      ['kv/deleterange', '{"key":"YQ==","range_end":[0]}'],
      ['kv/deleterange', '{"key":"YQ==","range_end":{"length":1000000000}}'],
      ['auth/user/add', '{"name":12345678901234567890}'],
    ] as const;
    const taken: string[] = [];
    for (const [path, body] of requests) if ((await post(`/v3/${path}`, body)).status !== 400) taken.push(body);
    expect(taken).toEqual([]);
    expect(await get('\0', '\0')).toEqual(before);
  });

  test('passes over unknown fields and null, as etcd does', async () => {
    const operation = { request_range: null, request_put: { key: base64('a'), lease: null, length: 3 } };
    expect(await post('/v3/kv/txn', { compare: null, success: [operation], more: {} })).toMatchObject({ status: 200 });
    expect(await get('a')).toMatchObject({ count: '1' });
  });

  test('refuses a new hash that is not of bcrypt, and keeps the old password', async () => {
    const root = { name: 'root', password: 'p' };
    await post('/v3/auth/user/add', root);
    await post('/v3/auth/user/grant', { user: 'root', role: 'root' });
    const change = { name: 'root', hashedPassword: base64('hash') };
    expect(await post('/v3/auth/user/changepw', change)).toMatchObject({ status: 400 });
    await post('/v3/auth/enable', {});
    expect(await post('/v3/auth/authenticate', root)).toMatchObject({ status: 200 });
  });

  test('takes a token in either header', async () => {
    const root = { name: 'root', password: 'p' };
    await post('/v3/auth/user/add', root);
    await post('/v3/auth/user/grant', { user: 'root', role: 'root' });
    await post('/v3/auth/enable', {});
    const { token } = JSON.parse((await post('/v3/auth/authenticate', root)).body) as { token: string };
    for (const name of ['Authorization', 'Grpc-Metadata-Token'])
      expect(await post('/v3/kv/range', { key: base64('a') }, { [name]: token })).toMatchObject({ status: 200 });
  });

  test('takes the names of fields in both ways', async () => {
    for (const key of ['a', 'b', 'c']) await put(key);
    for (const end of ['range_end', 'rangeEnd']) {
      const { body } = await post('/v3/kv/range', { key: base64('a'), [end]: base64('c') });
      expect(JSON.parse(body)).toMatchObject({ count: '2' });
    }
    const create = { createRequest: { key: base64('a'), startRevision: '2' } };
    expect((await post('/v3/watch', create)).body).toContain('"created":true');
  });

  test('says errors as the gateway of etcd does', async () => {
    expect(await post('/v3/kv/range', {})).toMatchObject({ status: 400 });
    expect(JSON.parse((await post('/v3/kv/range', {})).body)).toMatchObject({
      code: 3,
      message: 'etcdserver: key is not provided',
    });
    expect(await post('/v3/kv/range', '{"key":')).toMatchObject({ status: 400 });
    expect(await post('/v3/nothing', {})).toMatchObject({ status: 404 });
    // That of a stream has another form.
    await client.call(AuthService.userAdd, { name: 'root', password: 'p', options: undefined, hashedPassword: '' });
    await client.call(AuthService.userGrantRole, { user: 'root', role: 'root' });
    await client.call(AuthService.authEnable, {});
    const { status, body } = await post('/v3/lease/keepalive', { ID: '1' });
    expect({ status, ...(JSON.parse(body) as object) }).toMatchObject({
      status: 400,
      error: { code: 3, message: 'etcdserver: user name is empty' },
    });
  });

  test('takes base64 that is broken into lines, and the paths of earlier versions', async () => {
    const key = 'k'.repeat(100);
    await put(key);
    const broken = base64(key).replaceAll(/.{76}/g, '$&\n');
    const { body } = await post('/v3beta/kv/range', { key: broken });
    expect(JSON.parse(body)).toMatchObject({ count: '1' });
  });

  test('takes the messages of a stream one behind the other, however they are written', async () => {
    const key = base64('}{"');
    await put('}{"', '1');
    const create = (revision: number): string =>
      JSON.stringify({ create_request: { key, start_revision: revision } }, undefined, revision);
    const { body } = await post('/v3/watch', `${create(9)}${create(0)} ${create(2)}\n`);
    expect(body.match(/"created":true/g)).toHaveLength(3);
  });

  test('sends a watch as lines', async () => {
    await put('a', '1');
    const { body } = await post('/v3/watch', { create_request: { key: base64('a'), start_revision: '2' } });
    const lines = body
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as object);
    expect(lines).toMatchObject([
      { result: { created: true } },
      { result: { events: [{ kv: { value: base64('1') } }] } },
    ]);
  });

  test('takes nothing from web pages', async () => {
    await put('a');
    const headers = { origin: 'https://example.com', 'content-type': 'text/plain' };
    expect(await post('/v3/kv/deleterange', { key: base64('a') }, headers)).toMatchObject({ status: 403 });
    expect(await get('a')).toMatchObject({ count: '1' });
  });

  test('refuses a body with very many messages before it reads them', async () => {
    expect(await post('/v3/kv/range', '{}\n'.repeat(500_000))).toMatchObject({
      status: 400,
      body: expect.stringContaining('more than 1000 messages') as unknown,
    });
  });

  test('half a request holds up nobody', async () => {
    const [host, port] = store.address.split(':');
    const halves = Array.from({ length: 20 }, () => connect(Number(port), host).on('error', () => undefined));
    for (const half of halves) half.write('POST /v3/kv/range HTTP/1.1\r\ncontent-length: 100\r\n\r\n{');
    expect(await put('a')).toMatchObject({ header: { revision: '2' } });
    for (const half of halves) half.destroy();
  });
});

test('a renewal at a learner that has just started names no revision from before it caught up', async () => {
  await grant(1n);
  // Catching up applies what it had shown before, and not saved.
  store.node.isCurrent = false;
  jest.spyOn(store.node, 'ready').mockImplementationOnce(async () => {
    store.node.isCurrent = true;
    await put('shown before');
  });
  const { path, requestSerialize, responseDeserialize } = LeaseService.leaseKeepAlive;
  const caller = grpcClient(store.address);
  const answers = await caller
    .makeBidiStreamRequest(path, requestSerialize, responseDeserialize)
    .end({ ID: 1n })
    .toArray();
  caller.close();
  expect(answers.map(({ header }: LeaseKeepAliveResponse) => Number(header?.revision))).toEqual([2]);
});

test('JSON shows a permission of an unknown type with its number', () => {
  const perm = ([6, 1] as Permission_Type[]).map((permType) => ({ permType, key: Uint8Array.of(97) }));
  const answer = AuthRoleGetResponse.encode(AuthRoleGetResponse.fromPartial({ perm })).finish();
  const pieces = METHODS.get('/v3/auth/role/get')!.write(Buffer.from(answer));
  expect(JSON.parse(Buffer.concat(pieces).toString())).toEqual({
    perm: [
      { permType: 6, key: 'YQ==' },
      { permType: 'WRITE', key: 'YQ==' },
    ],
  });
});
