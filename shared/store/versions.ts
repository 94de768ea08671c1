/** Which version a command of the store names. */
import type { RequestOp } from '../wire/gen-store/etcd/rpc.ts';
import type { Request } from '../wire/gen-store/synod/store/v1/store.ts';
import { LONG_KEYS_VERSION, putsLongKey } from './long-keys.ts';
import { ROOT } from './rights.ts';
import { PAST_FIRST_VERSION, readsPast } from './txn.ts';

/**
 * Only commands that need these versions name them, and all others the one before. So learners can go back to a program that does not know
 * them, until such a command is in the log. The same holds for `PAST_FIRST_VERSION`, `LONG_KEYS_VERSION` and `SEARCHES_VERSION`.
 */
export const MEMBERS_VERSION = 4;
export const LAST_MEMBER_VERSION = 5;

/** The version that a command with this request must name; 0 for any. `known`: the one that all learners know. */
export function versionFor({ request }: Pick<Request, 'request'>, known: number): number {
  if (known >= LONG_KEYS_VERSION && putsLongKey({ request })) return LONG_KEYS_VERSION;
  if (request?.$case === 'txn') return known >= PAST_FIRST_VERSION && readsPast(request.value) ? PAST_FIRST_VERSION : 0;
  const kind = request?.$case ?? '';
  if (kind === 'memberRemove' && known >= LAST_MEMBER_VERSION) return LAST_MEMBER_VERSION;
  return ['memberAdd', 'memberStart', 'memberUpdate', 'memberPromote'].includes(kind) ? MEMBERS_VERSION : 0;
}

/**
 * Whether a costly command that begins with this request should name `SEARCHES_VERSION`. At any other place, the budget puts a request off
 * long before it has too many searches (`work.ts`). Root needs no searches, and nor does anybody while users are switched off.
 */
export function maySearch({ user, request }: Pick<Request, 'user' | 'request'>): boolean {
  return user !== '' && user !== ROOT && usesLease({ request });
}

/** In any branch, and at any depth. */
function usesLease({ request }: Pick<Request, 'request'> | RequestOp): boolean {
  if (request?.$case === 'put' || request?.$case === 'requestPut') return request.value.lease !== 0n;
  if (request?.$case === 'txn' || request?.$case === 'requestTxn')
    return request.value.success.some(usesLease) || request.value.failure.some(usesLease);
  return request?.$case === 'leaseKeepAlive' || request?.$case === 'leaseRevoke';
}
