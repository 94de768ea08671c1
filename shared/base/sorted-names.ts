import { partitionPoint } from './search.ts';

/** Caches the sorted order of a large set of log names, and sorts again only when the input changes. */
export class SortedNames {
  #seen: readonly string[] = [];
  #sorted: readonly string[] = [];

  /** Returns the names in sorted order. */
  of(names: Iterable<string>): readonly string[] {
    const seen = [...names];
    if (seen.length !== this.#seen.length || seen.some((name, at) => name !== this.#seen[at])) {
      this.#seen = seen;
      this.#sorted = seen.toSorted();
    }
    return this.#sorted;
  }

  /** Yields the names that sort after `after`, in order. */
  *after(after: string, names: Iterable<string>): IterableIterator<string> {
    const all = this.of(names);
    const first = after === '' ? 0 : partitionPoint(all, (name) => name <= after);
    for (let at = first; at < all.length; at++) yield all[at] ?? '';
  }
}
