/** The API of etcd lists all leases of a store only in one piece. So all pages share a list, and a long one is asked for seldom. */

/** A list is kept for 1 ms per this many leases: a few are always fresh, and 5,000 are a second old. */
const LEASES_PER_MS = 5;
const KEPT_MS_MAX = 60_000;

export class LeaseIds {
  readonly #lists = new Map<string, Promise<BigUint64Array>>();

  /** Sorted, and without a sign. `ask` belongs to one page, and fails when that goes: the others then ask for themselves. */
  of(store: string, ask: () => Promise<readonly { readonly ID: bigint }[]>): Promise<BigUint64Array> {
    const kept = this.#lists.get(store);
    if (kept !== undefined) return kept.catch(() => this.of(store, ask));
    const list = ask().then((leases) => BigUint64Array.from(leases, ({ ID }) => ID).sort());
    const forget = (): boolean => this.#lists.delete(store);
    list.then(({ length }) => setTimeout(forget, Math.min(length / LEASES_PER_MS, KEPT_MS_MAX)).unref(), forget);
    this.#lists.set(store, list);
    return list;
  }
}
