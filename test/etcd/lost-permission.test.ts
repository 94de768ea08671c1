/** Goal: nobody hears of keys that it may no longer read. Method: a store on a log in memory, whose root changes users under open streams. */
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { Metadata } from '@grpc/grpc-js';
import type { Client, ClientReadableStream, ServiceError } from '@grpc/grpc-js';
import type { Change } from '#shared/kv/command.ts';
import { ElectionService } from '#shared/wire/gen-store/etcd/election.ts';
import * as rpc from '#shared/wire/gen-store/etcd/rpc.ts';
import { grpcClient } from '../support/grpc-client.ts';
import { requestOf, utf8 } from '../support/store.ts';
import { until } from '../support/until.ts';
import { LocalStore } from '../support/local-store.ts';
import { Peer } from '../support/etcd-peer.ts';

const DENIED = '7 etcdserver: permission denied';
const prefix = (name: string) => ({ key: utf8(`${name}/`), rangeEnd: utf8(`${name}0`) });

let store: LocalStore;
let client: Client;
let metadata: Metadata;

async function asRoot($case: string, value: object): Promise<void> {
  const authRevision = BigInt(store.node.state.live.users.revision);
  await store.node.submit(requestOf($case as Change['$case'], value, { user: 'root', authRevision }));
}

beforeEach(async () => {
  store = await LocalStore.start();
  client = grpcClient(store.address);
  const peer = new Peer(store.address);
  await peer.call(rpc.AuthService.userAdd, rpc.AuthUserAddRequest.fromPartial({ name: 'ann', password: 'secret' }));
  await asRoot('userAdd', { name: 'root' });
  await asRoot('roleAdd', { name: 'r' });
  for (const name of ['a', 'b']) await asRoot('roleGrantPermission', { name: 'r', perm: prefix(name) });
  await asRoot('userGrantRole', { user: 'root', role: 'root' });
  await asRoot('userGrantRole', { user: 'ann', role: 'r' });
  await asRoot('put', { key: utf8('a/1') });
  await asRoot('authEnable', {});
  const login = await peer.call(rpc.AuthService.authenticate, { name: 'ann', password: 'secret' });
  peer.close();
  metadata = new Metadata();
  metadata.set('token', (login as { token: string }).token);
});
afterEach(async () => {
  client.close();
  await store.stop();
});

/** What comes after the first answers; an error as its code and text. */
async function heardOn(stream: ClientReadableStream<unknown>, first: number): Promise<unknown[]> {
  const heard: unknown[] = [];
  stream.on('data', (answer) => heard.push(answer));
  stream.on('error', ({ code, details }: ServiceError) => heard.push(`${code} ${details}`));
  await until(() => heard.length === first);
  heard.length = 0;
  return heard;
}

function watch(names = ['a']): Promise<unknown[]> {
  const { path, requestSerialize, responseDeserialize } = rpc.WatchService.watch;
  const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata);
  for (const name of names)
    stream.write({ requestUnion: { $case: 'createRequest', value: rpc.WatchCreateRequest.fromPartial(prefix(name)) } });
  return heardOn(stream, names.length);
}

function observe(): Promise<unknown[]> {
  const { path, requestSerialize, responseDeserialize } = ElectionService.observe;
  const request = { name: utf8('a') };
  return heardOn(client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, request, metadata), 1);
}

describe.each([
  ['a watch', () => watch()],
  ['Observe', observe],
])('%s', (_, open) => {
  async function firstAfter($case: string, value: object): Promise<unknown> {
    const heard = await open();
    await asRoot($case, value);
    await asRoot('put', { key: utf8('a/1') });
    await until(() => heard.length > 0);
    return heard[0];
  }

  test.each([
    ['userDelete', { name: 'ann' }],
    ['userRevokeRole', { name: 'ann', role: 'r' }],
    ['roleDelete', { role: 'r' }],
    ['roleRevokePermission', { role: 'r', ...prefix('a') }],
  ])('ends after %s', async ($case, value) => {
    expect(await firstAfter($case, value)).toBe(DENIED);
  });

  test('of nobody ends when users are switched on', async () => {
    await asRoot('authDisable', {});
    metadata = new Metadata();
    expect(await firstAfter('authEnable', {})).toBe(DENIED);
  });

  test.each([
    ['roleRevokePermission', { role: 'r', ...prefix('b') }],
    ['userChangePassword', { name: 'ann', hashedPassword: 'another' }],
    ['authDisable', {}],
  ])('goes on after %s, which leaves the permission', async ($case, value) => {
    expect(await firstAfter($case, value)).toMatchObject({ header: { revision: 3n } });
  });
});

test('the other watches of a stream go on', async () => {
  const heard = await watch(['a', 'b']);
  await asRoot('roleRevokePermission', { role: 'r', ...prefix('a') });
  for (const key of ['a/1', 'b/1']) await asRoot('put', { key: utf8(key) });
  await until(() => heard.length > 1);
  expect(heard).toMatchObject([
    { watchId: 0n, canceled: true, cancelReason: expect.stringContaining('etcdserver: permission denied') },
    { watchId: 1n, events: [{ kv: { modRevision: 4n } }] },
  ]);
});
