/** Maps that forget their oldest entries (R14). */

/** Sets an entry. Above the limit, it removes the oldest one and returns its value. */
export function setBounded<Key, Value>(map: Map<Key, Value>, key: Key, value: Value, max: number): Value | undefined {
  map.set(key, value);
  if (map.size <= max) return undefined;
  const [oldest, removed] = map.entries().next().value as [Key, Value];
  map.delete(oldest);
  return removed;
}
