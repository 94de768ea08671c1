/**
 * The key of a 64-bit id in a `Map` or `Set`. V8 hashes a BigInt without a seed, so whoever chooses ids could put thousands into one
 * bucket, and make each lookup walk through all of them. Texts are hashed with a seed, unless they are digits alone.
 */
export function idKey(id: bigint): string {
  return `#${id.toString(16)}`;
}
