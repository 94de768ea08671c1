/**
 * Entries show the ids of their clients to every reader. So that nobody can use another client's session, a client sends a secret key, and
 * the proposer derives the id from it. Logs hold these ids: the function must not change.
 */
import { sha256Half } from '../base/sha256.ts';

export const CLIENT_KEY_BYTES = 32;

/** Marks a derived id. It is a suffix, because people tell ids apart by their first digits. */
const MARK = 'ffffffffff';

/** The client id that belongs to a key: 32 hex digits. */
export function clientIdOf(key: Uint8Array): string {
  return sha256Half(key).slice(0, -MARK.length) + MARK;
}

/** Whether only the holder of a key may use this id. */
export function needsKey(id: string): boolean {
  return id.endsWith(MARK);
}
