import { Fifo } from './fifo.ts';

/** A queue that serves its clients round robin. The items of one client keep their order. */
export class FairQueue<T> {
  /** The client that is served next comes first. None is empty. */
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

  /** Takes that item. Its client goes to the end of the line. */
  shift(): T | undefined {
    if (this.#length === 0) return undefined;
    const client = this.#byClient.keys().next().value;
    const own = this.#byClient.get(client) as Fifo<T>;
    this.#byClient.delete(client);
    if (own.length > 1) this.#byClient.set(client, own);
    this.#length--;
    return own.shift();
  }

  /** Takes the next `count` items, or all if there are no more. Only those of one client keep their order. */
  take(count: number): T[] {
    return count >= this.#length ? this.drain() : Array.from({ length: count }, () => this.shift() as T);
  }

  /** Takes the oldest items of each client, as far as they meet the condition. Default: all. */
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

  /** Drops the items that meet the condition, wherever they stand. Returns how many. */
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
