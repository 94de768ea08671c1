/** Changes of rows that are only in memory, in the order of their keys. */
import { compareBytes } from '../base/batch.ts';
import { BTree } from '../base/btree.ts';
import { briefPart, textOfBytes } from '../base/bytes.ts';
import type { Row } from '../machine/state-machine.ts';
import type { Change } from './disk.ts';

/** What a change needs in memory beyond its key and value, roughly. */
const CHANGE_BYTES = 300;

export class Changes {
  /** An estimate of their memory. */
  bytes = 0;
  /** The latest change of each row, by its key with one character for each byte. */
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

  /** The changes as they are now. This takes constant time, because the tree copies its nodes when they are written. */
  clone(): Changes {
    const clone = new Changes();
    clone.#tree = this.#tree.clone();
    return clone;
  }

  /** The greatest key up to this one that is written or removed. */
  lastKey(to: Uint8Array): Uint8Array | undefined {
    return this.#tree.getPairOrNextLower(textOfBytes(to))?.[1].key;
  }

  /** Applies the changes to the rows with from ≤ key < below. Nothing may be `put` before the loop has ended. */
  *over(rows: Iterable<Row>, from: Uint8Array, below: Uint8Array): Iterable<Row> {
    const changes = this.#tree.entries(textOfBytes(from));
    const end = textOfBytes(below);
    const next = (): Change | undefined => {
      const entry = changes.next().value as [string, Change] | undefined;
      return entry !== undefined && entry[0] < end ? entry[1] : undefined;
    };
    let change = next();
    for (let row of rows) {
      // The value of the row is lent, and the caller may read others while it gets the changes that come first.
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
