/**
 * Goal: a learner that is behind takes new tokens, and lets ended ones do no harm. Method: two learners on a log in memory, called over real
 * sockets. The second applies nothing until it waits for a slot or a command.
 */
import { finished } from 'node:stream/promises';
import { Metadata } from '@grpc/grpc-js';
import type { ServiceError } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { packIds } from '#shared/kv/leases.ts';
import {
  AuthService,
  ClusterService,
  KVService,
  LeaseService,
  MaintenanceService,
  PutRequest,
  RangeRequest,
  WatchCreateRequest,
  WatchService,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { WatchResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { grpcClient } from '../support/grpc-client.ts';
import { utf8 } from '../support/store.ts';
import { until } from '../support/until.ts';
import { LocalStore } from '../support/local-store.ts';
import { Peer } from '../support/etcd-peer.ts';
import type { Call } from '#shared/wire/calls.ts';
import { MemoryCall } from '../support/calls.ts';

const INVALID = { code: 16, text: 'etcdserver: invalid auth token' };
const DONE = { header: {} };

let stores: [LocalStore, LocalStore];
/** Clients of the learner that is up to date, and of the other. */
let ahead: Peer;
let behind: Peer;
let catchUp: () => void;
let quorumReads: () => number;

beforeEach(async () => {
  const first = await LocalStore.start();
  stores = [first, await LocalStore.start({}, first.log)];
  [ahead, behind] = [new Peer(first.address), new Peer(stores[1].address)];
  await stores[1].node.ready();
  const learner = first.log.learners[1]!;
  const apply = learner.apply.bind(learner);
  jest.spyOn(learner, 'apply').mockReturnValue();
  jest.spyOn(learner.barrier, 'applied').mockImplementation((_log, next) => {
    apply(next);
    return Promise.resolve();
  });
  const { replicated } = learner.node.ports;
  const execute = replicated.execute.bind(replicated);
  replicated.execute = (...args) => {
    const applied = execute(...args);
    apply();
    return applied;
  };
  const linearizable = jest.spyOn(learner.barrier, 'linearizable');
  [catchUp, quorumReads] = [apply, () => linearizable.mock.calls.length];
  await addUser('root');
  await makeRoot('root');
  catchUp();
  await ahead.call(AuthService.authEnable, {});
  ahead.token = await login('root');
});
afterEach(async () => {
  for (const peer of [ahead, behind]) peer.close();
  for (const store of stores) await store.stop();
});

const addUser = (name: string, at = ahead): Promise<unknown> =>
  at.call(AuthService.userAdd, { name, password: 'secret', options: undefined, hashedPassword: '' });
const makeRoot = (user: string): Promise<unknown> => ahead.call(AuthService.userGrantRole, { user, role: 'root' });
const setPassword = (name: string, password: string, at = ahead): Promise<unknown> =>
  at.call(AuthService.userChangePassword, { name, password, hashedPassword: '' });
const put = (): Promise<unknown> => behind.call(KVService.put, PutRequest.fromPartial({ key: utf8('a') }));
const get = (): Promise<unknown> =>
  behind.call(KVService.range, RangeRequest.fromPartial({ key: utf8('a'), serializable: true }));

async function login(name: string): Promise<string> {
  const answer = await ahead.call(AuthService.authenticate, { name, password: 'secret' });
  return (answer as { readonly token: string }).token;
}

/** Asks for so many watches on one stream. Returns why each was refused; empty if it was not. */
async function watch(count = 1): Promise<string[]> {
  const { path, requestSerialize, responseDeserialize } = WatchService.watch;
  const client = grpcClient(stores[1].address);
  const metadata = new Metadata();
  metadata.set('token', behind.token ?? '');
  const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata);
  const reasons: string[] = [];
  stream.on('error', () => undefined).on('data', ({ cancelReason }: WatchResponse) => reasons.push(cancelReason));
  const value = WatchCreateRequest.fromPartial({ key: utf8('a') });
  for (let i = 0; i < count; i++) stream.write({ requestUnion: { $case: 'createRequest', value } });
  await until(() => reasons.length === count);
  stream.cancel();
  client.close();
  return reasons;
}

describe('a new token', () => {
  test.each<[string, () => Promise<unknown>, object]>([
    ['a watch', watch, ['']],
    ['a serializable range', get, DONE],
    ['the status', () => behind.call(MaintenanceService.status, {}), DONE],
    ['the list of members', () => behind.call(ClusterService.memberList, { linearizable: false }), DONE],
    ['a new user', () => addUser('bob', behind), DONE],
  ])('is good for %s at a learner that does not know its user yet', async (_, call, answer) => {
    catchUp();
    await addUser('ann');
    await makeRoot('ann');
    behind.token = await login('ann');
    expect(await call()).toMatchObject(answer);
  });

  test('has the roles that its user had at the login', async () => {
    await addUser('ann');
    catchUp();
    await makeRoot('ann');
    behind.token = await login('ann');
    expect(await watch()).toEqual(['']);
  });

  test('is good for a put at a learner that has not heard yet that users are switched on', async () => {
    behind.token = ahead.token;
    expect(await put()).toMatchObject(DONE);
  });
});

test.each<[string, () => Promise<unknown>]>([
  ['take the password back', () => setPassword('root', 'mine', behind)],
  ['add a role', () => behind.call(AuthService.roleAdd, { name: 'r' })],
  ['switch users off', () => behind.call(AuthService.authDisable, {})],
  ['compact', () => behind.call(KVService.compact, { revision: 1n, physical: false })],
  ['revoke a lease', () => behind.call(LeaseService.leaseRevoke, { ID: 1n })],
])('a token cannot %s at a learner that has not heard yet of its end', async (_, call) => {
  await ahead.call(LeaseService.leaseGrant, { ID: 1n, TTL: 600n });
  behind.token = ahead.token;
  catchUp();
  await setPassword('root', 'other');
  expect(await call()).toEqual(INVALID);
});

describe('no quorum is asked', () => {
  test('for puts, leases, watches and serializable reads with a token that the learner knows', async () => {
    behind.token = ahead.token;
    catchUp();
    const granted = await behind.call(LeaseService.leaseGrant, { ID: 1n, TTL: 600n });
    const renewed = await stores[1].served.change(callWith(behind.token), { $case: 'renew', value: packIds([1n]) });
    expect([granted, await put(), await get(), await watch()]).toMatchObject([DONE, DONE, DONE, ['']]);
    expect([renewed.ttls, quorumReads()]).toEqual([[600], 0]);
  });

  test('for a token that a client still shows after users were switched off', async () => {
    behind.token = ahead.token;
    await ahead.call(AuthService.authDisable, {});
    catchUp();
    expect([await put(), await get(), quorumReads()]).toMatchObject([DONE, DONE, 0]);
  });

  test('to refuse a signed token of an earlier release', async () => {
    behind.token = 'cm9vdA.c2lnbmF0dXJl.3';
    catchUp();
    expect([await get(), quorumReads()]).toEqual([INVALID, 0]);
  });
});

test('a forged token from the future costs one quorum read for a call, and one for all watches of a stream', async () => {
  catchUp();
  behind.token = 'forged.999999';
  expect(await get()).toEqual(INVALID);
  expect(new Set(await watch(20))).toEqual(new Set([`rpc error: code = Unauthenticated desc = ${INVALID.text}`]));
  expect(quorumReads()).toBe(2);
});

describe('a stream of renewals', () => {
  const FORGED = 'forged.999999';

  /** Sends so many renewals. Returns how many were answered, and the text of the status. */
  function renew(count: number, token = FORGED): Promise<[number, string]> {
    const { path, requestSerialize, responseDeserialize } = LeaseService.leaseKeepAlive;
    const client = grpcClient(stores[1].address);
    const metadata = new Metadata();
    metadata.set('token', token);
    const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata);
    let answers = 0;
    stream.on('data', () => answers++);
    for (let i = 0; i < count; i++) stream.write({ ID: 1n });
    return finished(stream.end(), { writable: false })
      .then(
        () => '',
        (error: unknown) => (error as ServiceError).details,
      )
      .then((text): [number, string] => {
        client.close();
        return [answers, text];
      });
  }

  test('with a forged token from the future is answered where there are no users', async () => {
    await ahead.call(AuthService.authDisable, {});
    expect(await renew(50)).toEqual([50, '']);
  });

  test('with a forged token is refused', async () => {
    expect(await renew(50)).toEqual([0, INVALID.text]);
  });

  test('goes on behind a slow one, and is answered in order', async () => {
    const { served } = stores[1];
    const done = { revision: 1 };
    let goOn = (): void => undefined;
    const change = jest
      .spyOn(served, 'change')
      .mockReturnValueOnce(new Promise((resolve) => (goOn = () => resolve(done))))
      .mockResolvedValue(done);
    const renewed = renew(50);
    await until(() => change.mock.calls.length === 50);
    goOn();
    expect(await renewed).toEqual([50, '']);
  });
});

function callWith(token = ''): Call {
  return new MemoryCall({ metadata: { token } });
}
