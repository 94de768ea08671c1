/**
 * A command holds many copies of each key that it deletes, so a long key counts as several. The rule is switched on in
 * the head of the store, by the first put of a long key in a command that knows it.
 */
import type { RequestOp } from '../wire/gen-store/etcd/rpc.ts';
import type { Request } from '../wire/gen-store/synod/store/v1/store.ts';
import type { Head } from './head.ts';

export const LONG_KEYS_VERSION = 6;
/** It decides results, so it belongs to that version of commands. */
const SHORT_BYTES_MAX = 256;

/** How many keys this one counts as when a command deletes it. */
export function weightOf({ hasLongKeys }: Pick<Head, 'hasLongKeys'>, key: Uint8Array): number {
  return hasLongKeys && key.length > SHORT_BYTES_MAX ? Math.ceil(key.length / SHORT_BYTES_MAX) : 1;
}

/** In any branch, and at any depth. */
export function putsLongKey({ request }: Pick<Request, 'request'> | RequestOp): boolean {
  if (request?.$case === 'put' || request?.$case === 'requestPut') return request.value.key.length > SHORT_BYTES_MAX;
  if (request?.$case !== 'txn' && request?.$case !== 'requestTxn') return false;
  return request.value.success.some(putsLongKey) || request.value.failure.some(putsLongKey);
}
