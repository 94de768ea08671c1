/**
 * The users, roles and permissions of a store, as in etcd. Every change is atomic: it either throws a Refusal or takes
 * full effect.
 */
import { compareBytes } from '#shared/base/batch.ts';
import { copyOf } from '#shared/base/bytes.ts';
import { decodeText } from '#shared/base/text.ts';
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import { encodeText } from '#shared/machine/json.ts';
import { Permission_Type, Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import type * as Rpc from '#shared/wire/gen-store/etcd/rpc.ts';
import { boundsOf, isOpen } from './bounds.ts';
import { Refusal } from './errors.ts';
import { KIND, kindIn, rowKey } from './rows.ts';
import type { StoreRows } from './rows.ts';
import { Spans } from './spans.ts';

/** The name of the user, and of the role, that may do everything. */
export const ROOT = 'root';
export const NAME_BYTES_MAX = 1_891;
/** The most permissions of a role, and the most roles of a user. */
export const GRANTS_MAX = 1_000;
/** All users and roles are in memory, and the quota does not count them, so they have a limit of their own. */
export const USERS_BYTES_MAX = 8 * 1024 * 1024;

/**
 * The bytes that count towards `USERS_BYTES_MAX` in addition to the encoded size: for each user or role, and for each
 * of its roles or permissions.
 */
const OVERHEAD = { record: 128, grant: 64 };
const EVERYTHING = new Spans([{ from: new Uint8Array(0), below: undefined }]);

interface Account extends User {
  /** The auth revision at which the password was set. Logins from before then are invalid. */
  readonly passwordSince: number;
}

export class Users {
  isOn = false;
  /**
   * The auth revision, which increases with every change to users or roles. A write is refused if its caller was
   * authenticated at an earlier one.
   */
  revision = 1;
  /**
   * Logins from before this auth revision are invalid, because authentication was turned off or an install replaced all
   * users.
   */
  #loginsSince = 0;
  readonly #rows: StoreRows;
  readonly #generation: number;
  readonly #users = new Map<string, Account>();
  readonly #roles = new Map<string, Role>();
  #bytes = 0;
  /** Caches what a user may read and write, because sorting 100,000 permissions takes far longer than a request. */
  readonly #allowed = new Map<string, Spans>();
  #allowedBytes = 0;

  constructor(rows: StoreRows, generation: number) {
    this.#rows = rows;
    this.#generation = generation;
  }

  user(name: string): User | undefined {
    return this.#users.get(name);
  }

  role(name: string): Role | undefined {
    return this.#roles.get(name);
  }

  /** Returns the names of all users or roles, sorted by their UTF-8 bytes. */
  names(kind: 'user' | 'role'): string[] {
    return sortByBytes(kind === 'user' ? this.#users.keys() : this.#roles.keys());
  }

  /** Whether a login that happened at this auth revision is still valid. */
  isLoggedIn(name: string, revision: number): boolean {
    return revision >= Math.max(this.#loginsSince, this.#users.get(name)?.passwordSince ?? Infinity);
  }

  /** Returns the key ranges for which a user has this type of permission. */
  allowed(name: string, { roles }: User, type: Permission_Type): Spans {
    if (roles.includes(ROOT)) return EVERYTHING;
    // Limit the cache. Thousands of users may share one large role, so it could grow far larger than the roles
    // themselves.
    if (this.#allowedBytes > 2 * USERS_BYTES_MAX) this.#forgetAllowed();
    return this.#allowed.getOrInsertComputed(`${type} ${name}`, () => {
      const permissions = roles.flatMap((role) => this.#roles.get(role)?.keyPermission ?? []);
      const granting = permissions.filter(
        ({ permType }) => permType === type || permType === Permission_Type.READWRITE,
      );
      const spans = new Spans(granting.map(({ key, rangeEnd }) => boundsOf(key, rangeEnd)));
      this.#allowedBytes += spans.memoryBytes;
      return spans;
    });
  }

  // ── requests ───────────────────────────────────────────────────────────────────────────────────────────────────────

  enable(): void {
    if (this.isOn) return;
    const root = this.#users.get(ROOT);
    if (root === undefined) throw new Refusal('root user does not exist');
    if (!root.roles.includes(ROOT)) throw new Refusal('root user does not have root role');
    // As in etcd, this is the one change that does not raise the revision.
    this.isOn = true;
    this.#saveLogin();
  }

  /**
   * Turns authentication on, with `owner` as a second user with the role `root`. Users that this creates have no
   * password, so they can authenticate only with a certificate.
   */
  enableFor(owner: string): void {
    if (this.isOn) return;
    if (!this.#roles.has(ROOT)) this.addRole({ name: ROOT });
    for (const name of [ROOT, owner]) {
      if (!this.#users.has(name))
        this.addUser({ name, password: '', hashedPassword: '', options: { noPassword: true } });
      this.grantRole({ user: name, role: ROOT });
    }
    this.enable();
  }

  disable(): void {
    if (this.isOn) this.restart(false, this.revision + 1);
  }

  /** Invalidates all logins, and sets the auth revision and whether authentication is on. */
  restart(isOn: boolean, revision: number): void {
    this.isOn = isOn;
    this.revision = this.#loginsSince = revision;
    // An install stages users under its own auth revisions, which may be higher. Lower them, or new logins would count
    // as invalid.
    for (const [name, user] of this.#users) if (user.passwordSince > revision) this.#writeUser(name, user, revision);
    this.#saveLogin();
  }

  /** The request contains only the password's hash, which the proposing learner has computed. */
  addUser({ name, options, hashedPassword }: Rpc.AuthUserAddRequest): void {
    requireName(name, 'user');
    if (this.#users.has(name)) throw new Refusal('user name already exists');
    const noPassword = options?.noPassword === true;
    const password = encodeText(noPassword ? '' : hashedPassword);
    this.putUser({ name: encodeText(name), password, roles: [], options: { noPassword } });
  }

  deleteUser({ name }: Rpc.AuthUserDeleteRequest): void {
    if (name === ROOT && this.isOn) throw new Refusal('invalid auth management');
    this.#requireUser(name);
    this.#writeUser(name, undefined, 0);
    this.#changed();
  }

  changePassword({ name, hashedPassword }: Rpc.AuthUserChangePasswordRequest): void {
    const user = this.#requireUser(name);
    this.putUser({ ...user, password: encodeText(user.options?.noPassword === true ? '' : hashedPassword) });
  }

  grantRole({ user: name, role }: Rpc.AuthUserGrantRoleRequest): void {
    const user = this.#requireUser(name);
    if (role !== ROOT) this.#requireRole(role);
    if (!user.roles.includes(role))
      this.putUser({ ...user, roles: sortByBytes([...user.roles, role]) }, user.passwordSince);
  }

  revokeRole({ name, role }: Rpc.AuthUserRevokeRoleRequest): void {
    if (name === ROOT && role === ROOT && this.isOn) throw new Refusal('invalid auth management');
    const user = this.#requireUser(name);
    if (!user.roles.includes(role)) throw new Refusal('role is not granted to the user');
    this.putUser(withoutRole(user, role), user.passwordSince);
  }

  addRole({ name }: Rpc.AuthRoleAddRequest): void {
    requireName(name, 'role');
    if (this.#roles.has(name)) throw new Refusal('role name already exists');
    this.putRole({ name: encodeText(name), keyPermission: [] });
  }

  deleteRole({ role }: Rpc.AuthRoleDeleteRequest): void {
    if (role === ROOT && this.isOn) throw new Refusal('invalid auth management');
    this.#requireRole(role);
    this.#writeRole(role, undefined);
    for (const [name, user] of this.#users)
      if (user.roles.includes(role)) this.#writeUser(name, withoutRole(user, role), user.passwordSince);
    this.#changed();
  }

  grantPermission({ name, perm }: Rpc.AuthRoleGrantPermissionRequest): void {
    if (perm === undefined) throw new Refusal('permission not given');
    const { key, rangeEnd } = perm;
    const isRange = rangeEnd.length === 0 || isOpen(rangeEnd) || compareBytes(key, rangeEnd) < 0;
    if (key.length === 0 || !isRange) throw new Refusal('invalid auth management');
    const role = this.#requireRole(name);
    this.putRole({ ...role, keyPermission: [...role.keyPermission.filter((each) => !isSameRange(each, perm)), perm] });
  }

  revokePermission(request: Rpc.AuthRoleRevokePermissionRequest): void {
    const role = this.#requireRole(request.role);
    const keyPermission = role.keyPermission.filter((each) => !isSameRange(each, request));
    if (keyPermission.length === role.keyPermission.length) throw new Refusal('permission is not granted to the role');
    this.putRole({ ...role, keyPermission });
  }

  /**
   * Adds or replaces a user. If `passwordSince` is omitted, the password counts as new, which invalidates the user's
   * logins.
   */
  putUser(user: User, passwordSince = this.revision + 1): void {
    if (user.roles.length > GRANTS_MAX) throw new Refusal('request is too large');
    this.#writeUser(decodeText(user.name), user, passwordSince);
    this.#changed();
  }

  putRole({ name, keyPermission }: Role): void {
    if (keyPermission.length > GRANTS_MAX) throw new Refusal('request is too large');
    const sorted = keyPermission.toSorted((a, b) => compareBytes(a.key, b.key));
    this.#writeRole(decodeText(name), { name, keyPermission: sorted });
    this.#changed();
  }

  /**
   * Fills an empty store with the users of one in the old layout. The limits are not enforced, because the old store
   * may predate them.
   */
  restore(old: { isOn: boolean; revision: number; roles: readonly Role[]; users: readonly User[] }): void {
    for (const role of old.roles) this.#write(KIND.role, decodeText(role.name), Role.encode(role).finish());
    for (const user of old.users) this.#write(KIND.user, decodeText(user.name), encodeAccount(user, 0));
    this.restart(old.isOn, old.revision);
  }

  deleteAll(): void {
    for (const name of this.#users.keys()) this.#writeUser(name, undefined, 0);
    for (const name of this.#roles.keys()) this.#writeRole(name, undefined);
    this.#changed();
  }

  // ── rows ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Loads one row. It is copied before decoding, because the decoded fields stay in memory and would otherwise keep a
   * whole command alive.
   */
  loadRow(key: Uint8Array, value: Uint8Array): void {
    const from = new ByteReader(copyOf(value), 'a user or role of the store');
    if (kindIn(key) === KIND.login) {
      [this.isOn, this.revision, this.#loginsSince] = [from.varint() === 1, from.varint(), from.varint()];
    } else if (kindIn(key) === KIND.user) {
      const user = { passwordSince: from.varint(), ...User.decode(from.rest()) };
      this.#users.set(decodeText(user.name), user);
      this.#bytes += sizeOfUser(user);
    } else {
      const role = Role.decode(from.rest());
      this.#roles.set(decodeText(role.name), role);
      this.#bytes += sizeOfRole(role);
    }
  }

  #writeUser(name: string, user: User | undefined, passwordSince: number): void {
    this.#release(sizeOfUser(this.#users.get(name)), sizeOfUser(user));
    if (user === undefined) this.#users.delete(name);
    this.#write(KIND.user, name, user && encodeAccount(user, passwordSince));
  }

  #writeRole(name: string, role: Role | undefined): void {
    this.#release(sizeOfRole(this.#roles.get(name)), sizeOfRole(role));
    if (role === undefined) this.#roles.delete(name);
    this.#write(KIND.role, name, role && Role.encode(role).finish());
  }

  /**
   * Subtracts the size of a record that is about to be replaced. Throws a Refusal if the replacement would exceed the
   * limit.
   */
  #release(bytes: number, successorBytes: number): void {
    if (successorBytes > bytes && this.#bytes - bytes + successorBytes > USERS_BYTES_MAX)
      throw new Refusal('too many users, roles and permissions');
    this.#bytes -= bytes;
  }

  #write(kind: number, name: string, row: Uint8Array | undefined): void {
    const key = rowKey(this.#generation, kind, encodeText(name));
    if (row === undefined) return this.#rows.delete(key);
    this.#rows.set(key, row);
    this.loadRow(key, row);
  }

  #changed(): void {
    this.revision++;
    this.#forgetAllowed();
    this.#saveLogin();
  }

  #forgetAllowed(): void {
    this.#allowed.clear();
    this.#allowedBytes = 0;
  }

  #saveLogin(): void {
    const row = new ByteWriter().varint(Number(this.isOn)).varint(this.revision).varint(this.#loginsSince).done();
    this.#rows.set(rowKey(this.#generation, KIND.login), row);
  }

  #requireUser(name: string): Account {
    const user = this.#users.get(name);
    if (user === undefined) throw new Refusal('user name not found');
    return user;
  }

  #requireRole(name: string): Role {
    const role = this.#roles.get(name);
    if (role === undefined) throw new Refusal('role name not found');
    return role;
  }
}

export function requireName(name: string, kind: 'user' | 'role'): void {
  if (name === '') throw new Refusal(`${kind} name is empty`);
  if (encodeText(name).length > NAME_BYTES_MAX) throw new Refusal('request is too large');
}

/** Sorts names by their UTF-8 bytes, as etcd does. JavaScript's UTF-16 order differs for characters above U+FFFF. */
export function sortByBytes(names: Iterable<string>): string[] {
  const encoded = Array.from(names, (name) => ({ name, bytes: encodeText(name) }));
  return encoded.sort((a, b) => compareBytes(a.bytes, b.bytes)).map(({ name }) => name);
}

function encodeAccount(user: User, passwordSince: number): Uint8Array {
  return new ByteWriter().varint(passwordSince).raw(User.encode(user).finish()).done();
}

function withoutRole(user: User, role: string): User {
  return { ...user, roles: user.roles.filter((each) => each !== role) };
}

function sizeOfUser(user: User | undefined): number {
  return user === undefined
    ? 0
    : OVERHEAD.record + User.encode(user).finish().length + OVERHEAD.grant * user.roles.length;
}

function sizeOfRole(role: Role | undefined): number {
  if (role === undefined) return 0;
  return OVERHEAD.record + Role.encode(role).finish().length + OVERHEAD.grant * role.keyPermission.length;
}

type Range = Pick<Rpc.AuthRoleRevokePermissionRequest, 'key' | 'rangeEnd'>;

function isSameRange(a: Range, b: Range): boolean {
  return compareBytes(a.key, b.key) === 0 && compareBytes(a.rangeEnd, b.rangeEnd) === 0;
}
