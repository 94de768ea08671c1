/** Which version a command of the store names. */
import type { Request } from '../wire/gen-store/synod/store/v1/store.ts';
import { LONG_KEYS_VERSION, putsLongKey } from './long-keys.ts';
import { PAST_FIRST_VERSION, readsPast } from './txn.ts';

/**
 * Only commands that need these versions name them, and all others the one before. So learners can go back to a program that does not know
 * them, until such a command is in the log. The same holds for `PAST_FIRST_VERSION` and `LONG_KEYS_VERSION`.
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
