/**
 * A set of the most recently added stream ids. It uses a typed array outside the heap, because Sets for 5,000
 * connections would take 400 MB of heap.
 */
export class RecentStreams {
  readonly #max: number;
  /** A ring buffer, allocated on first use. 0 marks an empty entry, since no stream has that id. */
  #streams: Uint32Array | undefined;
  #next = 0;

  constructor(max: number) {
    this.#max = max;
  }

  /** Adds a stream id, overwriting the one that was added `max` additions ago. */
  add(stream: number): void {
    this.#streams ??= new Uint32Array(this.#max);
    this.#streams[this.#next] = stream;
    this.#next = (this.#next + 1) % this.#max;
  }

  has(stream: number): boolean {
    return this.#streams?.includes(stream) === true;
  }

  delete(stream: number): void {
    const at = this.#streams?.indexOf(stream) ?? -1;
    if (at >= 0) this.#streams?.fill(0, at, at + 1);
  }
}
