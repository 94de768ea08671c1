/**
 * Goal: a copy of a store gives users the rights that they had, goes on past what is refused, and says what to do. Method: snapshots with what
 * an etcd may hold, restored by command lines in this process.
 */
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import type { ServerWritableStream } from '@grpc/grpc-js';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { MARKER_PREFIX } from '../../services/cli/store/marker.ts';
import { StoreClient } from '../../shared/client/store/client.ts';
import { ClientError } from '../../shared/client/index.ts';
import { ByteWriter } from '../../shared/machine/bytes.ts';
import { paddingAfter, SNAPSHOT_START, writeRecord } from '../../shared/store/snapshot.ts';
import type { Recorded } from '../../shared/store/snapshot.ts';
import { Permission_Type as Type, User } from '../../shared/wire/gen-store/etcd/auth.ts';
import { KeyValue } from '../../shared/wire/gen-store/etcd/kv.ts';
import {
  AuthService,
  KVService,
  LeaseService,
  MaintenanceService,
  RangeRequest,
  SnapshotResponse,
} from '../../shared/wire/gen-store/etcd/rpc.ts';
import type { PutRequest } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { utf8 } from '../support/store.ts';
import { LocalStore } from './local-store.ts';
import { synodctl } from './synodctl.ts';
import type { Result } from './synodctl.ts';

let folder: string;
let store: LocalStore;
let root: StoreClient;
beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'synod-copy-'));
  store = await LocalStore.start();
  const user = { name: 'root', password: 'secret' };
  root = new StoreClient({ addresses: [store.address], tls: undefined, user, timeoutMs: 120_000 });
});
afterEach(async () => {
  jest.restoreAllMocks();
  root.close();
  await store.stop();
  rmSync(folder, { recursive: true });
});

const role = (name: string, ...permissions: [Type, string][]): Recorded => ({
  $case: 'role',
  value: {
    name: utf8(name),
    keyPermission: permissions.map(([permType, key]) => ({ permType, key: utf8(key), rangeEnd: utf8('z') })),
  },
});
const user = (name: string, ...roles: string[]): Recorded => ({
  $case: 'user',
  value: User.fromPartial({ name: utf8(name), roles }),
});
const KEY: Recorded = { $case: 'key', value: KeyValue.fromPartial({ key: utf8('k') }) };

function sealed(bytes: Uint8Array): Buffer {
  const padded = Buffer.concat([bytes, paddingAfter(bytes.length)]);
  return Buffer.concat([padded, createHash('sha256').update(padded).digest()]);
}

function fileOf(records: readonly Recorded[]): string {
  const to = new ByteWriter().raw(SNAPSHOT_START);
  for (const record of records) writeRecord(to, record);
  const file = join(folder, 'snapshot');
  writeFileSync(file, sealed(to.done()));
  return file;
}

function restore(records: readonly Recorded[], ...more: string[]): Promise<Result> {
  return synodctl(store.address, ['snapshot', 'restore', fileOf(records), '--replace', ...more]);
}

const typesOf = async (name: string): Promise<Type[]> =>
  (await root.call(AuthService.roleGet, { role: name })).perm.map(({ permType }) => permType);
const rolesOf = async (name: string): Promise<string[]> => (await root.call(AuthService.userGet, { name })).roles;

test('permissions of a role for the same keys add up, at every run', async () => {
  const twice = role('r', [Type.READWRITE, 'a'], [Type.READ, 'a'], [Type.READ, 'b'], [Type.WRITE, 'b']);
  for (let run = 0; run < 2; run++) {
    expect(await restore([twice, role('same', [Type.READ, 'a'], [Type.READ, 'a'])])).toMatchObject({ code: 0 });
    expect([await typesOf('r'), await typesOf('same')]).toEqual([[Type.READWRITE, Type.READWRITE], [Type.READ]]);
  }
});

test('roles, users and permissions that the store refuses are named, and everything else is copied', async () => {
  const long = 'l'.repeat(2_000);
  const records = [
    role(long),
    role('wide', [Type.READ, long], [Type.WRITE, 'm']),
    user('ann', long, 'wide'),
    user(long),
  ];
  const { code, out } = await restore([...records, KEY], '--json');
  expect([code, JSON.parse(out.at(-1)!.replaceAll(long, 'LONG'))]).toMatchObject([
    1,
    {
      keys: 1,
      users: ['ann'],
      refused: [
        'role LONG: request is too large',
        'permission of role wide for LONG: request is too large',
        'role LONG of user ann: role name not found',
        'user LONG: request is too large',
      ],
    },
  ]);
  expect([await typesOf('wide'), await rolesOf('ann')]).toEqual([[Type.WRITE], ['wide']]);
});

test('the role root is copied', async () => {
  await restore([role('root')]);
  expect(await root.call(AuthService.roleList, {})).toMatchObject({ roles: ['root'] });
});

