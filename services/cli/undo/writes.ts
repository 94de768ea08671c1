/** Performs the writes of an undo. Each write is conditional on its key being unchanged since the plan was shown. */
import { hasReason } from '#shared/base/errors.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { isTooLarge } from '#shared/client/store/keys.ts';
import * as rpc from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Step } from './plan.ts';

/** Why a key was not written. */
export type WriteFailure = 'changed' | 'lease-ended' | 'too-large';

export type Written = { readonly count: number } | { readonly key: Uint8Array; readonly hindrance: WriteFailure };

/** Builds a transaction in which `compare[i]` is the condition for `success[i]`. `write` relies on this to split it. */
export function buildTransaction(steps: readonly Step[]): rpc.TxnRequest {
  const writes = steps.filter(({ type }) => type !== 'skip' && type !== 'keep');
  return { compare: writes.map(conditionOf), success: writes.map(writeOf), failure: [] };
}

function conditionOf({ key, present }: Step): rpc.Compare {
  return rpc.Compare.create({
    key,
    target: rpc.Compare_CompareTarget.MOD,
    result: rpc.Compare_CompareResult.EQUAL,
    targetUnion: { $case: 'modRevision', value: present?.modRevision ?? 0n },
  });
}

function writeOf({ key, past, hasLeaseEnded }: Step): rpc.RequestOp {
  if (past === undefined)
    return { request: { $case: 'requestDeleteRange', value: rpc.DeleteRangeRequest.create({ key }) } };
  const value = rpc.PutRequest.create({ key, value: past.value, lease: hasLeaseEnded ? 0n : past.lease });
  return { request: { $case: 'requestPut', value } };
}

/**
 * Executes a transaction. If it fails because of some key, it is split in half recursively, so that all other keys are
 * written and each failing key is reported.
 */
export async function* write(client: StoreClient, txn: rpc.TxnRequest): AsyncGenerator<Written, void, undefined> {
  const { compare, success } = txn;
  const [first] = compare;
  if (first === undefined) return;
  const hindrance = await attempt(client, txn);
  if (hindrance === undefined) yield { count: success.length };
  else if (compare.length === 1) yield { key: first.key, hindrance };
  else {
    const half = compare.length >> 1;
    yield* write(client, { ...txn, compare: compare.slice(0, half), success: success.slice(0, half) });
    yield* write(client, { ...txn, compare: compare.slice(half), success: success.slice(half) });
  }
}

async function attempt(client: StoreClient, txn: rpc.TxnRequest): Promise<WriteFailure | undefined> {
  try {
    return (await client.call(rpc.KVService.txn, txn)).succeeded ? undefined : 'changed';
  } catch (error) {
    if (hasReason(error, 'no-such-lease')) return 'lease-ended';
    if (isTooLarge(error)) return 'too-large';
    throw error;
  }
}
