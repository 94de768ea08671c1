/**
 * Checks the structure of a store's file without LMDB. LMDB trusts every length, offset and page number in it. A wrong one can pass all
 * reads, and then a write overwrites other rows or ends the process without a word.
 *
 * It is meant to refuse only what LMDB never writes. It does not check keys and values: see `checkKeys` and the checksums of the rows.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { SynodError } from '../../base/errors.ts';
import { diskErrorCode } from '../../ports/disk.ts';
import { StoreDamage } from '../../replica/damage.ts';
import { diskErrorText } from '../disk-error.ts';
import { currentHead } from './files.ts';
import type { Head, Tree } from './files.ts';
import { LMDB_KEY_BYTES_MAX } from './misplaced.ts';

/** Where the fields of a page's header stand (`MDB_page_header`). The offsets of its nodes follow, and count from its end. */
const PAGE = { number: 0, transaction: 8, kind: 18, lower: 20, upper: 22, pages: 20, end: 24 } as const;
const KIND = { branch: 1, leaf: 2, overflow: 4 } as const;
/** The same for a node (`MDB_node`). Its key follows, then its value. In a branch, the first six bytes name a page instead. */
const NODE = { size: 0, flags: 4, keySize: 6, end: 8 } as const;
/** The flag of a node whose value is on overflow pages, and what stands in the place of that value (`MDB_ovpage`). */
const LARGE = 1;
const OVERFLOW = { first: 0, transaction: 8, pages: 16, end: 24 } as const;
/** The size of a page number, and of the number of a transaction. */
const ID_BYTES = 8;
const HEAD_PAGES = 2;
const DEPTH_MAX = 32;
/** LMDB does not write pages that become free in the transaction that made them. This assumes that no transaction of a learner is so large. */
const UNWRITTEN_BYTES_MAX = 4 * 1024 ** 3;
const PAGES_AT_ONCE = 256;

/**
 * Checks as many pages as it has time for. Rejects with `StoreDamage`, or with FAILED_PRECONDITION if the disk fails; changes nothing. The caller holds
 * the folder's lock, and has not opened the store yet. A file without a `currentHead` is not checked.
 */
export async function checkPages(folder: string, msMax: number): Promise<void> {
  const head = currentHead(folder);
  if (head === undefined) return;
  const until = performance.now() + msMax;
  const fd = openSync(join(folder, 'data.mdb'), 'r');
  try {
    let pages = 0;
    for (const _page of new Walk(folder, fd, head).all()) {
      if (++pages % PAGES_AT_ONCE !== 0) continue;
      if (performance.now() >= until) return;
      await nextTurn();
    }
  } catch (error) {
    if (error instanceof SynodError || diskErrorCode(error) === '') throw error;
    const why = diskErrorText(error, folder);
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the learner's store in ${folder} cannot be read: ${why}`,
      'none',
      error,
    );
  } finally {
    closeSync(fd);
  }
}

interface Node {
  /** Where it begins and ends in its page. */
  readonly at: number;
  readonly end: number;
  readonly keySize: number;
  readonly valueSize: number;
  readonly isLarge: boolean;
}

/** One walk through both trees of a file. Its generators yield after every page that they read. */
class Walk {
  readonly #folder: string;
  readonly #fd: number;
  readonly #head: Head;
  readonly #filePages: number;
  /** 1 for every page that a tree uses, or that is listed as free. */
  readonly #used: Uint8Array;

  constructor(folder: string, fd: number, head: Head) {
    [this.#folder, this.#fd, this.#head] = [folder, fd, head];
    const { size } = fstatSync(fd);
    this.#filePages = Math.min(Math.floor(size / head.pageSize), head.lastPage + 1);
    this.#require(head.lastPage * head.pageSize < size + UNWRITTEN_BYTES_MAX, head.page, 'names a wrong last page');
    this.#used = new Uint8Array(head.lastPage + 1);
  }

  *all(): Generator<void, void> {
    const { page, free, rows, hasOwnFormat } = this.#head;
    this.#require(hasOwnFormat, page, 'has wrong flags, or a wrong size of pages');
    // The free pages come first: there may be no time for all rows, and every write needs them.
    for (const tree of [free, rows]) {
      const isSound = tree.root === undefined ? tree.depth === 0 : tree.depth >= 1 && tree.depth <= DEPTH_MAX;
      this.#require(isSound, page, 'names a wrong depth');
      if (tree.root !== undefined) yield* this.#below(tree, tree.root, tree.depth, page);
    }
  }

  /** `levels`: 1 for a leaf. `parent`: the page that names this one. */
  *#below(tree: Tree, number: number, levels: number, parent: number): Generator<void, void> {
    const isLeaf = levels === 1;
    const isFree = tree === this.#head.free;
    this.#claim(number, 1, parent);
    const page = this.#read(number, this.#head.pageSize, isLeaf ? KIND.leaf : KIND.branch);
    const nodes = this.#nodesOf(number, page, isLeaf);
    // LMDB aborts at a branch of rows with a single child.
    this.#require(nodes.length >= (isLeaf || isFree ? 1 : 2), number, 'has too few rows');
    yield;
    for (const [index, node] of nodes.entries()) {
      // The first key of a branch is never compared.
      if (isLeaf || index > 0)
        this.#require(isFree ? node.keySize === ID_BYTES : node.keySize > 0, number, 'has a key of a wrong length');
      if (!isLeaf) yield* this.#below(tree, page.readUIntLE(node.at, NODE.keySize), levels - 1, number);
      else if (isFree) this.#checkFree(number, this.#valueOf(number, page, node, node.valueSize));
      else if (node.isLarge) this.#valueOf(number, page, node, 0);
      if (node.isLarge) yield;
    }
  }

