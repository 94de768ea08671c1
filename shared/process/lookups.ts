/** Lookups of host names that are under way. They cannot be cancelled, and Node's exit waits for them. */
const underWay = new Set<{ readonly since: number }>();

export function tracked<T>(lookup: Promise<T>): Promise<T> {
  const entry = { since: performance.now() };
  underWay.add(entry);
  return lookup.finally(() => underWay.delete(entry));
}

export function hasLookupOlderThan(ms: number): boolean {
  return [...underWay].some(({ since }) => performance.now() - since >= ms);
}
