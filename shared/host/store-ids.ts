/** The numeric ids by which etcd's API identifies a store and its members. */
import { createHash } from 'node:crypto';

/** Hashes a name to a 64-bit id, so that every learner derives the same id. */
export function hashToId(name: string): bigint {
  // Set the lowest bit, because an id of 0 means "none".
  return createHash('sha256').update(name).digest().readBigUInt64BE(0) | 1n;
}

/** Returns the `cluster_id` that the store with this log puts in its responses. */
export function storeIdOf(cluster: string, log: string): bigint {
  return hashToId(`${cluster} ${log}`);
}
