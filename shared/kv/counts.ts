/**
 * Each page of a paginated list says how many keys are left. Counting them anew for every page would make a list cost the square of
 * its length, so each page leaves the number for the next one. The keys of a range at a revision never change.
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