test('root and the user who writes keep the role root, and are named; others lose it', async () => {
  const names = ['ann', 'bob', 'root'];
  for (const name of names) {
    await root.call(AuthService.userAdd, { name, password: 'secret', options: undefined, hashedPassword: '' });
    await root.call(AuthService.userGrantRole, { user: name, role: 'root' });
  }
  await root.call(AuthService.authEnable, {});
  const { code, out, err } = await restore([...names.map((name) => user(name)), KEY], '--user', 'ann:secret');
  expect([code, err, out.at(-1)]).toEqual([0, [], expect.stringMatching(/keep the role root.*: ann, root /)]);
  root.close();
  const place = { addresses: [store.address], tls: undefined, timeoutMs: 120_000 };
  root = new StoreClient({ ...place, user: { name: 'root', password: 'secret' } });
  expect([await rolesOf('ann'), await rolesOf('bob'), await rolesOf('root')]).toEqual([['root'], [], ['root']]);
});

test('whoever saves a snapshot of an etcd hears that synodctl does not restore it', async () => {
  const etcd = new Server();
  const snapshot = (call: ServerWritableStream<unknown, SnapshotResponse>): void => {
    call.write(SnapshotResponse.fromPartial({ blob: sealed(new Uint8Array(100)) }));
    call.end();
  };
  etcd.addService({ snapshot: MaintenanceService.snapshot }, { snapshot });
  const port = await new Promise<number>((resolve) => {
    etcd.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, bound) => resolve(bound));
  });
  const saved = await synodctl(`127.0.0.1:${port}`, ['snapshot', 'save', join(folder, 'snapshot')]);
  etcd.forceShutdown();
  expect(saved).toMatchObject({ code: 0, err: [expect.stringContaining('etcdutl snapshot restore')] });
});

test('a source that may need TLS is reported with the option for the source', async () => {
  // As a server with TLS does when it gets plain bytes.
  const source = createServer((socket) => socket.on('error', () => undefined).once('data', () => socket.end()));
  await new Promise<void>((resolve) => source.listen(0, '127.0.0.1', resolve));
  const { port } = source.address() as AddressInfo;
  const { err } = await synodctl(store.address, ['import', '--from', `127.0.0.1:${port}`]);
  source.close();
  expect(err).toEqual([expect.stringContaining('does it need TLS (--from-tls-ca)?')]);
});

const key = (name: string, value: string, lease = 0n): Recorded => ({
  $case: 'key',
  value: KeyValue.fromPartial({ key: utf8(name), value: utf8(value), lease }),
});
const kv = async (...args: string[]): Promise<string[]> => (await synodctl(store.address, ['kv', ...args])).out;
const WRITES = [KVService.put, KVService.txn];
const isMarker = (request: unknown): boolean =>
  Buffer.from((request as { key?: Uint8Array }).key ?? [])
    .toString()
    .startsWith(MARKER_PREFIX);
const SILENCE = new ClientError('DEADLINE_EXCEEDED', 'no answer', 'unknown', { address: 'learner-1:2379' });
const { call } = StoreClient.prototype as { call: (this: StoreClient, ...args: unknown[]) => Promise<unknown> };

/** All calls of commands go through `instead`. */
function intercept(
  instead: (method: unknown, request: unknown, send: () => Promise<unknown>) => Promise<unknown>,
): void {
  jest.spyOn(StoreClient.prototype, 'call').mockImplementation(function (this: StoreClient, method, request, options) {
    return instead(method, request, () => call.call(this, method, request, options));
  });
}

/** The first call of one of these methods, except for the marker, gets no answer. Returns what lets it arrive. `meanwhile`: before the caller gives up. */
function holdBack(methods: readonly unknown[], meanwhile?: () => Promise<unknown>): () => Promise<unknown> {
  let held: [unknown, unknown] | undefined;
  intercept(async (method, request, send) => {
    if (held !== undefined || !methods.includes(method) || isMarker(request)) return send();
    held = [method, request];
    await meanwhile?.();
    throw SILENCE;
  });
  return () => call.call(root, ...held!);
}

test('a write that a copy gave up changes nothing when it arrives after later writes', async () => {
  for (const name of ['changed', 'deleted']) await kv('put', name, 'old');
  const arrive = holdBack(WRITES);
  expect(await restore([key('added', 'copied'), key('changed', 'copied')])).toMatchObject({ code: 0 });
  const names = ['added', 'changed', 'deleted'];
  for (const name of names) await kv('put', name, 'later');
  await arrive();
  for (const name of names) expect(await kv('get', name)).toEqual(['later']);
});

const ALL = RangeRequest.fromPartial({ key: utf8('\0'), rangeEnd: utf8('\0') });
const allKeys = async (): Promise<string[]> =>
  (await root.call(KVService.range, ALL)).kvs.map((each) => Buffer.from(each.key).toString());

test('no request of a copy brings a key back that clients have deleted since', async () => {
  const sent: [unknown, unknown][] = [];
  intercept((method, request, send) => (sent.push([method, request]), send()));
  expect(await restore([key('a', 'copied'), key('b', 'copied')])).toMatchObject({ code: 0 });
  jest.restoreAllMocks();
  expect(await allKeys()).toEqual(['a', 'b']);
  for (const name of ['a', 'b']) await kv('del', name);
  for (const each of sent) {
    await call.call(root, ...each).catch(() => undefined);
    expect(await allKeys()).toEqual([]);
  }
});

