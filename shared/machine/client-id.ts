/**
 * Anyone who reads a log sees the client ids in its entries. To keep others from using its session, a client therefore
 * sends a secret key, and the proposer derives the id from that key. The ids are stored in logs, so the derivation must
 * not change.
 */
import { sha256Half } from '#shared/base/sha256.ts';

export const CLIENT_KEY_BYTES = 32;

/** Marks an id as derived from a key. The mark is a suffix, because people tell ids apart by their first digits. */
const MARK = 'ffffffffff';

/** Derives the client id (32 hex digits) from a secret key. */
export function clientIdOf(key: Uint8Array): string {
  return sha256Half(key).slice(0, -MARK.length) + MARK;
}

/** Whether this id was derived from a key, so that only a client that presents the key may use it. */
export function needsKey(id: string): boolean {
  return id.endsWith(MARK);
}
