/**
 * The file format of bbolt, the database in an etcd snapshot. Numbers are little-endian.
 *
 * A file is a sequence of pages. The first two are meta pages, which point to the root of a B+tree whose values are
 * buckets; each bucket is another B+tree. A node occupies one or more pages, and consists of a header, a table of
 * elements, and then their keys and values. A small bucket stores its only leaf inline, after the bucket's header.
 */

export const MAGIC = 0xed0cdaed;
export const VERSION = 2;

/** The byte offsets of the fields in a node's header. `overflow` is the number of pages after the first. */
export const HEADER = { id: 0, kind: 8, count: 10, overflow: 12, end: 16 } as const;
export const KIND = { branch: 1, leaf: 2, meta: 4, freelist: 16 } as const;

/**
 * The byte offsets of the fields in a meta page. Of the two meta pages, the one with the higher transaction id is
 * current.
 */
export const META = {
  magic: 16,
  version: 20,
  pageBytes: 24,
  root: 32,
  freelist: 48,
  pages: 56,
  transaction: 64,
  checksum: 72,
  end: 80,
} as const;

/**
 * The byte offsets of the fields in a branch or leaf element. The field `offset` is the distance from the element to
 * its key; the value follows the key.
 */
export const BRANCH = { offset: 0, keyBytes: 4, child: 8 } as const;
export const LEAF = { isBucket: 0, offset: 4, keyBytes: 8, valueBytes: 12 } as const;
export const ELEMENT_BYTES = 16;

/**
 * The size of a bucket's header. The header begins with the page of the bucket's root, or with 0 for an inline bucket.
 */
export const BUCKET_BYTES = 16;

/** Whether `start`, the first bytes of a file, has the magic number of bbolt. */
export function isBbolt(start: Buffer): boolean {
  return start.length >= META.version && start.readUInt32LE(META.magic) === MAGIC;
}

/** Computes the checksum of a meta page (64-bit FNV-1a). */
export function checksumOf(meta: Buffer): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of meta.subarray(META.magic, META.checksum))
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash;
}
