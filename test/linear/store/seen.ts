/** Records when clients saw each revision, for checks of real-time order. */
export class Seen {
  readonly #sightings: { readonly atMs: number; revision: number }[] = [];
  #isSorted = true;

  add(atMs: number, revision: number): void {
    this.#sightings.push({ atMs, revision });
    this.#isSorted = false;
  }

  /** Returns the greatest revision seen before `atMs`, or 1 (an empty store) if there is none. */
  before(atMs: number): number {
    const sightings = this.#sorted();
    return sightings[firstOf(sightings, (each) => each.atMs >= atMs) - 1]?.revision ?? 1;
  }

  /** Returns when this revision or a later one was first seen, or Infinity if never. */
  first(revision: number): number {
    const sightings = this.#sorted();
    return sightings[firstOf(sightings, (each) => each.revision >= revision)]?.atMs ?? Infinity;
  }

  /** Returns the sightings sorted by time, each with the greatest revision seen up to then. */
  #sorted(): readonly { readonly atMs: number; readonly revision: number }[] {
    if (!this.#isSorted) {
      this.#sightings.sort((a, b) => a.atMs - b.atMs);
      let revision = 1;
      for (const each of this.#sightings) each.revision = revision = Math.max(revision, each.revision);
      this.#isSorted = true;
    }
    return this.#sightings;
  }
}

/**
 * Binary search: returns the index of the first item for which `holds` is true. It must be true for all later items
 * too.
 */
function firstOf<T>(items: readonly T[], holds: (item: T) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (holds(items[middle] as T)) high = middle;
    else low = middle + 1;
  }
  return low;
}
