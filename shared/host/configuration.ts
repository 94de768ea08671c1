import { createHash } from 'node:crypto';

/**
 * R7: returns the id of a configuration, which is 16 hex digits: the first 8 bytes of the SHA-256 of the settings that
 * all roles must agree on. Every message carries this id, and a receiver refuses a message with a different one. The
 * order of `acceptorIds` does not matter.
 */
export function configurationId(cluster: string, acceptorIds: readonly number[], quorum: string): string {
  const acceptors = [...acceptorIds].sort((a, b) => a - b).join(',');
  const text = `synod configuration 1\ncluster ${cluster}\nacceptors ${acceptors}\nquorum ${quorum}\n`;
  return createHash('sha256').update(text, 'utf8').digest('hex').slice(0, 16);
}
