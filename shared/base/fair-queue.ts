import { Fifo } from './fifo.ts';

/** A queue that serves its clients round robin. The items of one client keep their order. */
export class FairQueue<T> {
  /** The queue of each client, in the order in which the clients are served. Empty queues are removed. */
  readonly #byClient = new Map<string | undefined, Fifo<T>>();
  #length = 0;

  get length(): number {
    return this.#length;
  }

  push(client: string | undefined, item: T): void {
    let own = this.#byClient.get(client);
    if (own === undefined) this.#byClient.set(client, (own = new Fifo<T>()));
    own.push(item);
    this.#length++;
  }

  /** The next item, which stays in the queue. */
  peek(): T | undefined {
    return this.#byClient.values().next().value?.peek();
  }

  /** Removes and returns the next item. Its client moves to the end of the rotation. */
  shift(): T | undefined {
    if (this.#length === 0) return undefined;
    const client = this.#byClient.keys().next().value;
    const own = this.#byClient.get(client) as Fifo<T>;
    this.#byClient.delete(client);
    if (own.length > 1) this.#byClient.set(client, own);
    this.#length--;
    return own.shift();
  }

  /**
   * Removes and returns the next `count` items, or all if there are fewer. Order is guaranteed only among the items of
   * one client.
   */
  take(count: number): T[] {
    return count >= this.#length ? this.drain() : Array.from({ length: count }, () => this.shift() as T);
  }

  /** Removes and returns each client's leading items that match `isMet`. By default, it takes all items. */
  drain(isMet: (item: T) => boolean = () => true): T[] {
    const items: T[] = [];
    for (const [client, own] of this.#byClient) {
      for (let item = own.peek(); item !== undefined && isMet(item); item = own.peek()) {
        items.push(item);
        own.shift();
      }
      if (own.length === 0) this.#byClient.delete(client);
    }
    this.#length -= items.length;
    return items;
  }

  /** Removes all items that match `isMet`, and returns their number. */
  drop(isMet: (item: T) => boolean): number {
    let count = 0;
    for (const [client, own] of this.#byClient) {
      count += own.drop(isMet);
      if (own.length === 0) this.#byClient.delete(client);
    }
    this.#length -= count;
    return count;
  }
}
