/**
 * A map for what comes and goes with every call.
 *
 * V8 gives a `Map` a new table after many deletions. The old table keeps its entries and points to the new one. Once one table is in the old
 * generation, the collector of the young generation must keep all later ones, and with them calls that ended long ago. Here a table holds
 * only boxes, and a deletion empties its box.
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

  /** For a key that is not in the map. */
  add(key: number, value: V): void {
    this.#boxes.set(key, { value });
  }

  /** Returns whether the key was in the map. */
  delete(key: number): boolean {
    const box = this.#boxes.get(key);
    if (box !== undefined) box.value = undefined;
    return this.#boxes.delete(key);
  }

  /** The oldest first. As with a `Map`, the map may change meanwhile. */
  *values(): IterableIterator<V> {
    for (const { value } of this.#boxes.values()) yield value as V;
  }

  *[Symbol.iterator](): IterableIterator<[number, V]> {
    for (const [key, { value }] of this.#boxes) yield [key, value as V];
  }
}
