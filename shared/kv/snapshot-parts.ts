/** Encodes a snapshot (`snapshot.ts`) of a store in parts, while later commands continue to be applied. */
import { ByteWriter, putVarint, varintSize } from '#shared/machine/bytes.ts';
import type { Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import { inPieces } from './answer.ts';
import { ALL_KEYS } from './bounds.ts';
import { fieldSize, keyValueSize, putKeyValue, putTagged } from './key-values.ts';
import { Reader } from './reader.ts';
import type { Found } from './reader.ts';
import { SNAPSHOT_START, writeRecord } from './snapshot.ts';
import type { Recorded } from './snapshot.ts';
import type { StoreState } from './state.ts';
import { PAGE } from './steps.ts';

/** The tag of the field `key` of a `SnapshotRecord`. */
const KEY_TAG = 0x2a;
const NO_PASSWORD = new Uint8Array(0);

export interface SnapshotOptions {
  /** The current time on the lease clock, from which the remaining TTLs are computed. */
  readonly now: number;
  /** Whether the snapshot holds the hashes of passwords. */
  readonly withHashes: boolean;
}

/**
 * Yields a snapshot of the store as of this call, without the padding and checksum. Yields undefined when the consumer
 * should let other work run. Throws a Refusal if the revision is compacted and swept before the end.
 */
export function snapshotParts(
  store: StoreState,
  { now, withHashes }: SnapshotOptions,
): Generator<Uint8Array | undefined, void> {
  const { users, leases } = store.live;
  const reader = Reader.at(store);
  const origin: Recorded = { $case: 'origin', value: { revision: BigInt(store.head.revision), auth: users.isOn } };
  const leaseRecords = Iterator.from(leases.all()).map(({ id, ttl, deadline }): Recorded => {
    const left = Math.min(ttl, Math.max(1, Math.ceil((deadline - now) / 1_000)));
    return { $case: 'lease', value: { id, grantedTtl: BigInt(ttl), ttl: BigInt(left) } };
  });
  const roleRecords = users.names('role').map((name): Recorded => ({ $case: 'role', value: users.role(name) as Role }));
  const userRecords = users.names('user').map((name): Recorded => {
    const user = users.user(name) as User;
    return { $case: 'user', value: withHashes ? user : { ...user, password: NO_PASSWORD } };
  });
  return encodeParts(reader, [[origin], leaseRecords, roleRecords, userRecords]);
}

function* encodeParts(reader: Reader, lists: readonly Iterable<Recorded>[]): Generator<Uint8Array | undefined, void> {
  let to = new ByteWriter().raw(SNAPSHOT_START);
  let count = 0;
  for (const records of lists)
    for (const record of records) {
      writeRecord(to, record);
      if (++count % PAGE !== 0) continue;
      yield to.done();
      to = new ByteWriter();
    }
  if (to.length > 0) yield to.done();
  for (const keys of inPieces(reader.pages(ALL_KEYS), false)) yield keys && encodeKeys(reader, keys);
}

function encodeKeys(reader: Reader, keys: readonly Found[]): Uint8Array {
  const sizes = keys.map((found) => keyValueSize(found, false));
  const out = Buffer.allocUnsafe(sizes.reduce((sum, size) => sum + varintSize(fieldSize(size)) + fieldSize(size), 0));
  let at = 0;
  for (const [number, found] of keys.entries()) {
    const size = sizes[number] as number;
    at = putTagged(out, putVarint(out, at, fieldSize(size)), KEY_TAG, size);
    at = putKeyValue(out, at, found, reader.lendValue(found.state));
  }
  return out;
}
