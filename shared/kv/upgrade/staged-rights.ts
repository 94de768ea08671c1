/** Stages the users and roles of an install, for `install.ts`. */
import { compareBytes } from '#shared/base/batch.ts';
import { decodeText } from '#shared/base/text.ts';
import { encodeText } from '#shared/machine/json.ts';
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import { User } from '#shared/wire/gen-store/etcd/auth.ts';
import type { Role } from '#shared/wire/gen-store/etcd/auth.ts';
import { Refusal } from '../errors.ts';
import type { Steps } from '../steps.ts';
import { readRights, roleOf, ROOT, userOf, writeRights } from './rights.ts';
import { NAME_BYTES_MAX } from './rows.ts';
import { byBytes, deleteUsersAndRoles, GRANTS_MAX, namesOf, putRole, putUser } from './users.ts';

/** Maximum number of users that an install's response lists as having no password. */
const NAMED_MAX = 1_000;

export function stageRole(idle: WritableRows, role: Role): void {
  const before = roleOf(idle, nameOf(role, 'role'))?.keyPermission ?? [];
  const keyPermission = [...before, ...role.keyPermission].sort((a, b) => compareBytes(a.key, b.key));
  if (keyPermission.length > GRANTS_MAX) throw new Refusal('request is too large');
  putRole(idle, { ...role, keyPermission });
}

export function stageUser(idle: WritableRows, user: User): void {
  const before = userOf(idle, nameOf(user, 'user'))?.roles ?? [];
  const roles = [...new Set([...before, ...user.roles])].sort(byBytes);
  if (roles.length > GRANTS_MAX) throw new Refusal('request is too large');
  putUser(idle, { ...user, roles, options: { noPassword: user.options?.noPassword === true } });
}

interface Login {
  /** Whether authentication was on in the source store. */
  readonly isOn: boolean;
  /** The new password hash of root. If it is empty, root stays as staged. */
  readonly rootHash: string;
  /** A new signing key, so that no token of the replaced state stays valid. */
  readonly tokenKey: Uint8Array;
}

/**
 * Finalizes the staged users. An install never turns authentication off: if it is on in this store, it stays on, and a
 * staged user without a password keeps their current one. If it is off, that password is not kept, because anyone could
 * have set it.
 */
export function* settleRights(
  idle: WritableRows,
  live: ReadableRows,
  { isOn, rootHash, tokenKey }: Login,
): Steps<{ readonly auth: boolean; readonly withoutPassword: string[] }> {
  const here = readRights(live);
  if (here.isOn && !isOn) yield* keepRights(idle, live);
  if (rootHash !== '') {
    const root = { name: encodeText(ROOT), password: encodeText(rootHash), roles: [ROOT] };
    stageUser(idle, User.fromPartial(root));
  }
  const withoutPassword: string[] = [];
  for (const name of yield* namesOf(idle, 'user')) {
    yield;
    const user = userOf(idle, name) as User;
    if (user.password.length > 0 || user.options?.noPassword === true) continue;
    const password = here.isOn ? userOf(live, name)?.password : undefined;
    if (password !== undefined && password.length > 0) putUser(idle, { ...user, password });
    else if (withoutPassword.length < NAMED_MAX) withoutPassword.push(name);
  }
  const auth = isOn || here.isOn;
  if (auth && userOf(idle, ROOT)?.roles.includes(ROOT) !== true) throw new Refusal('root user does not have root role');
  // Raise the auth revision, so that requests still in flight that were authorized under the old permissions are
  // refused.
  writeRights(idle, { isOn: auth, revision: here.revision + 1, tokenKey });
  return { auth, withoutPassword };
}

/**
 * Replaces the staged users and roles with this store's own. This is for a source with authentication off, where anyone
 * could have created users and given them any role.
 */
function* keepRights(idle: WritableRows, live: ReadableRows): Steps<void> {
  yield* deleteUsersAndRoles(idle);
  for (const name of yield* namesOf(live, 'role')) {
    putRole(idle, roleOf(live, name) as Role);
    yield;
  }
  for (const name of yield* namesOf(live, 'user')) {
    putUser(idle, userOf(live, name) as User);
    yield;
  }
}

function nameOf({ name }: Role | User, kind: 'role' | 'user'): string {
  if (name.length === 0) throw new Refusal(`${kind} name is empty`);
  const text = decodeText(name);
  if (encodeText(text).length > NAME_BYTES_MAX) throw new Refusal('request is too large');
  return text;
}
