/** A queue: first in, first out, in constant time. */
export class Fifo<T> {
  #items: (T | undefined)[] = [];
  #head = 0;

  get length(): number {
    return this.#items.length - this.#head;
  }

  push(item: T): void {
    this.#items.push(item);
  }

  /** The oldest item, which stays in the queue. */
  peek(): T | undefined {
    return this.#items[this.#head];
  }

  /** Takes the oldest item. */
  shift(): T | undefined {
    if (this.#head === this.#items.length) return undefined;
    const item = this.#items[this.#head];
    this.#items[this.#head++] = undefined;
    // Compact an empty queue sooner: it may stay empty for long, and there may be one queue for each log.
    const takenMax = this.#head === this.#items.length ? 16 : 1024;
    if (this.#head > takenMax && this.#head * 2 > this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }

  /** Takes all items. */
  drain(): T[] {
    const items = this.toArray();
    this.#items = [];
    this.#head = 0;
    return items;
  }

  /** Removes all items that match `isMet`, and returns their number. */
  drop(isMet: (item: T) => boolean): number {
    const { length } = this;
    if (length > 0) this.#items = this.drain().filter((item) => !isMet(item));
    return length - this.length;
  }

  toArray(): T[] {
    return this.#items.slice(this.#head) as T[];
  }
}
