/**
 * The contents of the bbolt buckets of etcd 3.4 to 3.7. Values are protobuf messages of etcd's API; a lease has the
 * same fields as a SnapshotLease. Numbers in keys are big-endian.
 */

export const BUCKET = {
  /** Every uncompacted version of every key, indexed by revision. */
  keys: 'key',
  /** The leases, indexed by id. */
  leases: 'lease',
  /** The roles and the users, each indexed by name. */
  roles: 'authRoles',
  users: 'authUsers',
  auth: 'auth',
  meta: 'meta',
} as const;

/** Buckets that etcdutl requires to exist. Synod has no data for them, and writes them empty. */
export const OTHER_BUCKETS = ['alarm', 'cluster', 'members', 'members_removed'];

/**
 * The keys in the bucket `auth`: a one-byte flag for whether authentication is enabled, and the auth revision, which
 * invalidates older tokens.
 */
export const AUTH = { isOn: 'authEnabled', revision: 'authRevision' } as const;
/**
 * The keys of the compacted revisions in the bucket `meta`, in sorted order. etcd starts at the highest of these
 * revisions and those of its keys.
 */
export const COMPACTIONS = ['finishedCompactRev', 'scheduledCompactRev'];

/**
 * An encoded revision is the revision (8 bytes), `_`, and the index of the change within that revision (8 bytes). A
 * deletion has an additional `t` at the end.
 */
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

/** Decodes a revision. Returns undefined if the bytes do not have that format. */
export function revisionIn(bytes: Buffer): bigint | undefined {
  const isSound = (bytes.length === REVISION_BYTES || isTombstone(bytes)) && bytes[8] === SEPARATOR;
  return isSound ? bytes.readBigUInt64BE() : undefined;
}

export function isTombstone(revision: Buffer): boolean {
  return revision.length === REVISION_BYTES + 1 && revision[REVISION_BYTES] === TOMBSTONE;
}
