/**
 * The key ranges (spans) that a user may read or write. They are packed into arrays, because one user can have 100,000
 * permissions.
 */
import { compareBytes } from '#shared/base/batch.ts';
import { joined, partOf } from '#shared/base/bytes.ts';
import { partitionPoint } from '#shared/base/search.ts';
import type { Bounds } from './bounds.ts';

/** The estimated memory of an empty `Spans` object. */
const SPANS_BYTES = 600;

export class Spans {
  /** The `from` and `below` keys of all spans, concatenated in order. */
  readonly #bytes: Uint8Array;
  /**
   * The offsets of each span's `from` and `below` in `#bytes`. Only the last span can be open-ended and lack a `below`.
   */
  readonly #from: Uint32Array;
  readonly #below: Uint32Array;

  /** The ranges in `granted` may overlap and be in any order. */
  constructor(granted: readonly Bounds[]) {
    const spans = merged(granted.toSorted((a, b) => compareBytes(a.from, b.from)));
    this.#bytes = joined(spans.flatMap(({ from, below }) => (below === undefined ? [from] : [from, below])));
    this.#from = new Uint32Array(spans.length);
    this.#below = new Uint32Array(spans.filter(({ below }) => below !== undefined).length);
    let offset = 0;
    for (const [at, { from, below }] of spans.entries()) {
      this.#from[at] = offset;
      if (below === undefined) break;
      this.#below[at] = offset + from.length;
      offset += from.length + below.length;
    }
  }

  get memoryBytes(): number {
    return SPANS_BYTES + this.#bytes.length + this.#from.byteLength + this.#below.byteLength;
  }

  /** Whether the given range lies entirely within one span. */
  covers({ from, below }: Bounds): boolean {
    if (this.#lastUpTo(from) < 0) return false;
    const end = this.endOf(from);
    return end === undefined || (below !== undefined && compareBytes(end, below) >= 0);
  }

  /**
   * Returns the end of the span that contains `key`, or undefined if that span is open-ended. If no span contains it,
   * returns `key` itself.
   */
  endOf(key: Uint8Array): Uint8Array | undefined {
    const at = this.#lastUpTo(key);
    if (at < 0) return key;
    const offset = this.#below[at];
    if (offset === undefined) return undefined;
    const below = partOf(this.#bytes, offset, this.#from[at + 1]);
    return compareBytes(below, key) > 0 ? below : key;
  }

  /** The position of the last span that begins at or before the key; −1 if none does. */
  #lastUpTo(key: Uint8Array): number {
    const isUpTo = (offset: number, at: number): boolean =>
      compareBytes(partOf(this.#bytes, offset, this.#below[at]), key) <= 0;
    return partitionPoint(this.#from, isUpTo) - 1;
  }
}

/** Merges ranges that overlap or touch. `sorted` must be sorted by `from`. */
export function merged(sorted: readonly Bounds[]): readonly Bounds[] {
  const spans: Bounds[] = [];
  for (const span of sorted) {
    const last = spans.at(-1);
    if (last === undefined || (last.below !== undefined && compareBytes(span.from, last.below) > 0)) spans.push(span);
    else if (last.below !== undefined && (span.below === undefined || compareBytes(span.below, last.below) > 0))
      spans[spans.length - 1] = { from: last.from, below: span.below };
  }
  return spans;
}
