/** Reads a running Synod store or etcd as snapshot records, with all keys as of one revision. Used by `import`. */
import { hasReason } from '#shared/base/errors.ts';
import { idKey } from '#shared/base/id-key.ts';
import { ClientError } from '#shared/client/index.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import {
  AuthService,
  ClusterService,
  KVService,
  LeaseService,
  MaintenanceService,
  RangeRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { AuthStatusResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { ALL_KEYS, readPages } from '#shared/client/store/keys.ts';

/** Maximum number of concurrent LeaseTimeToLive requests. */
export const LEASES_AT_ONCE = 50;

const REPEATABLE = { repeatable: true };

export interface Origin {
  /** The store's id: the `cluster_id` in its response headers. */
  readonly store: bigint;
  readonly revision: bigint;
  readonly keys: number;
  readonly auth: boolean;
}

export async function fetchOrigin(client: StoreClient): Promise<Origin> {
  const request = RangeRequest.fromPartial({ ...ALL_KEYS, countOnly: true });
  const { count, header } = await client.call(KVService.range, request, REPEATABLE);
  const { revision = 0n, clusterId: store = 0n } = header ?? {};
  return { store, keys: Number(count), revision, auth: await hasLogin(client) };
}

async function hasLogin(client: StoreClient): Promise<boolean> {
  const status = await fetchAuthStatus(client);
  if (status !== undefined) return status.enabled;
  // etcd 3.4 has no AuthStatus call. Try a login with an empty name, which always fails; the error shows whether
  // authentication is enabled.
  try {
    await client.call(AuthService.authenticate, { name: '', password: '' }, REPEATABLE);
  } catch (error) {
    if (hasReason(error, 'auth-disabled')) return false;
    if (!hasReason(error, 'auth-failed')) throw error;
  }
  return true;
}

/**
 * Returns the store's id and current revision. It reads no key, because an operator may have the right to install into
 * a store but not to read it.
 */
export async function fetchPosition(client: StoreClient): Promise<Pick<Origin, 'store' | 'revision'>> {
  // Make a linearizable call first. Status alone could return the stale revision of a lagging member.
  await client.call(ClusterService.memberList, { linearizable: true }, REPEATABLE);
  const { header } = await client.call(MaintenanceService.status, {}, REPEATABLE);
  return { store: header?.clusterId ?? 0n, revision: header?.revision ?? 0n };
}

/** Whether the source is etcd 3.5 or older, which can hold v2 keys that the v3 API does not show. */
export async function mayHaveV2Keys(client: StoreClient): Promise<boolean> {
  const { version } = await client.call(MaintenanceService.status, {}, REPEATABLE);
  return /^3\.[0-5]\./.test(version);
}

/** Returns the current revision, using a read of a single key. */
export async function fetchRevision(client: StoreClient): Promise<bigint> {
  const request = RangeRequest.fromPartial({ key: ALL_KEYS.key, countOnly: true });
  return (await client.call(KVService.range, request, REPEATABLE)).header?.revision ?? 0n;
}

/** Calls AuthStatus. Returns undefined for etcd 3.4, which does not implement it. */
export async function fetchAuthStatus(client: StoreClient): Promise<AuthStatusResponse | undefined> {
  try {
    return await client.call(AuthService.authStatus, {}, REPEATABLE);
  } catch (error) {
    if (error instanceof ClientError && error.code === 'UNIMPLEMENTED') return undefined;
    throw error;
  }
}

/**
 * Yields the source's state in snapshot order. `onTooLarge` is called for each key whose value is too large to fit in a
 * response.
 */
export async function* fetchRecords(
  client: StoreClient,
  { revision, auth }: Origin,
  onTooLarge: (key: Uint8Array) => void,
): AsyncGenerator<Recorded, void, undefined> {
  yield { $case: 'origin', value: { revision, auth } };
  const seenLeases = new Set<string>();
  const ids = await fetchLeaseIds(client);
  for (const id of ids) seenLeases.add(idKey(id));
  yield* fetchLeases(client, ids);
  yield* fetchRolesAndUsers(client);
  for await (const { kvs } of readPages(client, ALL_KEYS, { revision, onTooLarge }))
    for (const value of kvs) {
      // The key's lease may have been granted after the leases were listed. If so, yield the lease before the key.
      if (value.lease !== 0n && !seenLeases.has(idKey(value.lease))) {
        seenLeases.add(idKey(value.lease));
        const lease = await leaseRecord(client, value.lease);
        if (lease !== undefined) yield lease;
      }
      yield { $case: 'key', value };
    }
}

export async function fetchLeaseIds(client: StoreClient): Promise<bigint[]> {
  return (await client.call(LeaseService.leaseLeases, {}, REPEATABLE)).leases.map(({ ID }) => ID);
}

/** Yields a record for each of these leases that has not ended. */
export async function* fetchLeases(
  client: StoreClient,
  ids: readonly bigint[],
): AsyncGenerator<Recorded, void, undefined> {
  for (let at = 0; at < ids.length; at += LEASES_AT_ONCE)
    for (const lease of await Promise.all(ids.slice(at, at + LEASES_AT_ONCE).map((id) => leaseRecord(client, id))))
      if (lease !== undefined) yield lease;
}

/** Returns the record of a lease, or undefined if the lease has ended. */
async function leaseRecord(client: StoreClient, id: bigint): Promise<Recorded | undefined> {
  const { TTL, grantedTTL } = await client.call(LeaseService.leaseTimeToLive, { ID: id, keys: false }, REPEATABLE);
  // A negative TTL alone does not mean that the lease is gone: an expired lease keeps its keys until etcd revokes it.
  if (TTL < 0n && grantedTTL === 0n) return undefined;
  // The response is rounded down to whole seconds. Round up, so that the copied lease never ends early.
  const left = TTL < 0n ? 1n : TTL + 1n;
  return { $case: 'lease', value: { id, grantedTtl: grantedTTL, ttl: left < grantedTTL ? left : grantedTTL } };
}

/** Yields the roles and the users. The API does not expose password hashes, so the users have none. */
export async function* fetchRolesAndUsers(client: StoreClient): AsyncGenerator<Recorded, void, undefined> {
  const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);
  const { roles } = await client.call(AuthService.roleList, {}, REPEATABLE);
  for (const role of roles) {
    const { perm } = await client.call(AuthService.roleGet, { role }, REPEATABLE);
    yield { $case: 'role', value: { name: utf8(role), keyPermission: perm } };
  }
  const { users } = await client.call(AuthService.userList, {}, REPEATABLE);
  for (const name of users) {
    const user = await client.call(AuthService.userGet, { name }, REPEATABLE);
    yield {
      $case: 'user',
      value: { name: utf8(name), password: new Uint8Array(0), roles: user.roles, options: undefined },
    };
  }
}
