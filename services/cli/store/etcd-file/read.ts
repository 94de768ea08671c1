/** Converts an etcd snapshot file to Synod's snapshot records. */
import { tmpdir } from 'node:os';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { decodeText } from '#shared/base/text.ts';
import { isUsableBcrypt } from '#shared/kv/passwords.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import { Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { SnapshotLease } from '#shared/wire/gen-store/synod/store/v1/snapshot.ts';
import { BboltReader, damaged } from './bbolt-reader.ts';
import type { Entry, Source } from './bbolt-reader.ts';
import { AUTH, BUCKET, COMPACTIONS, isTombstone, revisionIn } from './schema.ts';
import { Sorter } from './sorter.ts';

/** The number of entries to read before yielding to the event loop, so that Ctrl-C is handled. */
const ENTRIES_PER_TURN = 4_096;
/** Maximum encoded size of a lease, role or user. Decoding can take a hundred times as much memory. */
const SMALL_BYTES_MAX = 2 * 1024 * 1024;
const NOTHING = new Uint8Array(0);

/**
 * Validates and indexes the whole database, and then passes its records to `use`. Throws INVALID_ARGUMENT if it is
 * damaged.
 */
export async function withEtcdRecords<T>(source: Source, use: (records: Iterable<Recorded>) => Promise<T>): Promise<T> {
  const database = new Database(source);
  const versions = new Sorter(tmpdir());
  try {
    const revision = database.compactions().reduce((a, b) => (a > b ? a : b), await database.index(versions));
    const origin = { revision, auth: database.hasLogin() };
    for (const _record of database.leasesAndRights());
    function* records(): Generator<Recorded, void, undefined> {
      yield { $case: 'origin', value: origin };
      yield* database.leasesAndRights();
      yield* database.keys(versions);
    }
    return await use(records());
  } finally {
    versions.close();
  }
}

class Database {
  readonly #source: Source;
  readonly #reader: BboltReader;

  constructor(source: Source) {
    this.#source = source;
    this.#reader = new BboltReader(source);
  }

  /**
   * Adds every version of every key to `versions`, with the file offset and length of its value, or with an empty value
   * for a deletion. Returns the last revision.
   */
  async index(versions: Sorter): Promise<bigint> {
    const entries = this.#reader.bucket(BUCKET.keys);
    if (entries === undefined)
      throw new SynodError('INVALID_ARGUMENT', `${this.#source.name} is a database of bbolt, but not one of etcd`);
    let [revision, count] = [1n, 0];
    for (const entry of entries) {
      if (++count % ENTRIES_PER_TURN === 0) await nextTurn();
      revision = this.#revision(entry.key, entry.at);
      // Skip empty entries, which `etcdutl snapshot restore --bump-revision` writes only to raise the revision.
      if (entry.value.length === 0) continue;
      const { key, modRevision } = this.#decode(KeyValue, entry);
      const isDeleted = isTombstone(entry.key);
      if (key.length === 0 || (!isDeleted && modRevision !== revision))
        throw damaged(this.#source, `the entry at byte ${entry.at} is no key of revision ${revision}`);
      // Truncate very long keys. No store accepts them, so the name is needed only for the error message.
      const name = Buffer.from(key.buffer, key.byteOffset, Math.min(key.length, LIMITS.valueBytesMax));
      const place = isDeleted ? NOTHING : new ByteWriter(16).varint(entry.at).varint(entry.value.length).done();
      versions.add(name.toString('latin1'), place);
    }
    return revision;
  }

  /** Yields the last version of each key, unless that version is a deletion. */
  *keys(versions: Sorter): Generator<Recorded, void, undefined> {
    let [name, place]: [string, Uint8Array] = ['', NOTHING];
    for (const { key, value } of versions) {
      if (key !== name && place.length > 0) yield this.#keyAt(place);
      [name, place] = [key, value];
    }
    if (place.length > 0) yield this.#keyAt(place);
  }

  compactions(): bigint[] {
    const found: bigint[] = [];
    for (const { key, value, at } of this.#entries(BUCKET.meta))
      if (COMPACTIONS.includes(key.toString())) found.push(this.#revision(value, at));
    return found;
  }

  hasLogin(): boolean {
    for (const { key, value } of this.#entries(BUCKET.auth)) if (key.toString() === AUTH.isOn) return value[0] !== 0;
    return false;
  }

  *leasesAndRights(): Generator<Recorded, void, undefined> {
    for (const entry of this.#entries(BUCKET.leases)) {
      const lease = this.#decode(SnapshotLease, entry);
      // etcd usually does not persist the remaining TTL, so fall back to the granted TTL.
      yield { $case: 'lease', value: { ...lease, ttl: lease.ttl > 0n ? lease.ttl : lease.grantedTtl } };
    }
    for (const entry of this.#entries(BUCKET.roles)) yield { $case: 'role', value: this.#decode(Role, entry) };
    for (const entry of this.#entries(BUCKET.users)) {
      const user = this.#decode(User, entry);
      // Drop the hash of a user with `noPassword`: etcd ignores such a hash, but a learner would accept logins with it.
      const isChecked = user.options?.noPassword !== true && isUsableBcrypt(decodeText(user.password));
      // An unusable hash is dropped too. The install reports users without a hash, and prompts for a new password for
      // root.
      const password = isChecked ? user.password : NOTHING;
      yield { $case: 'user', value: { ...user, password } };
    }
  }

  *#entries(bucket: string): Generator<Entry, void, undefined> {
    for (const entry of this.#reader.bucket(bucket) ?? []) {
      if (entry.key.length + entry.value.length > SMALL_BYTES_MAX)
        throw new SynodError(
          'INVALID_ARGUMENT',
          `an entry of "${bucket}" in ${this.#source.name} has more than the ${SMALL_BYTES_MAX} bytes that are read`,
        );
      yield entry;
    }
  }

  #keyAt(place: Uint8Array): Recorded {
    const from = new ByteReader(place, 'the scratch file');
    const at = from.varint();
    return { $case: 'key', value: this.#decode(KeyValue, { at, value: this.#source.read(at, from.varint()) }) };
  }

  #revision(bytes: Buffer, at: number): bigint {
    const revision = revisionIn(bytes);
    if (revision === undefined || revision > LIMITS.firstRevisionMax)
      throw damaged(this.#source, `the entry at byte ${at} has no revision from which a store can go on`);
    return revision;
  }

  #decode<T>(message: { decode(bytes: Uint8Array): T }, { value, at }: Pick<Entry, 'value' | 'at'>): T {
    try {
      return message.decode(value);
    } catch (error) {
      throw damaged(this.#source, `the entry at byte ${at} cannot be decoded (${messageOf(error)})`);
    }
  }
}
