/** The result of salvaging a damaged store, common to the current and the old storage layout. */
import { decodeText } from '#shared/base/text.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { ROOT } from '#shared/kv/users.ts';
import type { User } from '#shared/wire/gen-store/etcd/auth.ts';
import { showName } from '#shared/ops/text.ts';

export interface Skipped {
  readonly kind: 'key' | 'change' | 'lease' | 'role' | 'user' | 'grant';
  readonly name: string;
  readonly why: string;
}

/**
 * The reason for skipping a damaged row. Its checksum also covers its key, so the reported name may be the corrupted
 * part.
 */
export const DAMAGED_ROW = 'its row is damaged, and perhaps this name';

export abstract class Salvaged {
  /** `skipped` and `saved` are complete only after `records()` has been read to its end. */
  readonly skipped: Skipped[] = [];
  readonly saved = { keys: 0, leases: 0, roles: 0, users: 0 };
  /** The number of the store's rows, of any kind, that fail their checksum. */
  damagedRows = 0;
  /** True if the intact rows add up to the fingerprint saved with them, which means that no row is missing or stale. */
  isWhole = false;
  revision = 1;
  /** Whether authentication was enabled; null if the row that records it may be lost. */
  auth: boolean | null = null;

  /** Yields the salvaged records in snapshot order. Call it only once. */
  abstract records(): Generator<Recorded, void, undefined>;

  protected skip(kind: Skipped['kind'], name: string, why: string): void {
    this.skipped.push({ kind, name, why });
  }

  /**
   * Returns the user without the roles that are lost. A role created later under the same name could have different
   * permissions, and the user must not get those.
   */
  protected withSoundRoles(user: User, isSound: (role: string) => boolean): User {
    const lost = user.roles.filter((role) => role !== ROOT && !isSound(role));
    for (const role of lost)
      this.skip('grant', `of role ${showName(role)} to ${showName(decodeText(user.name))}`, 'the role is lost');
    return { ...user, roles: user.roles.filter((role) => !lost.includes(role)) };
  }
}
