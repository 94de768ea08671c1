/**
 * A least-recently-used cache of the session tables in memory. There may be 100,000 logs, and one table may take 80 MB.
 */

export interface Cached {
  /** Drops the table, unless the log is in the middle of a command. */
  unload(): void;
}

export class SessionCache {
  /**
   * Maximum bytes for all tables except the largest. That one is exempt, because it may take seconds to load and would
   * otherwise be evicted whenever another log is used.
   */
  bytesMax: number;
  /**
   * The session table load that has yielded part-way. A partly loaded table's memory is not counted yet, so loads of
   * other logs without a state machine finish this one before they continue.
   */
  pausedLoad: Iterator<void> | undefined;
  /** The size in bytes of each cached table, least recently used first. */
  readonly #tables = new Map<Cached, number>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /**
   * Records a use of the log and the current size of its table. Evicts the least recently used tables if the cache is
   * too full.
   */
  touch(log: Cached, bytes: number): void {
    this.forget(log);
    this.#tables.set(log, bytes);
    this.#bytes += bytes;
    if (this.#bytes <= this.bytesMax) return;
    const [largest, largestBytes] = this.#tables.entries().reduce((a, b) => (b[1] > a[1] ? b : a));
    if (this.#bytes - largestBytes <= this.bytesMax) return;
    // Evict down to 90% of the limit, so that the search for the largest table runs rarely.
    for (const each of this.#tables.keys()) {
      if (each === log || this.#bytes - largestBytes <= 0.9 * this.bytesMax) return;
      if (each !== largest) each.unload();
    }
  }

  forget(log: Cached): void {
    this.#bytes -= this.#tables.get(log) ?? 0;
    this.#tables.delete(log);
  }
}
