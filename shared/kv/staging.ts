/** Adds the records of an install to its staged generation. Each function throws a Refusal for an invalid record. */
import { LIMITS } from '#shared/base/limits.ts';
import { decodeText } from '#shared/base/text.ts';
import { encodeText } from '#shared/machine/json.ts';
import { User } from '#shared/wire/gen-store/etcd/auth.ts';
import type { Role } from '#shared/wire/gen-store/etcd/auth.ts';
import { Event_EventType, KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import type { Event } from '#shared/wire/gen-store/etcd/kv.ts';
import { keyToText } from './bounds.ts';
import { Refusal } from './errors.ts';
import { NO_AUTHOR, NOWHERE } from './events.ts';
import type { Generation } from './generation.ts';
import type { Recorded } from './snapshot.ts';
import type { Staged } from './state.ts';
import { requireName, ROOT, sortByBytes } from './users.ts';
import type { Users } from './users.ts';

/** Maximum number of users that an install's response lists as having no password. */
const NAMED_USERS_MAX = 1_000;

export function stageRecord(staged: Generation, progress: Staged, record: Recorded | undefined): void {
  switch (record?.$case) {
    case 'key':
      if (staged.newest(keyToText(record.value.key)) !== undefined) throw new Refusal('the install has a key twice');
      if (record.value.lease !== 0n && !staged.leases.has(record.value.lease))
        throw new Refusal('requested lease not found');
      return stageKey(staged, progress, record.value);
    case 'lease': {
      const { id, grantedTtl } = record.value;
      staged.leases.requireGrantable(id, grantedTtl);
      // The lease gets its whole TTL, not what was left of it, because its holder needs time to find this store.
      const ttl = Math.max(1, Number(grantedTtl));
      return staged.leases.add({ id, ttl, deadline: progress.clock + 1_000 * ttl });
    }
    case 'role':
      return stageRole(staged.users, record.value);
    case 'user':
      return stageUser(staged.users, record.value);
    default:
      throw new Refusal('a record of the install is no key, lease, role or user');
  }
}

/**
 * Applies a put or deletion to the staged keys. It replaces the key's staged event, so the generation keeps no history
 * and does not grow with the number of changes.
 */
export function stageChange(staged: Generation, progress: Staged, { type, kv = KeyValue.create() }: Event): void {
  const key = keyToText(kv.key);
  const before = staged.newest(key);
  if (before !== undefined) {
    staged.events.remove(before, key.length + before.size);
    staged.leases.move(key, before.lease, 0n);
    staged.index.delete(key);
  }
  if (type !== Event_EventType.DELETE) stageKey(staged, progress, kv);
}

/**
 * Finalizes the staged users. An install never turns authentication off: if it is on in this store, it stays on, and a
 * staged user without a password keeps their current one. If `rootHash` is not empty, it becomes root's password hash.
 */
export function settleUsers(
  staged: Users,
  live: Users,
  isOnAtSource: boolean,
  rootHash: string,
): { readonly auth: boolean; readonly withoutPassword: string[] } {
  if (live.isOn && !isOnAtSource) {
    // The source had authentication off, so anyone could have created its users and given them any role. Keep this
    // store's users instead.
    staged.deleteAll();
    for (const name of live.names('role')) staged.putRole(live.role(name) as Role);
    for (const name of live.names('user')) staged.putUser(live.user(name) as User);
  }
  if (rootHash !== '')
    stageUser(staged, User.fromPartial({ name: encodeText(ROOT), password: encodeText(rootHash), roles: [ROOT] }));
  const withoutPassword: string[] = [];
  for (const name of staged.names('user')) {
    const user = staged.user(name) as User;
    if (user.password.length > 0 || user.options?.noPassword === true) continue;
    // Do not keep the current password if authentication is off here, because anyone could have set it.
    const password = live.isOn ? live.user(name)?.password : undefined;
    if (password !== undefined && password.length > 0) staged.putUser({ ...user, password });
    else if (withoutPassword.length < NAMED_USERS_MAX) withoutPassword.push(name);
  }
  const auth = isOnAtSource || live.isOn;
  if (auth && staged.user(ROOT)?.roles.includes(ROOT) !== true) throw new Refusal('root user does not have root role');
  // Raise the auth revision, so that requests still in flight that were authorized under the old permissions are
  // refused.
  staged.restart(auth, live.revision + 1);
  return { auth, withoutPassword };
}

function stageKey(staged: Generation, progress: Staged, kv: KeyValue): void {
  const { key, value, lease, createRevision, modRevision, version } = kv;
  if (key.length === 0) throw new Refusal('key is not provided');
  const isInRange = (number: bigint): boolean => number >= 1n && number <= LIMITS.firstRevisionMax;
  if (![createRevision, modRevision, version].every(isInRange) || createRevision > modRevision)
    throw new Refusal('a revision or version of the install is out of range');
  // Several keys may share a revision. No client can watch that revision any more, so their `sub` only needs to be
  // unique.
  const place = { revision: Number(modRevision), sub: progress.events++ % 2 ** 32 };
  const state = { ...place, create: Number(createRevision), version: Number(version), lease, size: value.length };
  staged.events.insert({ ...state, ...NO_AUTHOR, before: NOWHERE, operation: 0, key, value });
  staged.record(keyToText(key), state);
  progress.revision = Math.max(progress.revision, state.revision);
}

/** Stages a role. If it is already staged, the new permissions are added to it. */
function stageRole(users: Users, role: Role): void {
  const name = decodeText(role.name);
  requireName(name, 'role');
  users.putRole({ ...role, keyPermission: [...(users.role(name)?.keyPermission ?? []), ...role.keyPermission] });
}

/** Stages a user. If the user is already staged, the new roles are added to the existing ones. */
function stageUser(users: Users, user: User): void {
  const name = decodeText(user.name);
  requireName(name, 'user');
  const roles = sortByBytes(new Set([...(users.user(name)?.roles ?? []), ...user.roles]));
  users.putUser({ ...user, roles, options: { noPassword: user.options?.noPassword === true } });
}
