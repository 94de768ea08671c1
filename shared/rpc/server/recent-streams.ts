/** The streams that were added last. They lie outside the heap: in a Set, those of 5,000 connections would take 400 MB of it. */
export class RecentStreams {
  readonly #max: number;
  /** A ring, made when it is first needed. No stream has the number 0. */
  #streams: Uint32Array | undefined;
  #next = 0;

  constructor(max: number) {
    this.#max = max;
  }

  /** Forgets the stream that was added `max` streams ago. */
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
