/** Writes a bbolt file sequentially from sorted entries, keeping only one node per tree level in memory. */
import { BRANCH, BUCKET_BYTES, checksumOf, ELEMENT_BYTES, HEADER, KIND, LEAF, MAGIC, META, VERSION } from './bbolt.ts';
import type { Pair } from './sorter.ts';

const PAGE_BYTES = 4_096;
/** The page of the freelist, which is always empty. The nodes start on the next page. */
const FREELIST_PAGE = 2;
/**
 * Minimum number of items in a node other than the root. bbolt panics when it deletes below a branch with fewer
 * children.
 */
const ITEMS_MIN = 2;
const NOTHING = new Uint8Array(0);

/** The buckets by name, each with its entries sorted by key. The entries are iterated twice. */
export type Buckets = ReadonlyMap<string, Iterable<Pair>>;

interface Item extends Pair {
  /** The page of the child node. Set only for the items of a branch. */
  readonly child?: number;
  readonly isBucket?: boolean;
}

interface Node {
  readonly page: number;
  readonly pages: number;
  readonly kind: number;
  readonly items: readonly Item[];
}

export function* bboltFile(buckets: Buckets): Generator<Buffer, void, undefined> {
  // The meta pages come first but must name the root's page, which is known last. So a first pass only computes the
  // layout, and a second pass encodes the nodes.
  const layout = new Layout();
  const nodes = layout.file(buckets);
  let step = nodes.next();
  while (step.done !== true) step = nodes.next();
  for (const page of [0, 1]) yield metaPage(page, step.value, layout.pages);
  yield encode({ page: FREELIST_PAGE, pages: 1, kind: KIND.freelist, items: [] });
  for (const node of new Layout().file(buckets)) yield encode(node);
}

/** Yields nodes in the order of their pages, and returns the page of the root. */
type Laying = Generator<Node, number, undefined>;

class Layout {
  /** The number of pages allocated so far. */
  pages = FREELIST_PAGE + 1;

  *file(buckets: Buckets): Laying {
    const headers: Item[] = [];
    for (const [key, entries] of [...buckets].sort(([a], [b]) => (a < b ? -1 : 1))) {
      const value = Buffer.alloc(BUCKET_BYTES);
      value.writeBigUInt64LE(BigInt(yield* this.#tree(entries)));
      headers.push({ key, value, isBucket: true });
    }
    return yield* this.#tree(headers);
  }

  *#tree(entries: Iterable<Item>): Laying {
    const levels = [new Level()];
    for (const entry of entries) yield* this.#add(levels, 0, entry);
    for (let height = 0; ; height++) {
      const node = this.#node(height, levels[height]?.items ?? []);
      yield node;
      if (height === levels.length - 1) return node.page;
      yield* this.#add(levels, height + 1, linkTo(node));
    }
  }

  *#add(levels: Level[], height: number, item: Item): Generator<Node, void, undefined> {
    const full = (levels[height] ??= new Level()).add(item);
    if (full === undefined) return;
    const node = this.#node(height, full);
    yield node;
    yield* this.#add(levels, height + 1, linkTo(node));
  }

  #node(height: number, items: readonly Item[]): Node {
    const [page, pages] = [this.pages, Math.ceil(bytesOf(items) / PAGE_BYTES)];
    this.pages += pages;
    return { page, pages, kind: height === 0 ? KIND.leaf : KIND.branch, items };
  }
}

/** The items of one tree level that have not been written to a node yet. */
class Level {
  items: Item[] = [];
  #bytes: number = HEADER.end;

  /**
   * Adds an item. Once the pending items exceed a page, returns the items for one node, and holds back ITEMS_MIN of
   * them so that the level's last node is never too small.
   */
  add(item: Item): Item[] | undefined {
    const wasFull = this.#bytes > PAGE_BYTES;
    this.items.push(item);
    this.#bytes += itemBytes(item);
    if (!wasFull || this.items.length < 2 * ITEMS_MIN) return undefined;
    const full = this.items;
    this.items = full.splice(-ITEMS_MIN);
    this.#bytes = bytesOf(this.items);
    return full;
  }
}

function itemBytes({ key, value }: Item): number {
  return ELEMENT_BYTES + key.length + value.length;
}

function bytesOf(items: readonly Item[]): number {
  return items.reduce<number>((sum, item) => sum + itemBytes(item), HEADER.end);
}

function linkTo({ page, items }: Node): Item {
  return { key: items[0]?.key ?? '', value: NOTHING, child: page };
}

function encode({ page, pages, kind, items }: Node): Buffer {
  const bytes = Buffer.alloc(pages * PAGE_BYTES);
  bytes.writeBigUInt64LE(BigInt(page), HEADER.id);
  bytes.writeUInt16LE(kind, HEADER.kind);
  bytes.writeUInt16LE(items.length, HEADER.count);
  bytes.writeUInt32LE(pages - 1, HEADER.overflow);
  let at = HEADER.end + items.length * ELEMENT_BYTES;
  for (const [index, { key, value, child, isBucket }] of items.entries()) {
    const element = HEADER.end + index * ELEMENT_BYTES;
    const fields = child === undefined ? LEAF : BRANCH;
    bytes.writeUInt32LE(at - element, element + fields.offset);
    bytes.writeUInt32LE(key.length, element + fields.keyBytes);
    if (child === undefined) bytes.writeUInt32LE(value.length, element + LEAF.valueBytes);
    else bytes.writeBigUInt64LE(BigInt(child), element + BRANCH.child);
    if (isBucket === true) bytes.writeUInt32LE(1, element + LEAF.isBucket);
    at += bytes.write(key, at, 'latin1');
    bytes.set(value, at);
    at += value.length;
  }
  return bytes;
}

function metaPage(page: number, root: number, pages: number): Buffer {
  const bytes = encode({ page, pages: 1, kind: KIND.meta, items: [] });
  bytes.writeUInt32LE(MAGIC, META.magic);
  bytes.writeUInt32LE(VERSION, META.version);
  bytes.writeUInt32LE(PAGE_BYTES, META.pageBytes);
  bytes.writeBigUInt64LE(BigInt(root), META.root);
  bytes.writeBigUInt64LE(BigInt(FREELIST_PAGE), META.freelist);
  bytes.writeBigUInt64LE(BigInt(pages), META.pages);
  // bbolt writes even transactions to page 0, and odd ones to page 1.
  bytes.writeBigUInt64LE(BigInt(page), META.transaction);
  bytes.writeBigUInt64LE(checksumOf(bytes), META.checksum);
  return bytes;
}
