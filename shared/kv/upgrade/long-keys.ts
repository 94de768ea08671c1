/**
 * A command holds many copies of each key that it deletes, so a long key counts as several against its limits. This
 * rule is turned on (`head.hasLongKeys`) by the first put of a long key in a command of at least this version.
 */
import type { RequestOp } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Request } from '#shared/wire/gen-store/synod/store/upgrade/v1/command.ts';
import { Refusal } from '../errors.ts';
import type { Head } from './head.ts';
import { PLAIN_KEY_BYTES_MAX } from './rows.ts';

export const LONG_KEYS_VERSION = 6;
/** Keys longer than this count as long. It determines the effect of a command, so it must not change. */
const SHORT_BYTES_MAX = 256;

/** From this version on, only the size of a request limits a key (`trie.ts`). */
const ANY_LENGTH_VERSION = 9;

/** Throws a Refusal for a key that commands of this version cannot store. */
export function requireStorable(version: number, key: Uint8Array): void {
  if (version < ANY_LENGTH_VERSION && key.length > PLAIN_KEY_BYTES_MAX) throw new Refusal('request is too large');
}

/** Returns how many entries of a page a key counts as. It is 1 unless the key is longer than version 8 allowed. */
export function placesOf(key: Uint8Array): number {
  return key.length <= PLAIN_KEY_BYTES_MAX ? 1 : Math.ceil(key.length / PLAIN_KEY_BYTES_MAX);
}

/** How many keys this one counts as when a command deletes it. */
export function weightOf({ hasLongKeys }: Pick<Head, 'hasLongKeys'>, key: Uint8Array): number {
  return hasLongKeys && key.length > SHORT_BYTES_MAX ? Math.ceil(key.length / SHORT_BYTES_MAX) : 1;
}

/** Whether a request puts a long key, in any branch and at any nesting depth. */
export function putsLongKey({ request }: Pick<Request, 'request'> | RequestOp): boolean {
  if (request?.$case === 'put' || request?.$case === 'requestPut') return request.value.key.length > SHORT_BYTES_MAX;
  if (request?.$case !== 'txn' && request?.$case !== 'requestTxn') return false;
  return request.value.success.some(putsLongKey) || request.value.failure.some(putsLongKey);
}
