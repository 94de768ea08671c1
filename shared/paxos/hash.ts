/**
 * FNV-1a over the UTF-16 units of a string. It distributes logs among proposers, summarises which logs a proposer leads, and places the
 * hints of a store's index. Safety does not depend on it.
 */
export function hash32(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) {
    hash ^= text.charCodeAt(i);
    hash = Math.imul(hash, 0x01000193);
  }
  // A final mixing step, so that names that differ only in the last letter do not rank all proposers in the same order.
  hash ^= hash >>> 16;
  hash = Math.imul(hash, 0x85ebca6b);
  return (hash ^ (hash >>> 13)) >>> 0;
}

/** Rendezvous hashing: the proposer that should lead a log that has no leader. All proposers with the same list agree. */
export function firstLeader(log: string, proposers: readonly number[]): number {
  let best = 0;
  let bestHash = -1;
  for (const proposer of proposers) {
    const hash = hash32(`${proposer}:${log}`);
    if (hash > bestHash || (hash === bestHash && proposer < best)) {
      best = proposer;
      bestHash = hash;
    }
  }
  return best;
}
