import { partitionPoint } from './search.ts';

/** The names of very many logs in their order: they are sorted again only when there are others. */
export class SortedNames {
  #seen: readonly string[] = [];
  #sorted: readonly string[] = [];

  /** All names, which come in any order. */
  of(names: Iterable<string>): readonly string[] {
    const seen = [...names];
    if (seen.length !== this.#seen.length || seen.some((name, at) => name !== this.#seen[at])) {
      this.#seen = seen;
      this.#sorted = seen.toSorted();
    }
    return this.#sorted;
  }

  /** Those above `after`. */
  *after(after: string, names: Iterable<string>): IterableIterator<string> {
    const all = this.of(names);
    const first = after === '' ? 0 : partitionPoint(all, (name) => name <= after);
    for (let at = first; at < all.length; at++) yield all[at] ?? '';
  }
}
