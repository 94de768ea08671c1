/**
 * A latency histogram in which each bucket is 2% wider than the last. Its memory is fixed, however many samples it has.
 */
const GROWTH = Math.log(1.02);
/** The histogram's resolution: all times below this share the first bucket. */
const LEAST_MS = 0.001;
const BUCKETS = 1_000;

export interface HistogramState {
  readonly counts: Uint32Array;
  readonly sumMs: number;
  readonly maxMs: number;
}

export class Histogram {
  readonly #counts = new Uint32Array(BUCKETS);
  #count = 0;
  #sumMs = 0;
  #maxMs = 0;

  get count(): number {
    return this.#count;
  }

  add(ms: number, times = 1): void {
    const at = ms <= LEAST_MS ? 0 : Math.min(BUCKETS - 1, Math.floor(Math.log(ms / LEAST_MS) / GROWTH));
    this.#counts[at] = (this.#counts[at] ?? 0) + times;
    this.#count += times;
    this.#sumMs += ms * times;
    this.#maxMs = Math.max(this.#maxMs, ms);
  }

  merge(other: HistogramState): void {
    other.counts.forEach((count, at) => {
      this.#counts[at] = (this.#counts[at] ?? 0) + count;
      this.#count += count;
    });
    this.#sumMs += other.sumMs;
    this.#maxMs = Math.max(this.#maxMs, other.maxMs);
  }

  state(): HistogramState {
    return { counts: this.#counts, sumMs: this.#sumMs, maxMs: this.#maxMs };
  }

  get meanMs(): number {
    return this.#count === 0 ? 0 : this.#sumMs / this.#count;
  }

  /** Returns a percentile, rounded up to the end of its bucket. `part` is a fraction, such as 0.99. */
  percentileMs(part: number): number {
    let left = Math.ceil(this.#count * part);
    for (let at = 0; at < BUCKETS; at++) {
      left -= this.#counts[at] ?? 0;
      if (left <= 0) return Math.min(this.#maxMs, LEAST_MS * Math.exp((at + 1) * GROWTH));
    }
    return this.#maxMs;
  }
}

/** Returns the median, or 0 for an empty list. */
export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const [low = 0, high = 0] = [sorted[Math.floor((sorted.length - 1) / 2)], sorted[Math.ceil((sorted.length - 1) / 2)]];
  return (low + high) / 2;
}
