/**
 * Goal: a learner that is behind takes new tokens, and lets ended ones do no harm. Method: two learners on a log in memory, called over real
 * sockets. The second applies nothing until it waits for a slot.
 */
import { finished } from 'node:stream/promises';
import { Metadata } from '@grpc/grpc-js';
import type { ServiceError } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { allRenewals } from '../../services/learner/etcd/lease.ts';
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
} from '../../shared/wire/gen-store/etcd/rpc.ts';
import type { WatchResponse } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { Result } from '../../shared/wire/gen-store/synod/store/v1/store.ts';
import { grpcClient } from '../support/grpc-client.ts';
import { utf8 } from '../support/store.ts';
import { until } from '../support/until.ts';
import { LocalStore } from './local-store.ts';
import { Peer } from './peer.ts';
import type { Call } from '../../shared/wire/calls.ts';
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
    const renewed = await stores[1].served.change(callWith(behind.token), {
      $case: 'leaseKeepAlive',
      value: { ID: 1n },
    });
    expect([granted, await put(), await get(), await watch()]).toMatchObject([DONE, DONE, DONE, ['']]);
    expect([renewed.error, quorumReads()]).toEqual(['', 0]);
  });

  test('for a token that a client still shows after users were switched off', async () => {
    behind.token = ahead.token;
    await ahead.call(AuthService.authDisable, {});
    catchUp();
    expect([await put(), await get(), quorumReads()]).toMatchObject([DONE, DONE, 0]);
  });

  test('for a token without a revision, as earlier versions made them', async () => {
    behind.token = ahead.token?.split('.').slice(0, 2).join('.');
    catchUp();
    expect([await get(), quorumReads()]).toMatchObject([DONE, 0]);
  });
});

test('a forged token from the future costs one quorum read for a call, and one for all watches of a stream', async () => {
  catchUp();
  behind.token = 'cm9vdA.forged.999999';
  expect(await get()).toEqual(INVALID);
  expect(new Set(await watch(20))).toEqual(new Set([`rpc error: code = Unauthenticated desc = ${INVALID.text}`]));
  expect(quorumReads()).toBe(2);
});

test('the quorum read for a token from the future counts for its caller', async () => {
  catchUp();
  const look = jest.spyOn(stores[1].node, 'look');
  behind.token = 'cm9vdA.forged.999999';
  await watch(1);
  expect(look.mock.calls.map(([, , , caller]) => caller)).toEqual([expect.stringContaining('127.0.0.1')]);
});

describe('a stream of renewals', () => {
  const FORGED = 'cm9vdA.forged.999999';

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

  test('with a forged token from the future costs one quorum read where there are no users', async () => {
    await ahead.call(AuthService.authDisable, {});
    expect([await renew(50), quorumReads()]).toEqual([[50, ''], 1]);
  });

  test('with a forged token is refused after two quorum reads', async () => {
    expect([await renew(50), quorumReads()]).toEqual([[0, INVALID.text], 2]);
  });

  test('keeps the places of those that are done while they wait behind a slow one', async () => {
    const { served } = stores[1];
    const done = Result.fromPartial({});
    let goOn = (): void => undefined;
    const change = jest
      .spyOn(served, 'change')
      .mockResolvedValueOnce(done)
      .mockReturnValueOnce(new Promise((resolve) => (goOn = () => resolve(done))))
      .mockResolvedValue(done);
    const renewed = renew(50);
    await until(() => change.mock.calls.length === 50);
    expect(served.renewals.taken).toBe(49);
    goOn();
    expect([await renewed, served.renewals.taken]).toEqual([[50, ''], 0]);
  });

  test('is refused before any work while there is no place for renewals, and gives its places back', async () => {
    const { renewals } = stores[1].served;
    for (const caller of ['a', 'b']) renewals.take(caller, renewals.max / 2);
    expect([await renew(5), quorumReads()]).toEqual([[0, 'etcdserver: too many requests'], 0]);
    for (const caller of ['a', 'b']) renewals.giveBack(caller, renewals.max / 2);
    expect(await renew(5, ahead.token)).toEqual([5, '']);
    expect([await renew(5), renewals.taken]).toEqual([[0, INVALID.text], 0]);
  });

  test.each([
    ['is slowed down, but not refused, while other stores have many renewals', 10_000, 100],
    ['control: otherwise all its renewals wait at once', 9_999, 299],
  ])('%s', async (_, others, expected) => {
    const { served } = stores[1];
    let open = (): void => undefined;
    const gate = new Promise<void>((resolve) => (open = resolve));
    const change = served.change.bind(served);
    const changes = jest.spyOn(served, 'change').mockImplementationOnce(change);
    let most = 0;
    changes.mockImplementation(async (...given) => {
      most = Math.max(most, served.renewals.taken);
      if (most >= expected) open();
      await gate;
      return change(...given);
    });
    allRenewals.waiting += others;
    const ended = await renew(300, ahead.token);
    allRenewals.waiting -= others;
    expect([ended, most, allRenewals.waiting]).toEqual([[300, ''], expected, 0]);
  });
});

function callWith(token = ''): Call {
  return new MemoryCall({ metadata: { token } });
}
