/** What a salvage finds, whichever layout the store has. */
import { decodeText } from '../../../shared/base/text.ts';
import type { Recorded } from '../../../shared/kv/snapshot.ts';
import { ROOT } from '../../../shared/kv/users.ts';
import type { User } from '../../../shared/wire/gen-store/etcd/auth.ts';
import { showName } from '../../../shared/ops/text.ts';

export interface Skipped {
  readonly kind: 'key' | 'change' | 'lease' | 'role' | 'user' | 'grant';
  readonly name: string;
  readonly why: string;
}

/** The checksum covers the name too. */
export const DAMAGED_ROW = 'its row is damaged, and perhaps this name';

export abstract class Salvaged {
  /** These two are complete once all `records` are read. */
  readonly skipped: Skipped[] = [];
  readonly saved = { keys: 0, leases: 0, roles: 0, users: 0 };
  /** Of keys, history and all else that is the state of the store. */
  damagedRows = 0;
  /** Whether the intact rows have the fingerprint that was saved with them, so that none is missing or outdated. */
  isWhole = false;
  revision = 1;
  /** Whether users had to log in; null if that may be lost. */
  auth: boolean | null = null;

  /** In the order of a snapshot. Call it once. */
  abstract records(): Generator<Recorded, void, undefined>;

  protected skip(kind: Skipped['kind'], name: string, why: string): void {
    this.skipped.push({ kind, name, why });
  }

  /** A role that is added later under the name of a lost one may have other permissions, so the user loses it. */
  protected withSoundRoles(user: User, isSound: (role: string) => boolean): User {
    const lost = user.roles.filter((role) => role !== ROOT && !isSound(role));
    for (const role of lost)
      this.skip('grant', `of role ${showName(role)} to ${showName(decodeText(user.name))}`, 'the role is lost');
    return { ...user, roles: user.roles.filter((role) => !lost.includes(role)) };
  }
}
