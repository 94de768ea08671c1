/** Converts Synod's snapshot records to an etcd snapshot file. */
import { idKey } from '#shared/base/id-key.ts';
import { decodeText } from '#shared/base/text.ts';
import { nameOf } from '#shared/client/store/keys.ts';
import { firstRevisionAfter } from '#shared/kv/first-revision.ts';
import { BCRYPT_COST, bcryptCostOf } from '#shared/kv/passwords.ts';
import { ROOT } from '#shared/kv/users.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { sortByBytes } from '#shared/kv/users.ts';
import { encoded } from '#shared/wire/encoded.ts';
import { Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { SnapshotLease } from '#shared/wire/gen-store/synod/store/v1/snapshot.ts';
import type { SnapshotOrigin } from '#shared/wire/gen-store/synod/store/v1/snapshot.ts';
import type { CopyOptions } from '../copy.ts';
import { bboltFile } from './bbolt-writer.ts';
import type { Buckets } from './bbolt-writer.ts';
import { AUTH, BUCKET, COMPACTIONS, numberBytes, OTHER_BUCKETS, revisionBytes } from './schema.ts';
import { Sorter } from './sorter.ts';
import type { Pair } from './sorter.ts';

export interface EtcdFileOptions extends Pick<CopyOptions, 'rootPassword' | 'askPassword'> {
  /** The directory for scratch files, which need about as much space as the store's contents. */
  readonly directory: string;
  readonly unixMs: number;
}

export interface EtcdFacts {
  /** The revision at which an etcd restored from the file starts. */
  readonly revision: number;
  /** Whether the restored etcd serves unauthenticated clients. */
  readonly isOpen: boolean;
  /** The users whose password hashes etcd cannot use, and who need new passwords. */
  readonly users: readonly string[];
}

/**
 * Consumes all records, and then passes the bbolt database to `use` as a sequence of chunks. The trailing checksum of a
 * snapshot is not included.
 */
export async function withEtcdFile<T>(
  records: AsyncIterable<Recorded>,
  options: EtcdFileOptions,
  use: (pieces: Iterable<Uint8Array>, facts: EtcdFacts) => Promise<T>,
): Promise<T> {
  const state = new State(options);
  try {
    for await (const record of records) {
      // Users precede keys, so root is known by the first key. Prompt now instead of after the long copy of the keys.
      if (record.$case === 'key' && !state.isRootSettled) await state.settleRoot();
      state.add(record);
    }
    if (!state.isRootSettled) await state.settleRoot();
    return await use(bboltFile(state.buckets()), state.facts());
  } finally {
    state.close();
  }
}

class State {
  isRootSettled = false;
  readonly #options: EtcdFileOptions;
  readonly #sorters: Readonly<Record<'keys' | 'leases' | 'roles' | 'users', Sorter>>;
  readonly #withoutPassword: string[] = [];
  readonly #leases = new Set<string>();
  #origin: SnapshotOrigin = { revision: 0n, auth: false };
  #root: User | undefined;
  #keys = 0;

  constructor(options: EtcdFileOptions) {
    const sorter = (): Sorter => new Sorter(options.directory);
    this.#options = options;
    this.#sorters = { keys: sorter(), leases: sorter(), roles: sorter(), users: sorter() };
  }

  add({ $case, value }: Recorded): void {
    const { keys, leases, roles } = this.#sorters;
    switch ($case) {
      case 'origin':
        this.#origin = value;
        return;
      case 'lease':
        this.#leases.add(idKey(value.id));
        // With a remaining TTL of 0, etcd gives the lease its full TTL again, as an install into Synod does.
        return leases.add(nameOf(numberBytes(value.id)), SnapshotLease.encode({ ...value, ttl: 0n }).finish());
      case 'role':
        return roles.add(nameOf(value.name), Role.encode(value).finish());
      case 'user':
        if (decodeText(value.name) === ROOT) this.#root = value;
        else this.#addUser(value);
        return;
      case 'key':
        // Skip a key whose lease has ended. The store was about to delete it, and etcd would keep it forever.
        if (value.lease !== 0n && !this.#leases.has(idKey(value.lease))) return;
        // Several keys can share a revision, so a counter makes their entries unique. Their order within the revision
        // does not matter, because it counts as compacted and cannot be watched.
        return keys.add(nameOf(revisionBytes(value.modRevision, this.#keys++)), encoded(KeyValue, value));
    }
  }

  /**
   * Adds the user root, and prompts for a password if authentication is enabled and root has no usable one. Otherwise
   * nobody could administer the restored etcd.
   */
  async settleRoot(): Promise<void> {
    this.isRootSettled = true;
    const root = this.#root;
    const isLockedOut = this.#origin.auth && (root === undefined || needsPassword(root));
    const password = this.#options.rootPassword ?? (isLockedOut ? await this.#options.askPassword() : undefined);
    if (password !== undefined) {
      const { genSaltSync, hash } = await import('bcrypt');
      const hashed = Buffer.from(await hash(password, genSaltSync(BCRYPT_COST, 'a')));
      const roles = [...new Set([...(root?.roles ?? []), ROOT])];
      this.#addUser(User.fromPartial({ name: Buffer.from(ROOT), password: hashed, roles }));
    } else if (root !== undefined) this.#addUser(root);
  }

  facts(): EtcdFacts {
    const revision = firstRevisionAfter(Number(this.#origin.revision), this.#options.unixMs);
    return { revision, isOpen: !this.#origin.auth, users: this.#withoutPassword };
  }

  /**
   * Returns the contents of all buckets. As after an install, everything below the first revision is marked as
   * compacted, which forces old watchers to list the keys again.
   */
  buckets(): Buckets {
    const { keys, leases, roles, users } = this.#sorters;
    const revision = BigInt(this.facts().revision);
    const auth = [
      { key: AUTH.isOn, value: Uint8Array.of(Number(this.#origin.auth)) },
      // Use an auth revision above that of any earlier etcd, to invalidate signed tokens that clients may still have.
      { key: AUTH.revision, value: numberBytes(revision) },
    ];
    // The bucket `meta` gets no storage version, so that every etcd from 3.4 on accepts the file.
    const meta = COMPACTIONS.map((key) => ({ key, value: revisionBytes(revision, 0) }));
    return new Map<string, Iterable<Pair>>([
      [BUCKET.keys, keys],
      [BUCKET.leases, leases],
      [BUCKET.roles, roles],
      [BUCKET.users, users],
      [BUCKET.auth, auth],
      [BUCKET.meta, meta],
      ...OTHER_BUCKETS.map((name): [string, Pair[]] => [name, []]),
    ]);
  }

  close(): void {
    for (const sorter of Object.values(this.#sorters)) sorter.close();
  }

  #addUser(user: User): void {
    const isLost = needsPassword(user);
    if (isLost) this.#withoutPassword.push(decodeText(user.name));
    const bytes = User.encode({
      name: user.name,
      // No password matches an empty hash.
      password: isLost ? new Uint8Array(0) : user.password,
      // Sort the roles, because etcd finds them by binary search.
      roles: sortByBytes(user.roles),
      options: { noPassword: user.options?.noPassword === true },
    });
    this.#sorters.users.add(nameOf(user.name), bytes.finish());
  }
}

/** Whether the user logs in with a password but has no bcrypt hash, the only kind that etcd can verify. */
function needsPassword({ password, options }: User): boolean {
  return options?.noPassword !== true && bcryptCostOf(decodeText(password)) === undefined;
}
