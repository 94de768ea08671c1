/**
 * How much of the file a transaction writes anew, and how much of the disk must stay free for that. LMDB copies each page that it changes, and
 * neighbouring rows share their pages.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { compareBytes } from '../../base/batch.ts';
import { after } from '../../base/bytes.ts';
import type { Row } from '../../machine/state-machine.ts';
import type { Amount, Change, SpaceLeft } from '../../replica/rows.ts';

const PAGE_BYTES = 4_096;
const TWO_PAGES = 2 * PAGE_BYTES;
/** The top of the tree has so few pages that they do not count. */
const SHARED_LEVELS = 2;
/** With every so many bytes of its key, a change is taken to touch two more pages: few long keys fit into a page, so the tree is deep. */
const KEY_STEP_BYTES = 256;
/** What a row takes in its page beside key and value. */
const ROW_BYTES = 16;
/** Pages are only partly full, and have inner pages above them. */
const SPREAD = 4;
/** Between two pauses. Each may read a large row. */
const CHANGES_AT_ONCE = 100;

/** The margin is this, or this part of the disk if that is less: a queue of values that wait must fit, and what deletes them. */
const MARGIN_BYTES = 128 * 1024 * 1024;
const MARGIN_PART = 4;
/** The largest deletion of a store has 20,000 short keys, and three rows of each may lie far from all others. */
const DELETION_ROWS = 60_000;

/** How the file is used. Bytes, but for `depth`. */
export interface Usage {
  /** Of the pages that are in use. */
  readonly used: number;
  /** Of those that a transaction may copy. The pages of a large value are only written and freed. */
  readonly rewritable: number;
  /** Half of the pages that are free. */
  readonly spare: number;
  /** Where the last page ends. */
  readonly end: number;
  /** Levels of the tree. */
  readonly depth: number;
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
  readonly treeDepth: number;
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
    rewritable: (used - root.overflowPages) * pageSize,
    spare: (lastPageNumber - used) * (pageSize / 2),
    end: (lastPageNumber + 1) * pageSize,
    depth: root.treeDepth,
  };
}

function pagesOf({ treeBranchPageCount, treeLeafPageCount, overflowPages }: Tree): number {
  return treeBranchPageCount + treeLeafPageCount + overflowPages;
}

/** What must stay free on a disk of `total` bytes. */
export function marginsOf(total: number, { rewritable, depth }: Usage): Pick<SpaceLeft, 'margin' | 'forDeletion'> {
  const forDeletion = Math.min(DELETION_ROWS * mostTouchedAt(0, depth), rewritable);
  return { margin: Math.min(MARGIN_BYTES, total / MARGIN_PART), forDeletion };
}

/** The bytes that a transaction may take. `touched`: from `touchedBy`. */
export function neededFor(changes: readonly Change[], { rewritable, depth }: Usage, touched = Infinity): number {
  let pages = 0;
  for (const { key } of changes) pages += mostTouchedAt(key.length, depth);
  // However many rows it changes, no page is written twice.
  const all = rewritable + addedBy(changes.filter(({ value }) => value !== undefined));
  return Math.min(pages, all, touched) + 2 * bytesOf(changes);
}

/** At least `neededFor` of the changes of both, without a look at each. */
export function neededForBoth(a: Amount, b: Amount, usage: Usage): number {
  const both = { rows: a.rows + b.rows, keyBytes: a.keyBytes + b.keyBytes, valueBytes: a.valueBytes + b.valueBytes };
  return Math.min(mostNeededFor(both, usage), mostNeededFor(a, usage) + mostNeededFor(b, usage));
}

function mostNeededFor({ rows, keyBytes, valueBytes, measured }: Amount, { rewritable, depth }: Usage): number {
  const pages = rows * mostTouchedAt(0, depth) + (keyBytes / KEY_STEP_BYTES) * TWO_PAGES;
  const all = rewritable + SPREAD * (keyBytes + rows * ROW_BYTES) + Math.min(valueBytes, rows * TWO_PAGES);
  return measured ?? Math.min(pages, all) + 2 * (keyBytes + valueBytes);
}

export function bytesOf(changes: readonly Change[]): number {
  let bytes = 0;
  for (const { key, value } of changes) bytes += key.length + (value?.length ?? 0);
  return bytes;
}

/** Long keys make many inner pages, and a value of a third of a page may get one for itself. */
function addedBy(changes: readonly Change[]): number {
  let bytes = 0;
  for (const { key, value } of changes)
    bytes += SPREAD * (key.length + ROW_BYTES) + Math.min(value?.length ?? 0, TWO_PAGES);
  return bytes;
}

/** What a change of such a key is taken to touch at most, apart from its own bytes. A short key may lie among long ones. */
function mostTouchedAt(keyBytes: number, depth: number): number {
  return Math.max(TWO_PAGES * (1 + Math.floor(keyBytes / KEY_STEP_BYTES)), PAGE_BYTES * (depth - SHARED_LEVELS));
}

/**
 * Estimates the bytes of the pages that these changes touch, apart from twice the bytes that they bring. A change costs the stored rows between
 * the change before it and itself, but at most `mostTouchedAt`. `depth`: of the tree. `rowsFrom`: the stored rows from a key on, ascending.
 */
export function* touching(
  changes: readonly Change[],
  depth: number,
  rowsFrom: (key: Uint8Array) => Iterator<Row>,
): Generator<void, number> {
  const sorted = changes.map(({ key }) => key).sort(compareBytes);
  let bytes = addedBy(changes);
  for (let at = 0; at < sorted.length; at += CHANGES_AT_ONCE) {
    yield;
    bytes += touchedAt(sorted.slice(at, at + CHANGES_AT_ONCE), depth, rowsFrom);
  }
  return bytes;
}

/** The same, with a turn for others at each pause. */
export async function touchedBy(...given: Parameters<typeof touching>): Promise<number> {
  const steps = touching(...given);
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    await nextTurn();
  }
}

function touchedAt(keys: readonly Uint8Array[], depth: number, rowsFrom: (key: Uint8Array) => Iterator<Row>): number {
  let total = 0;
  let rows: Iterator<Row> | undefined;
  let next: IteratorResult<Row, unknown> = { done: true, value: undefined };
  try {
    for (const key of keys) {
      const most = mostTouchedAt(key.length, depth);
      let bytes = rows === undefined ? most : 0;
      while (bytes < most && next.done !== true && compareBytes(next.value.key, key) <= 0) {
        bytes += SPREAD * (next.value.key.length + next.value.value.length + ROW_BYTES);
        next = rows?.next() ?? next;
      }
      total += Math.min(bytes, most);
      if (bytes < most) continue;
      // The key is far from the one before it: the rows between them do not count.
      rows?.return?.();
      rows = rowsFrom(after(key));
      next = rows.next();
    }
  } finally {
    rows?.return?.();
  }
  return total;
}
