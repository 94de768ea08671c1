/** SHA-256, for modules that may import nothing else from Node. */
import { hash } from 'node:crypto';

/** The 32 bytes of the digest. */
export function sha256(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(hash('sha256', bytes, 'buffer'));
}

/** The first 16 bytes of the digest, as 32 hex digits. */
export function sha256Half(bytes: Uint8Array): string {
  return hash('sha256', bytes, 'buffer').toString('hex', 0, 16);
}