test('a copy whose marker has gone makes another one, and leaves none behind', async () => {
  let markers = 0;
  intercept(async (method, request, send) => {
    const answer = await send();
    if (method === KVService.put && isMarker(request) && ++markers === 1)
      await call.call(root, LeaseService.leaseRevoke, { ID: (request as PutRequest).lease });
    return answer;
  });
  expect(await restore([key('a', 'copied')])).toMatchObject({ code: 0 });
  expect([markers, await allKeys()]).toEqual([2, ['a']]);
});

test('a user who may not write the marker copies without it, and hears of a write that got no answer', async () => {
  let writes = 0;
  intercept((method, request, send) => {
    if (isMarker(request)) throw new ClientError('PERMISSION_DENIED', 'permission denied', 'none');
    return method === KVService.txn && writes++ === 0 ? Promise.reject(SILENCE) : send();
  });
  const { code, err } = await restore([key('a', 'copied')]);
  expect([code, err, await allKeys()]).toEqual([3, [expect.stringContaining('a write of new keys at')], ['a']]);
});

test('a write whose answer was lost counts as written, and is not made twice', async () => {
  const arrive: () => Promise<unknown> = holdBack(WRITES, () => arrive());
  const file = fileOf([key('a', '1'), key('b', '2')]);
  const { code, out } = await synodctl(store.address, ['snapshot', 'restore', file, '--json']);
  // The marker takes two revisions.
  expect([code, JSON.parse(out[0]!), store.node.head.revision]).toMatchObject([0, { keys: 2, written: 2 }, 4]);
});

test.each([
  { more: [], code: 1, value: 'theirs', done: { keys: 1, refused: [expect.stringMatching(/^key a: somebody else/)] } },
  { more: ['--replace'], code: 0, value: 'copied', done: { keys: 2, refused: [] } },
])('a key that is written during a copy with $more is $value', async ({ more, code, value, done }) => {
  holdBack(WRITES, () => kv('put', 'a', 'theirs'));
  const file = fileOf([key('a', 'copied'), key('b', 'copied')]);
  const ran = await synodctl(store.address, ['snapshot', 'restore', file, '--json', ...more]);
  expect([ran.code, JSON.parse(ran.out[0]!)]).toMatchObject([code, done]);
  expect([await kv('get', 'a'), await kv('get', 'b')]).toEqual([[value], ['copied']]);
});

test('a revocation without an answer may still end the copied lease: the copy says so, with exit code 3', async () => {
  await root.call(LeaseService.leaseGrant, { ID: 7n, TTL: 100n });
  holdBack([LeaseService.leaseRevoke]);
  const lease: Recorded = { $case: 'lease', value: { id: 7n, ttl: 1_000n, grantedTtl: 1_000n } };
  const { code, err } = await restore([lease, key('a', 'copied', 7n)]);
  expect([code, err]).toEqual([3, [expect.stringMatching(/revocation of lease 0+7 at learner-1:2379.*--replace/)]]);
  expect(await kv('get', 'a')).toEqual(['copied']);
});

test('so does a value without an answer that is too large for a transaction', async () => {
  holdBack([KVService.put]);
  const { code, err } = await restore([key('k', 'x'.repeat(1_570_805))]);
  expect([code, err]).toEqual([3, [expect.stringContaining('write of key k at learner-1:2379')]]);
});

/** Imports a store with these keys. `onRead`: before each page of it is read; it may throw. */
async function imported(
  names: readonly string[],
  onRead: (request: RangeRequest) => Promise<void>,
  ...more: string[]
): Promise<Result> {
  const source = await LocalStore.start();
  try {
    for (const name of names) await synodctl(source.address, ['kv', 'put', name, 'copied']);
    intercept(async (method, request, send) => {
      if (method === KVService.range && (request as RangeRequest).revision > 0n) await onRead(request as RangeRequest);
      return send();
    });
    return await synodctl(store.address, ['import', '--from', source.address, ...more]);
  } finally {
    await source.stop();
  }
}

test('a key whose value cannot be read at the source is not deleted', async () => {
  await kv('put', 'large', 'old');
  const refuse = async ({ keysOnly }: RangeRequest): Promise<void> => {
    if (!keysOnly) throw new ClientError('INVALID_ARGUMENT', 'request is too large', 'none');
  };
  const { code, out } = await imported(['a', 'large'], refuse, '--replace');
  expect([code, out.at(-1)]).toEqual([1, '- key large: its value is too large']);
  expect(await kv('get', 'large')).toEqual(['old']);
});

test('an import without --replace that begins again after a compaction leaves the keys of others alone', async () => {
  let reads = 0;
  const { code } = await imported(['a', 'b'], async () => {
    if (reads++ > 0) return;
    for (const name of ['a', 'other']) await kv('put', name, 'theirs');
    throw new ClientError('OUT_OF_RANGE', 'required revision has been compacted', 'none');
  });
  const values = [await kv('get', 'a'), await kv('get', 'b'), await kv('get', 'other')];
  expect([code, values.flat()]).toEqual([1, ['theirs', 'copied', 'theirs']]);
});
