/** The numbers by which etcd's API names a store and its members. */
import { createHash } from 'node:crypto';

/** A number of 64 bits for a name, the same at all learners. */
export function numberOf(name: string): bigint {
  // Not 0, which stands for none.
  return createHash('sha256').update(name).digest().readBigUInt64BE(0) | 1n;
}

/** The `cluster_id` in the answers of the store that has this log. */
export function storeIdOf(cluster: string, log: string): bigint {
  return numberOf(`${cluster} ${log}`);
}
