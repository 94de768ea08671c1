/**
 * Reads the buckets of a bbolt file. Every offset and count is validated, so time and memory stay bounded for any
 * input.
 */
import { SynodError } from '#shared/base/errors.ts';
import {
  BRANCH,
  BUCKET_BYTES,
  checksumOf,
  ELEMENT_BYTES,
  HEADER,
  isBbolt,
  KIND,
  LEAF,
  META,
  VERSION,
} from './bbolt.ts';

/** The accepted page sizes. bbolt uses the page size of the system that created the file. */
const PAGE_BYTES = { min: 512, max: 1024 * 1024 };
/** Maximum size of a node. A leaf holds up to four large values, and etcd advises against requests above 10 MiB. */
const NODE_BYTES_MAX = 128 * 1024 * 1024;
/**
 * Maximum depth of a tree. Each branch has at least two children, so a deeper tree would need more pages than any file
 * has.
 */
const DEPTH_MAX = 40;

export interface Source {
  /** How error messages refer to the file, such as `the snapshot FILE`. */
  readonly name: string;
  readonly size: number;
  /** Reads `length` bytes at offset `at`. Returns fewer only at the end of the file. */
  read(at: number, length: number): Buffer;
}

/**
 * An entry of a bucket. `key` and `value` are views into the leaf's buffer, so holding them keeps the whole leaf in
 * memory.
 */
export interface Entry {
  readonly key: Buffer;
  readonly value: Buffer;
  /** The file offset of the value. */
  readonly at: number;
  readonly isBucket: boolean;
}

export function damaged({ name }: Source, how: string): SynodError {
  return new SynodError('INVALID_ARGUMENT', `${name} is damaged: ${how}. Use another copy of it`);
}

/** Throws INVALID_ARGUMENT for any damage that it finds in the file. */
export class BboltReader {
  readonly #source: Source;
  readonly #pageBytes: number;
  readonly #pages: number;
  readonly #root: number;

