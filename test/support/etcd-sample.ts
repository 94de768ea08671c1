/**
 * Sample data that covers everything a snapshot must preserve. Each file in test/etcd/files is the gzipped output of
 * `etcdctl snapshot save` for a fresh etcd of that version after `fillSample`.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { withStore } from '#shared/client/store/client.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { ALL_KEYS } from '#shared/client/store/keys.ts';
import { Permission_Type } from '#shared/wire/gen-store/etcd/auth.ts';
import * as rpc from '#shared/wire/gen-store/etcd/rpc.ts';
import { comparable } from './etcd-peer.ts';
import { utf8 } from './store.ts';

const { AuthService: Auth, KVService: KV, LeaseService: Lease } = rpc;
const FILES = join(import.meta.dirname, '../etcd/files');

export const SAMPLE_VERSIONS = readdirSync(FILES).map((name) => name.replace('.db.gz', ''));

export function sampleFile(version: string): Buffer {
  return gunzipSync(readFileSync(join(FILES, `${version}.db.gz`)));
}

/** Calls `use` with a client of the store. `login` is NAME:PASSWORD, or empty for an anonymous client. */
export function asUser<T>(address: string, login: string, use: (client: StoreClient) => Promise<T>): Promise<T> {
  const [name = '', password = ''] = login.split(':');
  const user = login === '' ? undefined : { name, password };
  return withStore({ addresses: [address], tls: undefined, user, timeoutMs: 120_000, mayBeEtcd: true }, use);
}

/**
 * Writes the sample data and enables authentication. The logins are root:top and ann:secret; ann may read the prefix
 * `k/`.
 */
export function fillSample(address: string): Promise<void> {
  return asUser(address, '', async (client) => {
    const request = (key: string, value: string, lease = 0n): rpc.PutRequest =>
      rpc.PutRequest.fromPartial({ key: Buffer.from(key, 'latin1'), value: utf8(value), lease });
    const put = (key: string, value: string, lease = 0n) => client.call(KV.put, request(key, value, lease));
    const remove = (key: string) => client.call(KV.deleteRange, rpc.DeleteRangeRequest.fromPartial({ key: utf8(key) }));
    for (const ID of [7n, 2n ** 63n - 1n, -5n, 9n]) await client.call(Lease.leaseGrant, { ID, TTL: 100_000n });
    for (let round = 0; round < 3; round++) {
      const success = Array.from({ length: 60 }, (_, i): rpc.RequestOp => ({
        request: { $case: 'requestPut', value: request(`k/${(i * 7 + round) % 100}`, `${round}`.repeat(i)) },
      }));
      await client.call(KV.txn, { compare: [], success, failure: [] });
    }
    await remove('k/0');
    await client.call(KV.compact, { revision: 3n, physical: true });
    await put('large', 'x'.repeat(10_000));
    await put('\xff\x00binary', '', -5n);
    await put('leased', 'a', 7n);
    await put('leased', 'b', 2n ** 63n - 1n);
    await put('revoked', 'c', 9n);
    await client.call(Lease.leaseRevoke, { ID: 9n });
    await remove('k/7');
    await put('k/7', 'again');
    await remove('k/14');
    await client.call(Auth.roleAdd, { name: 'reader' });
    const perm = { permType: Permission_Type.READ, key: utf8('k/'), rangeEnd: utf8('k0') };
    await client.call(Auth.roleGrantPermission, { name: 'reader', perm });
    for (const [name, password, role] of [
      ['root', 'top', 'root'],
      ['ann', 'secret', 'reader'],
      ['by-certificate', '', 'reader'],
    ] as const) {
      await client.call(Auth.userAdd, { name, password, hashedPassword: '', options: { noPassword: password === '' } });
      await client.call(Auth.userGrantRole, { user: name, role });
    }
    await client.call(Auth.authEnable, {});
  });
}

/** Keys with their revisions, leases, roles and users, as root sees them. */
export function stateAt(address: string, login = 'root:top'): Promise<unknown> {
  return asUser(address, login, async (client) => {
    const { kvs } = await client.call(KV.range, rpc.RangeRequest.fromPartial(ALL_KEYS));
    const ids = (await client.call(Lease.leaseLeases, {})).leases.map(({ ID }) => ID).sort();
    const { roles } = await client.call(Auth.roleList, {});
    const { users } = await client.call(Auth.userList, {});
    const leases = ids.map(async (ID) => {
      const { grantedTTL, keys } = await client.call(Lease.leaseTimeToLive, { ID, keys: true });
      return { ID, grantedTTL, keys };
    });
    return comparable({
      kvs,
      leases: await Promise.all(leases),
      roles: await Promise.all(roles.map(async (role) => [role, (await client.call(Auth.roleGet, { role })).perm])),
      users: await Promise.all(users.map(async (name) => [name, (await client.call(Auth.userGet, { name })).roles])),
    });
  });
}

/** Returns the logins that are able to read a key of the sample. */
export async function readersAt(address: string, ...logins: string[]): Promise<string[]> {
  const able: string[] = [];
  for (const login of logins)
    await asUser(address, login, (client) => client.call(KV.range, rpc.RangeRequest.fromPartial({ key: utf8('k/7') })))
      .then(() => able.push(login))
      .catch(() => undefined);
  return able;
}
