/** Checks each change against the caller's permissions and the store's NOSPACE alarm. */
import { AlarmRequest_AlarmAction } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RequestOp, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Access } from './access.ts';
import type { Change } from './command.ts';
import { Refusal } from './errors.ts';
import type { StoreState } from './state.ts';

/**
 * Throws a Refusal if the change is not allowed. This modifies nothing, so a learner can also call it before proposing
 * the change.
 */
export function admit({ members }: StoreState, change: Change, access: Access): void {
  let grows = false;
  switch (change.$case) {
    case 'put':
      access.put(change.value);
      grows = true;
      break;
    case 'txn':
      access.txn(change.value);
      grows = members.isFull && mayPut(change.value);
      break;
    case 'deleteRange':
      access.delete(change.value);
      break;
    case 'leaseGrant':
      access.identify();
      grows = true;
      break;
    case 'leaseRevoke':
      access.identify();
      access.useLease(change.value.ID);
      break;
    case 'renew':
      access.renew(change.value);
      break;
    case 'alarm':
      if (change.value.action === AlarmRequest_AlarmAction.GET) access.identify();
      else access.manage();
      break;
    // These need no check here: a learner proposes them on its own behalf, or has already checked the caller.
    case 'login':
    case 'noSpace':
    case 'begin':
    case 'own':
    case 'skipRevisions':
    case 'install':
    case 'publish':
    case 'memberStart':
      break;
    default:
      access.manage();
  }
  if (grows && members.isFull) throw new Refusal('mvcc: database space exceeded');
}

/**
 * Whether a transaction contains a put. Unlike etcd, this includes nested transactions, which could otherwise keep
 * filling a full store.
 */
function mayPut({ success, failure }: TxnRequest): boolean {
  return success.some(isPutting) || failure.some(isPutting);
}

function isPutting({ request }: RequestOp): boolean {
  return request?.$case === 'requestPut' || (request?.$case === 'requestTxn' && mayPut(request.value));
}
