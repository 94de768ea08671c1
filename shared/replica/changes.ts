/** An in-memory set of row writes and deletions, sorted by key. */
import { compareBytes } from '#shared/base/batch.ts';
import { BTree } from '#shared/base/btree.ts';
import { briefPart, textOfBytes } from '#shared/base/bytes.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import type { Change } from './disk.ts';

/** Approximate bytes of memory that a change takes in addition to its key and value. */
const CHANGE_BYTES = 300;

export class Changes {
  /** Estimated bytes of memory of all changes. */
  bytes = 0;
  /** The latest change of each row. The tree's key is the row's key as a string, with one character for each byte. */
  #tree = new BTree<string, Change>(undefined, (a, b) => (a < b ? -1 : a === b ? 0 : 1));

  get size(): number {
    return this.#tree.size;
  }

  all(): Change[] {
    return this.#tree.valuesArray();
  }

  get(key: Uint8Array): Change | undefined {
    return this.#tree.size === 0 ? undefined : this.#tree.get(textOfBytes(key));
  }

  put(change: Change): void {
    const text = textOfBytes(change.key);
    this.bytes += bytesOf(change);
    if (this.#tree.setIfNotPresent(text, change)) return;
    this.bytes -= bytesOf(this.#tree.get(text) as Change);
    this.#tree.set(text, change);
  }

  /** Returns a snapshot of the changes. This takes constant time, because the tree is copy-on-write. */
  clone(): Changes {
    const clone = new Changes();
    clone.#tree = this.#tree.clone();
    return clone;
  }

  /** Returns the greatest changed key that is at most `to`, whether its row was written or deleted. */
  lastKey(to: Uint8Array): Uint8Array | undefined {
    return this.#tree.getPairOrNextLower(textOfBytes(to))?.[1].key;
  }

  /** Merges the changes with from ≤ key < below into the sorted `rows`. Do not call `put` during the iteration. */
  *over(rows: Iterable<Row>, from: Uint8Array, below: Uint8Array): Iterable<Row> {
    const changes = this.#tree.entries(textOfBytes(from));
    const end = textOfBytes(below);
    const next = (): Change | undefined => {
      const entry = changes.next().value as [string, Change] | undefined;
      return entry !== undefined && entry[0] < end ? entry[1] : undefined;
    };
    let change = next();
    for (let row of rows) {
      // Copy the value first. It is valid only until the next disk read, and the caller may read other rows while it
      // handles the changes that sort before this row.
      if (change !== undefined && compareBytes(change.key, row.key) < 0)
        row = { key: row.key, value: briefPart(row.value, 0, row.value.length) };
      let order = 1;
      for (; change !== undefined && order !== 0 && (order = compareBytes(change.key, row.key)) <= 0; change = next())
        if (change.value !== undefined) yield change as Row;
      if (order !== 0) yield row;
    }
    for (; change !== undefined; change = next()) if (change.value !== undefined) yield change as Row;
  }
}

function bytesOf({ key, value }: Change): number {
  return CHANGE_BYTES + key.length + (value?.length ?? 0);
}
