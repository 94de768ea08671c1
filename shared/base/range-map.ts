import { partitionPoint } from './search.ts';

/** A value for the slots [from, to). */
export interface Range<T> {
  readonly from: number;
  readonly to: number;
  readonly value: T;
}

/**
 * Maps disjoint ranges of slots to values, in slot order. The ranges are stored in chunks, so a change takes a binary
 * search and a splice of one chunk. With a single array, slots that arrive in descending order would take quadratic
 * time.
 */
export class RangeMap<T> {
  /** Cuts a value to the positions [from, to) within it. Values that do not depend on their slots can return themselves. */
  readonly #cut: (value: T, from: number, to: number) => T;
  readonly #chunkMax: number;
  /** The ranges in slot order, split into chunks. No chunk is empty. */
  #chunks: Range<T>[][] = [];
  #size = 0;

  /** `chunkMax` is the maximum number of ranges in one chunk. */
  constructor(cut: (value: T, from: number, to: number) => T, chunkMax = 512) {
    this.#cut = cut;
    this.#chunkMax = chunkMax;
  }

  get size(): number {
    return this.#size;
  }

  /** The first slot that has a value, undefined when there is none. */
  get first(): number | undefined {
    return this.#chunks[0]?.[0]?.from;
  }

  /** One above the last slot that has a value, undefined when there is none. */
  get end(): number | undefined {
    return this.#chunks.at(-1)?.at(-1)?.to;
  }

  /** The whole range that holds the slot. */
  rangeAt(slot: number): Range<T> | undefined {
    const item = this.#above(slot);
    return item !== undefined && item.from <= slot ? item : undefined;
  }

  /** The ranges that overlap [from, to), cut to it; only the first `most` of them. */
  within(from: number, to: number, most = Infinity): Range<T>[] {
    const out: Range<T>[] = [];
    let item = this.#above(from);
    while (item !== undefined && item.from < to && out.length < most) {
      out.push(this.#clip(item, from, to));
      item = item.to < to ? this.#above(item.to) : undefined;
    }
    return out;
  }

  /** Replaces all values in [from, to). */
  set(from: number, to: number, value: T): void {
    if (from >= to) return;
    const chunk = this.#chunks.at(-1);
    if (from < (this.end ?? from)) return this.#replace(from, to, [{ from, to, value }]);
    if (chunk === undefined || chunk.length >= this.#chunkMax) this.#chunks.push([{ from, to, value }]);
    else chunk.push({ from, to, value });
    this.#size++;
  }

  /**
   * Calls `change` for every piece of [from, to) that has one value or none, and stores the result; undefined leaves the piece without a
   * value. The value passed in is already cut to the piece.
   */
  update(from: number, to: number, change: (old: T | undefined, from: number, to: number) => T | undefined): void {
    if (from >= to) return;
    const pieces: Range<T>[] = [];
    const put = (old: T | undefined, a: number, b: number): void => {
      const value = change(old, a, b);
      if (value !== undefined) pieces.push({ from: a, to: b, value });
    };
    let at = from;
    for (const item of this.within(from, to)) {
      if (at < item.from) put(undefined, at, item.from);
      put(item.value, item.from, item.to);
      at = item.to;
    }
    if (at < to) put(undefined, at, to);
    this.#replace(from, to, pieces);
  }

  /** The parts of [from, to) that have no value. */
  gaps(from: number, to: number): { from: number; to: number }[] {
    const out: { from: number; to: number }[] = [];
    let at = from;
    for (const item of this.within(from, to)) {
      if (at < item.from) out.push({ from: at, to: item.from });
      at = item.to;
    }
    if (at < to) out.push({ from: at, to });
    return out;
  }

  dropBelow(slot: number): void {
    for (let chunk = this.#chunks[0]; chunk !== undefined; chunk = this.#chunks[0]) {
      const item = chunk[0];
      if (item === undefined || item.from >= slot) return;
      if (item.to > slot) {
        chunk[0] = this.#clip(item, slot, item.to);
        return;
      }
      chunk.shift();
      this.#size--;
      if (chunk.length === 0) this.#chunks.shift();
    }
  }

  clear(): void {
    this.#chunks = [];
    this.#size = 0;
  }

  /** All ranges, in order. */
  [Symbol.iterator](): IterableIterator<Range<T>> {
    return this.from(-Infinity);
  }

  /** The whole ranges that end above the slot, in order. */
  *from(slot: number): IterableIterator<Range<T>> {
    for (let item = this.#above(slot); item !== undefined; item = this.#above(item.to)) yield item;
  }

  /** The first range that ends above the slot. */
  #above(slot: number): Range<T> | undefined {
    const chunk = this.#chunks[this.#chunkAbove(slot)];
    return chunk?.[positionAbove(chunk, slot)];
  }

  /**
   * Returns the index of the chunk with the first range that ends above `slot`. If there is no such range, returns the
   * last index, or 0 for an empty map.
   */
  #chunkAbove(slot: number): number {
    const last = this.#chunks.length - 1;
    return last < 1
      ? 0
      : Math.min(
          last,
          partitionPoint(this.#chunks, (chunk) => (chunk.at(-1)?.to ?? 0) <= slot),
        );
  }

  #clip(item: Range<T>, from: number, to: number): Range<T> {
    if (item.from >= from && item.to <= to) return item;
    const a = Math.max(item.from, from);
    const b = Math.min(item.to, to);
    return { from: a, to: b, value: this.#cut(item.value, a - item.from, b - item.from) };
  }

  #replace(from: number, to: number, pieces: Range<T>[]): void {
    const [first, last] = [this.#chunkAbove(from), this.#chunkAbove(to - 1)];
    const only = first === last ? this.#chunks[first] : undefined;
    const items = only ?? this.#chunks.slice(first, last + 1).flat();
    const start = positionAbove(items, from);
    let end = start;
    const before: Range<T>[] = [];
    const after: Range<T>[] = [];
    for (let item = items[end]; item !== undefined && item.from < to; item = items[++end]) {
      if (item.from < from) before.push(this.#clip(item, item.from, from));
      if (item.to > to) after.push(this.#clip(item, to, item.to));
    }
    this.#size -= items.length;
    items.splice(start, end - start, ...before, ...pieces, ...after);
    this.#size += items.length;
    if (only === undefined || items.length === 0 || items.length > this.#chunkMax)
      this.#chunks.splice(first, last + 1 - first, ...chunksOf(items, this.#chunkMax));
  }
}

function positionAbove(ranges: readonly Range<unknown>[], slot: number): number {
  return partitionPoint(ranges, ({ to }) => to <= slot);
}

/** Splits `items` into as few chunks of at most `most` items as possible, all of about the same length. */
function chunksOf<T>(items: T[], most: number): T[][] {
  const size = Math.ceil(items.length / Math.ceil(items.length / most));
  const chunks: T[][] = [];
  for (let at = 0; at < items.length; at += size) chunks.push(items.slice(at, at + size));
  return chunks;
}