  #nodesOf(number: number, page: Buffer, isLeaf: boolean): Node[] {
    const lower = PAGE.end + page.readUInt16LE(PAGE.lower);
    const upper = PAGE.end + page.readUInt16LE(PAGE.upper);
    this.#require(lower <= upper && upper <= page.length && (lower | upper) % 2 === 0, number, 'has wrong bounds');
    const nodes: Node[] = [];
    for (let offset = PAGE.end; offset < lower; offset += 2) {
      const at = PAGE.end + page.readUInt16LE(offset);
      this.#require(at % 2 === 0 && at + NODE.end <= page.length, number, 'has a row in a wrong place');
      const keySize = page.readUInt16LE(at + NODE.keySize);
      const flags = isLeaf ? page.readUInt16LE(at + NODE.flags) : 0;
      this.#require(flags <= LARGE && keySize <= LMDB_KEY_BYTES_MAX, number, 'has a row with a wrong header');
      const valueSize = isLeaf ? page.readUInt32LE(at + NODE.size) : 0;
      const isLarge = flags === LARGE;
      nodes.push({
        at,
        end: at + NODE.end + keySize + (isLarge ? OVERFLOW.end : valueSize),
        keySize,
        valueSize,
        isLarge,
      });
    }
    // A gap does no harm, so a value that seems shorter than it was stops only its own log.
    let end = upper;
    for (const node of [...nodes].sort((a, b) => a.at - b.at)) {
      this.#require(node.at >= end && node.end <= page.length, number, 'has rows that overlap');
      end = node.end;
    }
    return nodes;
  }

  /** The first `bytes` of a leaf's value. It checks the overflow pages of a large one. */
  #valueOf(number: number, page: Buffer, node: Node, bytes: number): Buffer {
    const value = page.subarray(node.at + NODE.end + node.keySize, node.end);
    if (!node.isLarge) return value;
    const [first, pages] = [idAt(value, OVERFLOW.first), idAt(value, OVERFLOW.pages)];
    const fits = PAGE.end + node.valueSize <= pages * this.#head.pageSize;
    const isPast = idAt(value, OVERFLOW.transaction) <= this.#head.transaction;
    this.#require(fits && isPast, number, 'has a large row with a wrong header');
    this.#claim(first, pages, number);
    const begin = this.#read(first, PAGE.end + bytes, KIND.overflow);
    this.#require(begin.readUInt32LE(PAGE.pages) === pages, first, 'begins a value of another length');
    return begin.subarray(PAGE.end);
  }

  /** A list has its length first. Then 0 stands for nothing, a page number for itself, and −n before one for n pages from there. */
  #checkFree(number: number, list: Buffer): void {
    const count = list.length < ID_BYTES ? Infinity : idAt(list, 0);
    this.#require((1 + count) * ID_BYTES <= list.length, number, 'has a list of free pages with a wrong length');
    let run = 1;
    for (let at = 1; at <= count; at++) {
      const entry = Number(list.readBigInt64LE(at * ID_BYTES));
      if (entry > 0) this.#claim(entry, run, number, this.#head.lastPage + 1);
      run = entry < 0 ? -entry : 1;
    }
  }

  /** `below`: the first page that does not exist. A free page may lie behind the end of the file. */
  #claim(first: number, pages: number, parent: number, below = this.#filePages): void {
    const isThere = first >= HEAD_PAGES && first + pages <= below;
    this.#require(isThere, parent, 'names a page that does not exist');
    this.#require(!this.#used.subarray(first, first + pages).includes(1), parent, 'names a page that is used twice');
    this.#used.fill(1, first, first + pages);
  }

  #read(number: number, bytes: number, kind: number): Buffer {
    const page = Buffer.alloc(bytes);
    readSync(this.#fd, page, 0, bytes, number * this.#head.pageSize);
    // LMDB takes a page of a later transaction for its own copy, and writes to the mapped file, which is read-only.
    const isPast = idAt(page, PAGE.transaction) <= this.#head.transaction;
    const isOwn = idAt(page, PAGE.number) === number && page.readUInt16LE(PAGE.kind) === kind;
    this.#require(isOwn && isPast, number, 'has a wrong header');
    return page;
  }

  #require(holds: boolean, page: number, otherwise: string): void {
    if (!holds) throw new StoreDamage(this.#folder, `page ${String(page)} of data.mdb ${otherwise}`);
  }
}

function idAt(bytes: Buffer, at: number): number {
  return Number(bytes.readBigUInt64LE(at));
}
