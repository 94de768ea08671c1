/** Decides which logs keep their session tables in memory. There may be 100,000 logs, and one table may take 80 MB. */

export interface Cached {
  /** Drops the table, unless the log is in the middle of a command. */
  unload(): void;
}

export class SessionCache {
  /** The memory for all tables but the largest, which may take seconds to load, and would otherwise go whenever another log is used. */
  bytesMax: number;
  /** The load that has paused. Only one may, because its memory is not counted yet. */
  pausedLoad: Iterator<void> | undefined;
  /** The bytes of each table, in the order of their last use. */
  readonly #tables = new Map<Cached, number>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** The log was used, and its table now has this many bytes. Tables that were unused the longest make room for it. */
  touch(log: Cached, bytes: number): void {
    this.forget(log);
    this.#tables.set(log, bytes);
    this.#bytes += bytes;
    if (this.#bytes <= this.bytesMax) return;
    const [largest, largestBytes] = this.#tables.entries().reduce((a, b) => (b[1] > a[1] ? b : a));
    if (this.#bytes - largestBytes <= this.bytesMax) return;
    // It frees a tenth more than it must, so that the search for the largest table is rare.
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
