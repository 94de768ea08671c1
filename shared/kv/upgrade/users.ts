/** The commands that change users and roles. */
import { compareBytes } from '#shared/base/batch.ts';
import { decodeText } from '#shared/base/text.ts';
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import { Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import type {
  AuthRoleAddRequest,
  AuthRoleDeleteRequest,
  AuthRoleGrantPermissionRequest,
  AuthRoleRevokePermissionRequest,
  AuthUserAddRequest,
  AuthUserChangePasswordRequest,
  AuthUserDeleteRequest,
  AuthUserGrantRoleRequest,
  AuthUserRevokeRoleRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import { isOpen } from '../bounds.ts';
import { Refusal } from '../errors.ts';
import type { Steps } from '../steps.ts';
import { requireStorable } from './long-keys.ts';
import { eachRow } from './reading.ts';
import { readRights, ROOT, roleOf, userOf, writeRights } from './rights.ts';
import { KIND, NAME_BYTES_MAX, rowKeys } from './rows.ts';
import { count, sizeOfRights } from './usage.ts';

/** Maximum number of permissions of a role, and of roles of a user. Each change rewrites the whole list. */
export const GRANTS_MAX = 1_000;

export function enableAuth(rows: WritableRows, tokenKey: Uint8Array): void {
  const rights = readRights(rows);
  if (rights.isOn) return;
  const root = userOf(rows, ROOT);
  if (root === undefined) throw new Refusal('root user does not exist');
  if (!root.roles.includes(ROOT)) throw new Refusal('root user does not have root role');
  writeRights(rows, { ...rights, isOn: true, tokenKey });
}

export function disableAuth(rows: WritableRows): void {
  const { isOn, revision, tokenKey } = readRights(rows);
  if (isOn) writeRights(rows, { isOn: false, revision: revision + 1, tokenKey });
}

/** The request contains only the password's hash, which the proposing learner has computed. */
export function addUser(rows: WritableRows, { name, options, hashedPassword }: AuthUserAddRequest): void {
  if (name === '') throw new Refusal('user name is empty');
  requireShort(name);
  if (userOf(rows, name) !== undefined) throw new Refusal('user name already exists');
  const noPassword = options?.noPassword === true;
  const password = new TextEncoder().encode(noPassword ? '' : hashedPassword);
  putUser(rows, { name: new TextEncoder().encode(name), password, roles: [], options: { noPassword } });
}

export function deleteUser(rows: WritableRows, { name }: AuthUserDeleteRequest): void {
  if (name === ROOT && readRights(rows).isOn) throw new Refusal('invalid auth management');
  requireUser(rows, name);
  replace(rows, rowKeys.user(name), undefined);
  changed(rows);
}

export function changePassword(rows: WritableRows, { name, hashedPassword }: AuthUserChangePasswordRequest): void {
  const user = requireUser(rows, name);
  const password = new TextEncoder().encode(user.options?.noPassword === true ? '' : hashedPassword);
  putUser(rows, { ...user, password });
}

export function grantRole(rows: WritableRows, { user: name, role }: AuthUserGrantRoleRequest): void {
  const user = requireUser(rows, name);
  if (role !== ROOT) requireRole(rows, role);
  if (user.roles.includes(role)) return;
  if (user.roles.length >= GRANTS_MAX) throw new Refusal('request is too large');
  putUser(rows, { ...user, roles: [...user.roles, role].sort(byBytes) });
}

export function revokeRole(rows: WritableRows, { name, role }: AuthUserRevokeRoleRequest): void {
  if (name === ROOT && role === ROOT && readRights(rows).isOn) throw new Refusal('invalid auth management');
  const user = requireUser(rows, name);
  if (!user.roles.includes(role)) throw new Refusal('role is not granted to the user');
  putUser(rows, { ...user, roles: user.roles.filter((each) => each !== role) });
}

export function addRole(rows: WritableRows, { name }: AuthRoleAddRequest): void {
  if (name === '') throw new Refusal('role name is empty');
  requireShort(name);
  if (roleOf(rows, name) !== undefined) throw new Refusal('role name already exists');
  putRole(rows, { name: new TextEncoder().encode(name), keyPermission: [] });
}

export function deleteRole(rows: WritableRows, { role }: AuthRoleDeleteRequest): void {
  if (role === ROOT && readRights(rows).isOn) throw new Refusal('invalid auth management');
  requireRole(rows, role);
  replace(rows, rowKeys.role(role), undefined);
  for (const user of usersOf(rows))
    if (user.roles.includes(role)) writeUser(rows, { ...user, roles: user.roles.filter((each) => each !== role) });
  changed(rows);
}

export function grantPermission(
  rows: WritableRows,
  { name, perm }: AuthRoleGrantPermissionRequest,
  version: number,
): void {
  if (perm === undefined) throw new Refusal('permission not given');
  const { key, rangeEnd } = perm;
  const isRange = rangeEnd.length === 0 || isOpen(rangeEnd) || compareBytes(key, rangeEnd) < 0;
  if (key.length === 0 || !isRange) throw new Refusal('invalid auth management');
  for (const bound of [key, rangeEnd]) requireStorable(version, bound);
  const role = requireRole(rows, name);
  const others = role.keyPermission.filter((each) => !isSameRange(each, perm));
  if (others.length >= GRANTS_MAX) throw new Refusal('request is too large');
  const keyPermission = [...others, perm].sort((a, b) => compareBytes(a.key, b.key));
  putRole(rows, { ...role, keyPermission });
}

export function revokePermission(rows: WritableRows, request: AuthRoleRevokePermissionRequest): void {
  const role = requireRole(rows, request.role);
  const keyPermission = role.keyPermission.filter((each) => !isSameRange(each, request));
  if (keyPermission.length === role.keyPermission.length) throw new Refusal('permission is not granted to the role');
  putRole(rows, { ...role, keyPermission });
}

function usersOf(rows: ReadableRows): User[] {
  return [...rows.range(...rowKeys.all(KIND.user))].map(({ value }) => User.decode(value));
}

/**
 * Returns the names of all users or roles in byte order. Values are not decoded, because a store's roles can take 30 MB
 * of heap.
 */
export function* namesOf(rows: ReadableRows, kind: 'user' | 'role'): Steps<string[]> {
  const names: string[] = [];
  yield* eachRow(rows, rowKeys.all(KIND[kind]), ({ key }) => names.push(decodeText(key.subarray(1))));
  return names;
}

interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

function isSameRange(a: KeyRange, b: KeyRange): boolean {
  return compareBytes(a.key, b.key) === 0 && compareBytes(a.rangeEnd, b.rangeEnd) === 0;
}

function requireShort(name: string): void {
  if (new TextEncoder().encode(name).length > NAME_BYTES_MAX) throw new Refusal('request is too large');
}

function requireUser(rows: ReadableRows, name: string): User {
  const user = userOf(rows, name);
  if (user === undefined) throw new Refusal('user name not found');
  return user;
}

function requireRole(rows: ReadableRows, name: string): Role {
  const role = roleOf(rows, name);
  if (role === undefined) throw new Refusal('role name not found');
  return role;
}

export function putUser(rows: WritableRows, user: User): void {
  writeUser(rows, user);
  changed(rows);
}

function writeUser(rows: WritableRows, user: User): void {
  replace(rows, rowKeys.user(decodeText(user.name)), User.encode(user).finish());
}

export function putRole(rows: WritableRows, role: Role): void {
  replace(rows, rowKeys.role(decodeText(role.name)), Role.encode(role).finish());
  changed(rows);
}

export function* deleteUsersAndRoles(rows: WritableRows): Steps<void> {
  for (const kind of ['user', 'role'] as const)
    for (const name of yield* namesOf(rows, kind)) {
      replace(rows, rowKeys[kind](name), undefined);
      yield;
    }
}

/** Writes or deletes the row of a user or role. Throws a Refusal if there is no room for it. */
function replace(rows: WritableRows, key: Uint8Array, row: Uint8Array | undefined): void {
  count(rows, 'rights', sizeOfRights(key, row) - sizeOfRights(key, rows.get(key)));
  if (row === undefined) rows.delete(key);
  else rows.set(key, row);
}

function changed(rows: WritableRows): void {
  const rights = readRights(rows);
  writeRights(rows, { ...rights, revision: rights.revision + 1 });
}

/** Compares strings by their UTF-8 bytes instead of their UTF-16 code units. */
export function byBytes(a: string, b: string): number {
  return compareBytes(new TextEncoder().encode(a), new TextEncoder().encode(b));
}
