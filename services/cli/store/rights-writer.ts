/** Writes the roles and users of a store into another one, for `writer.ts`. */
import { randomBytes } from 'node:crypto';
import { decodeText } from '../../../shared/base/text.ts';
import { ClientError } from '../../../shared/client/index.ts';
import { ROOT } from '../../../shared/store/rights.ts';
import { Permission_Type } from '../../../shared/wire/gen-store/etcd/auth.ts';
import type { Permission, Role, User } from '../../../shared/wire/gen-store/etcd/auth.ts';
import { AuthService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { isRefusal } from '../../../shared/client/store/client.ts';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { nameOf } from '../../../shared/client/store/keys.ts';
import { showKey } from './shown.ts';

/** Where it notes what people must know. */
type Notes = Readonly<Record<'users' | 'keptRoot' | 'refused', string[]>>;

/** Refusals of one role, user or grant that another run would get as well. */
const FOR_GOOD = /too large|larger than max|^(too many users|role name not found|invalid auth management)/;

export class RightsWriter {
  /** Those of the records, so far. */
  readonly #users = new Set<string>();
  readonly #client: StoreClient;
  readonly #done: Notes;

  constructor(client: StoreClient, done: Notes) {
    this.#client = client;
    this.#done = done;
  }

  async addRole({ name: bytes, keyPermission }: Role): Promise<void> {
    const name = decodeText(bytes);
    const isThere = await this.#isAdded(`role ${name}`, this.#client.call(AuthService.roleAdd, { name }));
    // Root may do everything, whatever its permissions are.
    if (!isThere || name === ROOT) return;
    const { perm } = await this.#client.call(AuthService.roleGet, { role: name }, { repeatable: true });
    const [there, wanted] = [byRange(perm), byRange(keyPermission)];
    for (const [range, { key, rangeEnd, permType }] of there)
      if (wanted.get(range)?.permType !== permType)
        await this.#client.call(AuthService.roleRevokePermission, { role: name, key, rangeEnd });
    for (const [range, each] of wanted)
      if (there.get(range)?.permType !== each.permType)
        await this.#isAdded(
          `permission of role ${name} for ${showKey(each.key)}`,
          this.#client.call(AuthService.roleGrantPermission, { name, perm: each }),
        );
  }

  async addUser({ name: bytes, roles, options }: User): Promise<void> {
    const name = decodeText(bytes);
    this.#users.add(name);
    const noPassword = options?.noPassword ?? false;
    // Nobody knows it: the user cannot log in before it gets another one.
    const password = noPassword ? '' : randomBytes(32).toString('base64url');
    const request = { name, password, hashedPassword: '', options: { noPassword } };
    if (!(await this.#isAdded(`user ${name}`, this.#client.call(AuthService.userAdd, request)))) return;
    if (!noPassword) this.#done.users.push(name);
    const there = await this.#client.call(AuthService.userGet, { name }, { repeatable: true });
    for (const role of there.roles.filter((each) => !roles.includes(each)))
      if (role === ROOT && (name === ROOT || this.#client.mayActAs(name))) this.#done.keptRoot.push(name);
      else await this.#client.call(AuthService.userRevokeRole, { name, role });
    for (const role of roles.filter((each) => !there.roles.includes(each)))
      await this.#isAdded(
        `role ${role} of user ${name}`,
        this.#client.call(AuthService.userGrantRole, { user: name, role }),
      );
  }

  /** What the store says of its rights now. Whoever copies may not be allowed to ask; `isOpen` is null then. */
  async look(): Promise<{ readonly isOpen: boolean | null; readonly otherUsers: string[] }> {
    const untold = (error: unknown): undefined => {
      if (!(error instanceof ClientError)) throw error;
    };
    const status = await this.#client.call(AuthService.authStatus, {}, { repeatable: true }).catch(untold);
    const list = await this.#client.call(AuthService.userList, {}, { repeatable: true }).catch(untold);
    const otherUsers = (list?.users ?? []).filter((name) => !this.#users.has(name));
    return { isOpen: status === undefined ? null : !status.enabled, otherUsers };
  }

  /** Awaits a call that adds a role, a user or a grant. Resolves to whether the store has it now; if not, the report names it. */
  async #isAdded(what: string, adding: Promise<unknown>): Promise<boolean> {
    try {
      await adding;
      return true;
    } catch (error) {
      if (isRefusal(error, 'role name already exists') || isRefusal(error, 'user name already exists')) return true;
      if (!(error instanceof ClientError) || !FOR_GOOD.test(error.message)) throw error;
      this.#done.refused.push(`${what}: ${error.message}`);
      return false;
    }
  }
}

/** One permission for each range. etcd may keep several, which add up; granted one after the other, the last would replace the others. */
function byRange(permissions: readonly Permission[]): Map<string, Permission> {
  const joined = new Map<string, Permission>();
  for (const each of permissions) {
    const range = JSON.stringify([nameOf(each.key), nameOf(each.rangeEnd)]);
    const isMixed = (joined.get(range) ?? each).permType !== each.permType;
    joined.set(range, isMixed ? { ...each, permType: Permission_Type.READWRITE } : each);
  }
  return joined;
}
