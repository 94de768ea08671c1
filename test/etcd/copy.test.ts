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
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { StoreClient } from '../../services/cli/store/client.ts';
import { ByteWriter } from '../../shared/machine/bytes.ts';
import { paddingAfter, SNAPSHOT_START, writeRecord } from '../../shared/store/snapshot.ts';
import type { Recorded } from '../../shared/store/snapshot.ts';
import { Permission_Type as Type, User } from '../../shared/wire/gen-store/etcd/auth.ts';
import { KeyValue } from '../../shared/wire/gen-store/etcd/kv.ts';
import { AuthService, MaintenanceService, SnapshotResponse } from '../../shared/wire/gen-store/etcd/rpc.ts';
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

function restore(records: readonly Recorded[], ...more: string[]): Promise<Result> {
  const to = new ByteWriter().raw(SNAPSHOT_START);
  for (const record of records) writeRecord(to, record);
  const file = join(folder, 'snapshot');
  writeFileSync(file, sealed(to.done()));
  return synodctl(store.address, ['snapshot', 'restore', file, '--replace', ...more]);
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
