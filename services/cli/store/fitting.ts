/**
 * Checks records against the limits of a Synod store. It reports those that etcd can hold but Synod cannot, and counts
 * the rest.
 */
import { SynodError } from '#shared/base/errors.ts';
import { idKey } from '#shared/base/id-key.ts';
import { decodeText } from '#shared/base/text.ts';
import { nameOf } from '#shared/client/store/keys.ts';
import { ROOT } from '#shared/kv/users.ts';
import { NAME_BYTES_MAX } from '#shared/kv/users.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { GRANTS_MAX } from '#shared/kv/users.ts';
import { countText, showLine } from '#shared/ops/text.ts';
import { Permission_Type } from '#shared/wire/gen-store/etcd/auth.ts';
import type { Permission, Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { showKey } from './shown.ts';

/** Maximum combined size of a key and its value, the same as in etcd with default settings. */
export const KEY_VALUE_BYTES_MAX = 1.5 * 1024 * 1024;
const LONG = `it has more than ${NAME_BYTES_MAX} bytes`;

export class Fitting {
  /**
   * `bytes` is the total size of keys and values. `ended` counts the keys that were omitted because their leases have
   * ended.
   */
  readonly counts = { keys: 0, bytes: 0, leases: 0, ended: 0 };
  readonly #onMisfit: (why: string) => void;
  readonly #leases = new Set<string>();
  readonly #roles = new Set([ROOT]);

  /** `onMisfit` is called for each item that exceeds a limit, with a message that names the item and the limit. */
  constructor(onMisfit: (why: string) => void) {
    this.#onMisfit = onMisfit;
  }

  /**
   * Returns the record to install, with any excess grants removed, or undefined if the record is not to be installed.
   */
  take(record: Recorded): Recorded | undefined {
    switch (record.$case) {
      case 'origin':
        return undefined;
      case 'lease':
        this.#leases.add(idKey(record.value.id));
        this.counts.leases++;
        return record;
      case 'role':
        return this.#role(record.value);
      case 'user':
        return this.#user(record.value);
      case 'key':
        return this.#takesKey(record.value) ? record : undefined;
    }
  }

  #takesKey({ key, value, lease }: KeyValue): boolean {
    const bytes = key.length + value.length;
    if (lease !== 0n && !this.#leases.has(idKey(lease))) this.counts.ended++;
    else if (bytes > KEY_VALUE_BYTES_MAX) this.#onMisfit(tooLarge(key));
    else {
      this.counts.keys++;
      this.counts.bytes += bytes;
      return true;
    }
    return false;
  }

  #role(role: Role): Recorded | undefined {
    const name = decodeText(role.name);
    if (!this.#takesName('role', role.name)) return undefined;
    this.#roles.add(name);
    const keyPermission = this.#grants(
      joined(role.keyPermission),
      ({ key }) => `permission of role ${name} for ${showKey(key)}`,
    );
    return { $case: 'role', value: { ...role, keyPermission } };
  }

  #user(user: User): Recorded | undefined {
    if (!this.#takesName('user', user.name)) return undefined;
    const roles = this.#grants(
      user.roles,
      (role) => `role ${role} of user ${decodeText(user.name)}`,
      (role) => (this.#roles.has(role) ? undefined : 'there is no such role'),
    );
    return { $case: 'user', value: { ...user, roles } };
  }

  #takesName(kind: 'role' | 'user', name: Uint8Array): boolean {
    if (name.length > NAME_BYTES_MAX) this.#onMisfit(`${kind} ${decodeText(name)}: ${LONG}`);
    return name.length <= NAME_BYTES_MAX;
  }

  #grants<T>(all: readonly T[], show: (each: T) => string, whyNot?: (each: T) => string | undefined): T[] {
    const taken: T[] = [];
    for (const each of all) {
      const why = taken.length === GRANTS_MAX ? `${String(GRANTS_MAX)} are the limit` : whyNot?.(each);
      if (why === undefined) taken.push(each);
      else this.#onMisfit(`${show(each)}: ${why}`);
    }
    return taken;
  }
}

export function tooLarge(key: Uint8Array): string {
  return `key ${showKey(key)}: with its value, it is larger than 1.5 MiB`;
}

export function misfitLine(why: string): string {
  return showLine(`cannot be copied: ${why}`);
}

export function misfitError(count: number): SynodError {
  return new SynodError(
    'FAILED_PRECONDITION',
    `a store cannot hold the ${countText(count, 'item')} named above. Delete or shorten each at the source, and try again`,
  );
}

/**
 * Merges permissions so that each key range has one. etcd can store several for the same range, such as READ and WRITE,
 * which combine.
 */
function joined(permissions: readonly Permission[]): Permission[] {
  const byRange = new Map<string, Permission>();
  for (const each of permissions) {
    const range = rangeOf(each);
    const isMixed = (byRange.get(range) ?? each).permType !== each.permType;
    byRange.set(range, isMixed ? { ...each, permType: Permission_Type.READWRITE } : each);
  }
  return [...byRange.values()];
}

function rangeOf({ key, rangeEnd }: Permission): string {
  return JSON.stringify([nameOf(key), nameOf(rangeEnd)]);
}
