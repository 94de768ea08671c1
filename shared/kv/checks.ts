/** What is refused before it becomes a command: requests that no store could carry out, whatever it holds. */
import { textOfBytes } from '../base/bytes.ts';
import { RangeRequest_SortOrder as Order, RangeRequest_SortTarget as Target } from '../wire/gen-store/etcd/rpc.ts';
import type { PutRequest, RangeRequest, RequestOp, TxnRequest } from '../wire/gen-store/etcd/rpc.ts';
import { Refusal } from './errors.ts';
import { boundsOf } from './bounds.ts';

/** Clients can send any number. */
const ORDERS: ReadonlySet<unknown> = new Set(Object.values(Order));
const TARGETS: ReadonlySet<unknown> = new Set(Object.values(Target));

/** Throws a Refusal for a request without a key. */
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

/** Of a transaction with all that are in it. */
export const ALL_OPS_MAX = 1_024;
/** Transactions in one another. Deeper ones could not be read any more as part of a command. */
const DEPTH_MAX = 40;

/** `opsMax`: operations of the longest list; an inner transaction has what the outer one left. */
export function checkTxn(request: TxnRequest, opsMax: number): void {
  checkOps(request, opsMax);
  if (countOps(request) > ALL_OPS_MAX) throw new Refusal('too many operations in txn request');
  requireDistinctKeys(request);
}

/** Throws a Refusal if a branch would put a key twice, or put and delete it. */
function requireDistinctKeys({ success, failure }: TxnRequest): void {
  for (const ops of [success, failure]) if (ops.length > 1 || ops[0]?.request?.$case === 'requestTxn') changesOf(ops);
}

/** Comparisons and operations, with those of inner transactions. */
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
 * The keys that a list of operations puts and deletes, with a character for each byte: each put is compared with every
 * delete, and texts are compared fast, however long their common beginning is.
 */
interface Changes {
  readonly puts: ReadonlySet<string>;
  readonly deletes: readonly { readonly from: string; readonly below: string | undefined }[];
}

/**
 * Throws a Refusal if a key would be put twice, or put and deleted. The two branches of one inner transaction exclude
 * one another.
 */
function changesOf(ops: readonly RequestOp[]): Changes {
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
    const [success, failure] = [changesOf(request.value.success), changesOf(request.value.failure)];
    add(new Set([...success.puts, ...failure.puts]));
    deletes.push(...success.deletes, ...failure.deletes);
  }
  for (const { request } of ops) if (request?.$case === 'requestPut') add([textOfBytes(request.value.key)]);
  return { puts, deletes };
}
