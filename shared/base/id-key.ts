/**
 * Converts a 64-bit id to a key for a `Map` or `Set`. V8 hashes a BigInt without a seed, so a client that chooses ids
 * could put thousands into one bucket and make every lookup slow. Strings are hashed with a seed unless they consist
 * only of digits, hence the prefix.
 */
export function idKey(id: bigint): string {
  return `#${id.toString(16)}`;
}
