/**
 * Converts the public conditions and operations to etcd's messages, and etcd's key-values back. An invalid argument
 * throws a TypeError before anything is sent.
 */
import type { KeyValue as WireKeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { Compare, Compare_CompareTarget as Target, PutRequest, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RequestOp, TxnRequest, TxnResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { BYTES, FLAG, LEASE, LIST, SLOT, encodeArgument, checkOptions } from '../arguments.ts';
import type { Kinds } from '../arguments.ts';
import { spanOf } from './keys.ts';
import type { Span } from './keys.ts';
import type { Condition, DeleteOperation, KeyValue, Operation, PutOperation, Transaction } from './types.ts';

export const TRANSACTION: Kinds<Transaction> = { if: LIST, then: LIST, else: LIST };
const CONDITION: Kinds<Condition> = {
  key: BYTES,
  modRevision: SLOT,
  createRevision: SLOT,
  version: SLOT,
  value: BYTES,
};
const PUT: Kinds<PutOperation> = { put: BYTES, value: BYTES, lease: LEASE };
const DELETE: Kinds<DeleteOperation> = { delete: BYTES, prefix: FLAG };

const TARGETS = { modRevision: Target.MOD, createRevision: Target.CREATE, version: Target.VERSION };

export function encodeKey(key: string | Uint8Array, what = 'key'): Uint8Array {
  const bytes = encodeArgument(key, what);
  if (bytes.length === 0) throw new TypeError(`a ${what} must not be empty`);
  return bytes;
}

/** Returns the range of one key, or of all keys with this prefix. The empty prefix means all keys. */
export function spanFor(key: string | Uint8Array, isPrefix = false): Span {
  return spanOf(isPrefix ? encodeArgument(key, 'prefix') : encodeKey(key), isPrefix);
}

export function toCompare(condition: Condition): Compare {
  checkOptions('a condition', condition, CONDITION);
  const { key, value } = condition;
  const compares: Partial<Compare>[] = (['modRevision', 'createRevision', 'version'] as const).flatMap(($case) => {
    const number = condition[$case];
    return number === undefined ? [] : [{ target: TARGETS[$case], targetUnion: { $case, value: BigInt(number) } }];
  });
  if (value !== undefined)
    compares.push({ target: Target.VALUE, targetUnion: { $case: 'value', value: encodeArgument(value) } });
  // Reject a condition whose only field is undefined, which would turn a compare-and-set into an unconditional write.
  if (compares.length !== 1)
    throw new TypeError('a condition needs exactly one of modRevision, createRevision, version and value');
  return Compare.fromPartial({ ...compares[0], key: encodeKey(key) });
}

export function toRequestOp(operation: Operation): RequestOp {
  if (Object.hasOwn(operation, 'delete')) {
    const given = operation as DeleteOperation;
    checkOptions('a delete', given, DELETE);
    // `encodeKey` rejects an empty prefix, which may come from an unset variable and would delete every key.
    const span = spanOf(encodeKey(given.delete), given.prefix ?? false);
    return { request: { $case: 'requestDeleteRange', value: { ...span, prevKv: false } } };
  }
  const given = operation as PutOperation;
  checkOptions('a put', given, PUT);
  const id = typeof given.lease === 'object' ? given.lease.id : (given.lease ?? '0');
  const put = { key: encodeKey(given.put), value: encodeArgument(given.value), lease: BigInt(`0x${id}`) };
  return { request: { $case: 'requestPut', value: PutRequest.fromPartial(put) } };
}

export function toTxnRequest({ if: conditions = [], then = [], else: otherwise = [] }: Transaction): TxnRequest {
  return { compare: conditions.map(toCompare), success: then.map(toRequestOp), failure: otherwise.map(toRequestOp) };
}

export function toRangeOp(range: Partial<RangeRequest>): RequestOp {
  return { request: { $case: 'requestRange', value: RangeRequest.fromPartial(range) } };
}

/** Returns the first key that the first operation of a transaction has read, if that operation was a read. */
export function foundBy({ responses: [first] }: TxnResponse): WireKeyValue | undefined {
  return first?.response?.$case === 'responseRange' ? first.response.value.kvs[0] : undefined;
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

export function toKeyValue({ key, value, version, createRevision, modRevision }: WireKeyValue): KeyValue {
  return {
    key: textOf(key),
    keyBytes: key,
    value,
    text: textOf(value),
    version: Number(version),
    createRevision: Number(createRevision),
    modRevision: Number(modRevision),
  };
}
