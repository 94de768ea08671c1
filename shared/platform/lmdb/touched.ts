/** How much of the file a transaction writes anew. LMDB copies each page that it changes, and neighbouring rows share their pages. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { compareBytes } from '../../base/batch.ts';
import { after } from '../../base/bytes.ts';
import type { Row } from '../../machine/state-machine.ts';
import type { Change } from '../../replica/rows.ts';

const TWO_PAGES = 2 * 4_096;
/** With every so many bytes of its key, a change is taken to touch two more pages: few long keys fit into a page, so the tree is deep. */
const KEY_STEP_BYTES = 256;
/** What a row takes in its page beside key and value. */
const ROW_BYTES = 16;
/** Pages are only partly full, and have inner pages above them. */
const SPREAD = 4;
/** Between two pauses. Each may read a large row. */
const CHANGES_AT_ONCE = 100;

/** What a change of this key is taken to touch at most, apart from its own bytes. */
export function mostTouchedAt(key: Uint8Array): number {
  return TWO_PAGES * (1 + Math.floor(key.length / KEY_STEP_BYTES));
}

/**
 * Estimates the bytes of the pages that these changes touch, apart from twice the bytes that they bring. A change costs the stored rows between
 * the change before it and itself, but at most `mostTouchedAt`. `rowsFrom`: the stored rows from a key on, ascending.
 */
export async function touchedBy(
  changes: readonly Change[],
  rowsFrom: (key: Uint8Array) => Iterator<Row>,
): Promise<number> {
  const sorted = changes.map(({ key }) => key).sort(compareBytes);
  let bytes = 0;
  // Long keys make many inner pages, and a value of a third of a page may get one for itself.
  for (const { key, value } of changes)
    bytes += SPREAD * (key.length + ROW_BYTES) + Math.min(value?.length ?? 0, TWO_PAGES);
  for (let at = 0; at < sorted.length; at += CHANGES_AT_ONCE) {
    await nextTurn();
    bytes += touchedAt(sorted.slice(at, at + CHANGES_AT_ONCE), rowsFrom);
  }
  return bytes;
}

function touchedAt(keys: readonly Uint8Array[], rowsFrom: (key: Uint8Array) => Iterator<Row>): number {
  let total = 0;
  let rows: Iterator<Row> | undefined;
  let next: IteratorResult<Row, unknown> = { done: true, value: undefined };
  try {
    for (const key of keys) {
      const most = mostTouchedAt(key);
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
