/** Validation that does not depend on a store's content. Invalid requests are refused before they are proposed. */
import { textOfBytes } from '#shared/base/bytes.ts';
import { RangeRequest_SortOrder as Order, RangeRequest_SortTarget as Target } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { PutRequest, RangeRequest, RequestOp, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { Refusal } from './errors.ts';
import { boundsOf } from './bounds.ts';

/** The valid sort orders and targets. Protobuf lets a client send any number for an enum. */
const ORDERS: ReadonlySet<unknown> = new Set(Object.values(Order));
const TARGETS: ReadonlySet<unknown> = new Set(Object.values(Target));

export function requireKey({ key }: { readonly key: Uint8Array }): void {
  if (key.length === 0) throw new Refusal('key is not provided');
}

export function checkRange(request: RangeRequest): void {
  requireKey(request);
  if (!ORDERS.has(request.sortOrder) || !TARGETS.has(request.sortTarget)) throw new Refusal('invalid sort option');
}

export function checkPut(request: PutRequest): void {
  requireKey(request);
  if (request.ignoreValue && request.value.length > 0) throw new Refusal('value is provided');
  if (request.ignoreLease && request.lease !== 0n) throw new Refusal('lease is provided');
}

/** Maximum number of comparisons and operations in a transaction, including nested transactions. */
export const ALL_OPS_MAX = 1_024;
/** Maximum nesting depth of transactions. A deeper one could not be decoded once it is embedded in a command. */
const DEPTH_MAX = 40;

/**
 * Validates a transaction. `opsMax` limits the longest of its three lists; a nested transaction gets what the outer one
 * has left.
 */
export function checkTxn(request: TxnRequest, opsMax: number): void {
  checkOps(request, opsMax);
  if (countOps(request) > ALL_OPS_MAX) throw new Refusal('too many operations in txn request');
  requireDistinctKeys(request);
}

/** Throws a Refusal if a branch would put a key twice, or put and delete it. */
function requireDistinctKeys({ success, failure }: TxnRequest): void {
  for (const ops of [success, failure])
    if (ops.length > 1 || ops[0]?.request?.$case === 'requestTxn') collectChanges(ops);
}

/**
 * Counts the comparisons and operations, including those of nested transactions. Returns Infinity if they are nested
 * too deeply.
 */
export function countOps({ compare, success, failure }: TxnRequest, depth = 1): number {
  if (depth > DEPTH_MAX) return Infinity;
  let count = compare.length + success.length + failure.length;
  for (const { request } of success) if (request?.$case === 'requestTxn') count += countOps(request.value, depth + 1);
  for (const { request } of failure) if (request?.$case === 'requestTxn') count += countOps(request.value, depth + 1);
  return count;
}

function checkOps({ compare, success, failure }: TxnRequest, opsMax: number): void {
  const longest = Math.max(compare.length, success.length, failure.length);
  if (longest > opsMax) throw new Refusal('too many operations in txn request');
  compare.forEach(requireKey);
  for (const { request } of [...success, ...failure])
    switch (request?.$case) {
      case 'requestRange':
        checkRange(request.value);
        break;
      case 'requestPut':
        checkPut(request.value);
        break;
      case 'requestDeleteRange':
        requireKey(request.value);
        break;
      case 'requestTxn':
        checkOps(request.value, opsMax - longest);
        break;
      case undefined:
        throw new Refusal('key not found');
    }
}

/**
 * The keys that a list of operations puts, and the ranges that it deletes. They are strings because each put is
 * compared with every deletion, and strings compare quickly even with a long common prefix.
 */
interface Changes {
  readonly puts: ReadonlySet<string>;
  readonly deletes: readonly { readonly from: string; readonly below: string | undefined }[];
}

/**
 * Collects the changes of `ops`, and throws a Refusal if a key would be put twice, or both put and deleted. The two
 * branches of a nested transaction do not conflict, because only one runs.
 */
function collectChanges(ops: readonly RequestOp[]): Changes {
  const deletes = ops.flatMap(({ request }) => {
    if (request?.$case !== 'requestDeleteRange') return [];
    const { from, below } = boundsOf(request.value.key, request.value.rangeEnd);
    return [{ from: textOfBytes(from), below: below === undefined ? undefined : textOfBytes(below) }];
  });
  const puts = new Set<string>();
  const add = (keys: Iterable<string>): void => {
    for (const key of keys) {
      if (puts.has(key) || deletes.some(({ from, below }) => key >= from && (below === undefined || key < below)))
        throw new Refusal('duplicate key given in txn request');
      puts.add(key);
    }
  };
  for (const { request } of ops) {
    if (request?.$case !== 'requestTxn') continue;
    const [success, failure] = [collectChanges(request.value.success), collectChanges(request.value.failure)];
    add(new Set([...success.puts, ...failure.puts]));
    deletes.push(...success.deletes, ...failure.deletes);
  }
  for (const { request } of ops) if (request?.$case === 'requestPut') add([textOfBytes(request.value.key)]);
  return { puts, deletes };
}
