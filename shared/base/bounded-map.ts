/**
 * A map that evicts its oldest entry when it exceeds its maximum size. Setting an existing key does not refresh its
 * age.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #max: number;
  readonly #onEvicted: ((value: Value) => void) | undefined;

  constructor(max: number, onEvicted?: (value: Value) => void) {
    super();
    this.#max = max;
    this.#onEvicted = onEvicted;
  }

  override set(key: Key, value: Value): this {
    super.set(key, value);
    for (const [oldest, evicted] of this) {
      if (this.size <= this.#max) break;
      this.delete(oldest);
      this.#onEvicted?.(evicted);
    }
    return this;
  }
}
