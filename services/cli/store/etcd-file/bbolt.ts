/**
 * The layout of bbolt, the database that a snapshot of etcd is. Numbers are little-endian.
 *
 * A file is a row of pages. The first two are meta pages, which name the root of a B+tree whose values are buckets:
 * each is another tree. A node of a tree takes one page or more, and has a header, a table of elements, and then their
 * keys and values. A small bucket has its only leaf inline, behind its own header.
 */

export const MAGIC = 0xed0cdaed;
export const VERSION = 2;

/** Where the fields of a node's header begin. `overflow` counts the pages after the first. */
export const HEADER = { id: 0, kind: 8, count: 10, overflow: 12, end: 16 } as const;
export const KIND = { branch: 1, leaf: 2, meta: 4, freelist: 16 } as const;

/** The same in a meta page. The one with the later transaction counts. */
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

/** The same in an element. `offset` leads from the element to its key, which the value follows. */
export const BRANCH = { offset: 0, keyBytes: 4, child: 8 } as const;
export const LEAF = { isBucket: 0, offset: 4, keyBytes: 8, valueBytes: 12 } as const;
export const ELEMENT_BYTES = 16;

/** Of a bucket's header, which begins with the page of its root, or with 0 if it is inline. */
export const BUCKET_BYTES = 16;

/** Whether a file that begins so is one of bbolt. */
export function isBbolt(start: Buffer): boolean {
  return start.length >= META.version && start.readUInt32LE(META.magic) === MAGIC;
}

/** FNV-1a. */
export function checksumOf(meta: Buffer): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of meta.subarray(META.magic, META.checksum))
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash;
}
