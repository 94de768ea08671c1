/**
 * A map for short-lived entries, such as one per call, that does not keep deleted values alive.
 *
 * V8 gives a `Map` a new table after many deletions. The old table keeps its entries and points to the new one. Once
 * one table is in the old generation, young-generation collections must keep all later tables, and with them calls that
 * ended long ago. Here the table holds only boxes, and a deletion empties its box.
 */
export class BusyMap<V> {
  readonly #boxes = new Map<number, { value: V | undefined }>();

  get size(): number {
    return this.#boxes.size;
  }

  has(key: number): boolean {
    return this.#boxes.has(key);
  }

  get(key: number): V | undefined {
    return this.#boxes.get(key)?.value;
  }

  /** Adds an entry. The key must not be in the map already. */
  add(key: number, value: V): void {
    this.#boxes.set(key, { value });
  }

  /** Returns whether the key was in the map. */
  delete(key: number): boolean {
    const box = this.#boxes.get(key);
    if (box !== undefined) box.value = undefined;
    return this.#boxes.delete(key);
  }

  /** Yields the values in insertion order. As with a `Map`, entries may be added or deleted during the iteration. */
  *values(): IterableIterator<V> {
    for (const { value } of this.#boxes.values()) yield value as V;
  }

  *[Symbol.iterator](): IterableIterator<[number, V]> {
    for (const [key, { value }] of this.#boxes) yield [key, value as V];
  }
}
