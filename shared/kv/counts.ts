/**
 * Caches the number of remaining keys of paginated lists. Every page reports that number, and recounting for each page
 * would take quadratic time, so each page stores it for the next. Entries never go stale, because the keys of a range
 * at a revision never change.
 */
import type { KeyRange } from './bounds.ts';
import type { Place } from './events.ts';

const CACHED_COUNTS_MAX = 64;
const CACHED_KEY_BYTES_MAX = 4_096;

export class RemainingCounts {
  readonly #counts = new Map<string, number>();

  get(place: Place, range: KeyRange): number | undefined {
    return this.#counts.get(nameOf(place, range));
  }

  set(place: Place, range: KeyRange, count: number): void {
    if (range.from.length + range.below.length > CACHED_KEY_BYTES_MAX) return;
    this.#counts.set(nameOf(place, range), count);
    if (this.#counts.size > CACHED_COUNTS_MAX) this.#counts.delete(this.#counts.keys().next().value ?? '');
  }
}

function nameOf({ revision, sub }: Place, { from, below }: KeyRange): string {
  return `${revision} ${sub} ${from.length} ${from}${below}`;
}
