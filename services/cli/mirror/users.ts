/**
 * Reads the users and roles of a running source. Password hashes are available only in a full snapshot, which is slow
 * for a large source. So one snapshot is read at the start, and a second at the switch only if users or roles may have
 * changed.
 */
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { StoreClient } from '#shared/client/store/client.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { AuthService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { StoreContext } from '../store/place.ts';
import { saveSnapshot, withSnapshot } from '../store/snapshot-file.ts';
import { fetchAuthStatus, fetchRolesAndUsers } from '../store/source.ts';

export interface Users {
  /** Whether authentication is enabled. */
  readonly auth: boolean;
  readonly records: readonly Recorded[];
  /**
   * A value that changes whenever a user, password or role changes. Undefined for etcd 3.4, which does not report one.
   */
  readonly version: string | undefined;
}

export async function fetchAuthVersion(source: StoreClient): Promise<string | undefined> {
  const status = await fetchAuthStatus(source);
  return status && `${status.enabled} ${status.authRevision}`;
}

/**
 * Returns the source's users and roles. `known`, the result of an earlier call, is reused if its version is still
 * current.
 */
export async function fetchUsers(source: StoreClient, { io, json }: StoreContext, known?: Users): Promise<Users> {
  const version = await fetchAuthVersion(source);
  if (version !== undefined && version === known?.version) return known;
  const { users } = await source.call(AuthService.userList, {}, { repeatable: true });
  if (users.length === 0) return { auth: false, records: await Array.fromAsync(fetchRolesAndUsers(source)), version };
  if (!json) io.out('reading users and passwords from a snapshot of the source');
  await using scratch = await mkdtempDisposable(join(tmpdir(), 'synod-import-'));
  const file = join(scratch.path, 'snapshot');
  await saveSnapshot(source, file, io.signal);
  return await withSnapshot(file, async (all) => {
    const records: Recorded[] = [];
    let auth = false;
    for await (const record of all) {
      if (record.$case === 'key') break;
      if (record.$case === 'origin') auth = record.value.auth;
      if (record.$case === 'role' || record.$case === 'user') records.push(record);
    }
    return { auth, records, version };
  });
}