  constructor(source: Source) {
    this.#source = source;
    const first = this.#meta(0);
    this.#pageBytes = first.readUInt32LE(META.pageBytes);
    if (this.#pageBytes < PAGE_BYTES.min || this.#pageBytes > PAGE_BYTES.max)
      throw damaged(source, `its pages are said to have ${this.#pageBytes} bytes`);
    const second = this.#meta(this.#pageBytes);
    const meta = second.readBigUInt64LE(META.transaction) > first.readBigUInt64LE(META.transaction) ? second : first;
    this.#pages = numberAt(meta, META.pages);
    this.#root = numberAt(meta, META.root);
    if (this.#pages * this.#pageBytes > source.size)
      throw damaged(source, `it is too short for its ${this.#pages} pages`);
  }

  /** The entries of a bucket, in the order of their keys; undefined if there is no such bucket. */
  bucket(name: string): Iterable<Entry> | undefined {
    const wanted = Buffer.from(name);
    for (const { key, value, at, isBucket } of this.#ordered(this.#tree(this.#root))) {
      if (!key.equals(wanted)) continue;
      if (!isBucket || value.length < BUCKET_BYTES) throw damaged(this.#source, `"${name}" is no bucket`);
      const root = numberAt(value, 0);
      return this.#ordered(
        root === 0 ? [this.#leaf(value.subarray(BUCKET_BYTES), at + BUCKET_BYTES)] : this.#tree(root),
      );
    }
    return undefined;
  }

  #meta(at: number): Buffer {
    const meta = this.#source.read(at, META.end);
    if (meta.length < META.end || !isBbolt(meta) || meta.readBigUInt64LE(META.checksum) !== checksumOf(meta))
      throw damaged(this.#source, `there is no sound meta page at byte ${at}`);
    const version = meta.readUInt32LE(META.version);
    if (version !== VERSION)
      throw new SynodError('INVALID_ARGUMENT', `${this.#source.name} has version ${version} of bbolt, not ${VERSION}`);
    return meta;
  }

  *#ordered(leaves: Iterable<Entry[]>): Generator<Entry, void, undefined> {
    let last: Buffer | undefined;
    for (const leaf of leaves)
      for (const entry of leaf) {
        if (last !== undefined && last.compare(entry.key) >= 0)
          throw damaged(this.#source, `the entry at byte ${entry.at} is out of order`);
        last = entry.key;
        yield entry;
      }
  }

  /** Yields the entries of each leaf of a tree, from left to right. */
  *#tree(root: number): Generator<Entry[], void, undefined> {
    /** The stack of a depth-first walk: for each level, the pages not yet visited, in reverse order. */
    const path = [[root]];
    let bytes = 0;
    for (let level = path.at(-1); level !== undefined; level = path.at(-1)) {
      const page = level.pop();
      if (page === undefined) {
        path.pop();
        continue;
      }
      const node = this.#node(page);
      bytes += node.length;
      if (bytes > this.#source.size || path.length > DEPTH_MAX)
        throw damaged(this.#source, `the tree of page ${root} leads to the same pages again and again`);
      const at = page * this.#pageBytes;
      if (node.readUInt16LE(HEADER.kind) !== KIND.branch) yield this.#leaf(node, at);
      else path.push(this.#elements(node, at, KIND.branch, (each) => numberAt(node, each + BRANCH.child)).reverse());
    }
  }

  #node(page: number): Buffer {
    if (page < 2 || page >= this.#pages) throw damaged(this.#source, `it refers to page ${page}, which holds no node`);
    const at = page * this.#pageBytes;
    const first = this.#source.read(at, this.#pageBytes);
    if (first.length < HEADER.end || numberAt(first, HEADER.id) !== page)
      throw damaged(this.#source, `page ${page} has the number of another one`);
    const pages = 1 + first.readUInt32LE(HEADER.overflow);
    if (page + pages > this.#pages || pages * this.#pageBytes > NODE_BYTES_MAX)
      throw damaged(this.#source, `the node at page ${page} is too long, with ${pages} pages`);
    return pages === 1 ? first : this.#source.read(at, pages * this.#pageBytes);
  }

  #leaf(node: Buffer, at: number): Entry[] {
    // Require that entries do not overlap. Otherwise a small crafted file could decode to terabytes.
    let end = 0;
    return this.#elements(node, at, KIND.leaf, (element) => {
      const key = element + node.readUInt32LE(element + LEAF.offset);
      const value = key + node.readUInt32LE(element + LEAF.keyBytes);
      const isInTurn = key >= end;
      end = value + node.readUInt32LE(element + LEAF.valueBytes);
      if (!isInTurn || end > node.length)
        throw damaged(this.#source, `an entry of the node at byte ${at} lies outside of its place`);
      const isBucket = node.readUInt32LE(element + LEAF.isBucket) === 1;
      return { key: node.subarray(key, value), value: node.subarray(value, end), at: at + value, isBucket };
    });
  }

  #elements<T>(node: Buffer, at: number, kind: number, read: (element: number) => T): T[] {
    if (node.length < HEADER.end || node.readUInt16LE(HEADER.kind) !== kind)
      throw damaged(this.#source, `there is no node at byte ${at}`);
    const count = node.readUInt16LE(HEADER.count);
    const end = HEADER.end + count * ELEMENT_BYTES;
    if (end > node.length || (count === 0 && kind === KIND.branch))
      throw damaged(this.#source, `the node at byte ${at} cannot have ${count} entries`);
    const all: T[] = [];
    for (let element = HEADER.end; element < end; element += ELEMENT_BYTES) all.push(read(element));
    return all;
  }
}

/** Reads a 64-bit number. Losing precision is harmless: a value above 2^53 is out of range for any file anyway. */
function numberAt(bytes: Buffer, at: number): number {
  return Number(bytes.readBigUInt64LE(at));
}
