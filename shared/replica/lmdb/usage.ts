/** How a store uses its file, and how much of the disk a transaction needs. LMDB writes a copy of each page that it changes. */
import type { Amount, Change, SpaceLeft } from '../rows.ts';

/** A changed row is taken to cost a copy of its page, and of the one above. */
const ROW_PAGES_BYTES = 2 * 4_096;
/** What a row takes in its page beside key and value. */
const ROW_BYTES = 16;
/** Reserved for copies of pages. The largest deletion of a store has 20,000 keys, and three rows of each may lie far from all others. */
const COPIES_BYTES = 60_000 * ROW_PAGES_BYTES;
/** The margin is this, or this part of the disk if that is less: a queue of values that wait must fit, and what deletes them. */
const MARGIN_BYTES = 128 * 1024 * 1024;
const MARGIN_PART = 4;

/** How the file is used. Bytes. */
export interface Usage {
  /** Of the pages that are in use. */
  readonly used: number;
  /** The reserve for copies of pages, or less if the file has fewer to copy. The pages of a large value are only written and freed. */
  readonly copies: number;
  /** Half of the pages that are free. */
  readonly spare: number;
  /** Where the last page ends. */
  readonly end: number;
}

/** What LMDB says of itself. Its types leave it open. */
interface Stats {
  readonly root: Tree;
  /** The list of pages that are free. */
  readonly free: Tree;
  readonly pageSize: number;
  readonly lastPageNumber: number;
}

interface Tree {
  readonly treeBranchPageCount: number;
  readonly treeLeafPageCount: number;
  readonly overflowPages: number;
}

/** `stats`: from `getStats`. */
export function usageOf(stats: object): Usage {
  const { root, free, pageSize, lastPageNumber } = stats as Stats;
  const used = pagesOf(root) + pagesOf(free);
  return {
    used: used * pageSize,
    copies: Math.min(COPIES_BYTES, (used - root.overflowPages) * pageSize),
    spare: (lastPageNumber - used) * (pageSize / 2),
    end: (lastPageNumber + 1) * pageSize,
  };
}

function pagesOf({ treeBranchPageCount, treeLeafPageCount, overflowPages }: Tree): number {
  return treeBranchPageCount + treeLeafPageCount + overflowPages;
}

/** What must stay free on a disk of `total` bytes. */
export function marginsOf(total: number, { copies }: Usage): Pick<SpaceLeft, 'margin' | 'forDeletion'> {
  return { margin: Math.min(MARGIN_BYTES, total / MARGIN_PART), forDeletion: copies };
}

/** The bytes that one transaction of all these changes is taken to need, with pages that are half full. If it needs more than there is, it fails (R4). */
export function neededFor({ copies }: Usage, ...amounts: readonly Amount[]): number {
  let [rows, bytes] = [0, 0];
  for (const each of amounts) {
    rows += each.rows;
    bytes += each.keyBytes + each.valueBytes;
  }
  return Math.min(rows * ROW_PAGES_BYTES, copies) + 2 * (bytes + rows * ROW_BYTES);
}

export function amountOf(changes: readonly Change[]): Amount {
  let keyBytes = 0;
  let valueBytes = 0;
  for (const { key, value } of changes) {
    keyBytes += key.length;
    valueBytes += value?.length ?? 0;
  }
  return { rows: changes.length, keyBytes, valueBytes };
}
