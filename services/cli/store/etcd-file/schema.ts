/**
 * What etcd 3.4 to 3.7 keep in their buckets. Values are the messages of etcd's API, and a lease has the fields of a
 * SnapshotLease. Numbers in keys are big-endian.
 */

export const BUCKET = {
  /** Every version of a key that is not compacted, by its revision. */
  keys: 'key',
  /** By id. */
  leases: 'lease',
  /** By name. */
  roles: 'authRoles',
  users: 'authUsers',
  auth: 'auth',
  meta: 'meta',
} as const;

/** A state has nothing of these, but etcdutl expects them. */
export const OTHER_BUCKETS = ['alarm', 'cluster', 'members', 'members_removed'];

/** In the bucket `auth`: one byte, and a number that ends older tokens. */
export const AUTH = { isOn: 'authEnabled', revision: 'authRevision' } as const;
/** In the bucket `meta`, in their order. etcd begins at the greatest of these revisions and those of its keys. */
export const COMPACTIONS = ['finishedCompactRev', 'scheduledCompactRev'];

/** A revision is its number, `_` and the place of the change in it. A deletion has a `t` behind that. */
const REVISION_BYTES = 17;
const SEPARATOR = 0x5f;
const TOMBSTONE = 0x74;

export function numberBytes(number: bigint): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigInt64BE(number);
  return bytes;
}

export function revisionBytes(revision: bigint, sub: number): Buffer {
  const bytes = Buffer.allocUnsafe(REVISION_BYTES).fill(SEPARATOR);
  bytes.writeBigInt64BE(revision);
  bytes.writeBigInt64BE(BigInt(sub), 9);
  return bytes;
}

/** Undefined for bytes that are no revision. */
export function revisionIn(bytes: Buffer): bigint | undefined {
  const isSound = (bytes.length === REVISION_BYTES || isTombstone(bytes)) && bytes[8] === SEPARATOR;
  return isSound ? bytes.readBigUInt64BE() : undefined;
}

export function isTombstone(revision: Buffer): boolean {
  return revision.length === REVISION_BYTES + 1 && revision[REVISION_BYTES] === TOMBSTONE;
}
