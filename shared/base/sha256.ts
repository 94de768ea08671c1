/** SHA-256, for modules that may import nothing else from Node. */
import { hash } from 'node:crypto';

/** The 32 bytes of the digest. */
export function sha256(bytes: Uint8Array): Uint8Array {
  // Get the digest as a string: for Node, allocating a Buffer for it takes as long as hashing two kilobytes.
  const text = hash('sha256', bytes, 'binary');
  const digest = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) digest[at] = text.charCodeAt(at);
  return digest;
}

/** The first 16 bytes of the digest, as 32 hex digits. */
export function sha256Half(bytes: Uint8Array): string {
  return hash('sha256', bytes, 'buffer').toString('hex', 0, 16);
}
