/** Converts the store operations of calls.ts into etcd request messages. */
import {
  Compare,
  Compare_CompareResult as Wanted,
  Compare_CompareTarget as Target,
  CompactionRequest,
  DeleteRangeRequest,
  LeaseGrantRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RequestOp } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { StoreCall } from './calls.ts';
import type { Request } from './messages.ts';

type Get = Extract<StoreCall, { readonly do: 'get' }>;

/** Builds a range request. The second argument is the newest revision that any client has seen. */
export function rangeOf({ key, end, back, serializable = false }: Get, heard: number): RangeRequest {
  return RangeRequest.fromPartial({
    key: Buffer.from(key),
    rangeEnd: Buffer.from(end),
    revision: back === undefined ? 0n : BigInt(revisionOf(back, heard)),
    serializable,
  });
}

/** Builds a write request. `value` is the value to put, which must be unique to the call. */
export function requestOf(call: Exclude<StoreCall, Get>, heard: number, value: string): Request {
  switch (call.do) {
    case 'put':
      return { $case: 'put', value: putOf(call, value) };
    case 'delete':
      return { $case: 'deleteRange', value: deleteOf(call) };
    case 'txn': {
      const ops = (calls: readonly StoreCall[]): RequestOp[] =>
        calls.map((each, at) => opOf(each, heard, `${value}.${at}`));
      const compare = Compare.fromPartial({
        key: Buffer.from(call.if),
        ...(call.after === undefined
          ? { target: Target.VERSION, result: Wanted.EQUAL, targetUnion: versionOf(call.version) }
          : { target: Target.MOD, result: Wanted.GREATER, targetUnion: modOf(revisionOf(call.after, heard)) }),
      });
      const request = { compare: [compare], success: ops(call.then), failure: ops(call.else) };
      return { $case: 'txn', value: TxnRequest.fromPartial(request) };
    }
    case 'swap': {
      const compare = call.keys.map(({ key, revision }) =>
        Compare.fromPartial({
          key: Buffer.from(key),
          ...{ target: Target.MOD, result: Wanted.EQUAL, targetUnion: modOf(revision) },
        }),
      );
      const success = call.keys.map(({ key }, at) => opOf({ do: 'put', key }, heard, `${value}.${at}`));
      return { $case: 'txn', value: TxnRequest.fromPartial({ compare, success }) };
    }
    case 'compact': {
      const revision = BigInt(revisionOf(call.back, heard));
      return { $case: 'compaction', value: CompactionRequest.fromPartial({ revision }) };
    }
    case 'grant': {
      const lease = { ID: BigInt(call.lease), TTL: BigInt(call.ttl) };
      return { $case: 'leaseGrant', value: LeaseGrantRequest.fromPartial(lease) };
    }
    case 'renew':
      return { $case: 'leaseKeepAlive', value: { ID: BigInt(call.lease) } };
    case 'revoke':
      return { $case: 'leaseRevoke', value: { ID: BigInt(call.lease) } };
  }
}

/** Returns the revision that is `back` before the newest one seen, but at least 1. */
export function revisionOf(back: number, heard: number): number {
  return Math.max(1, heard - back);
}

function opOf(call: StoreCall, heard: number, value: string): RequestOp {
  switch (call.do) {
    case 'get':
      return { request: { $case: 'requestRange', value: rangeOf(call, heard) } };
    case 'put':
      return { request: { $case: 'requestPut', value: putOf(call, value) } };
    case 'delete':
      return { request: { $case: 'requestDeleteRange', value: deleteOf(call) } };
    default:
      throw new Error(`a transaction cannot ${call.do}`);
  }
}

function putOf({ key, lease = 0 }: Extract<StoreCall, { readonly do: 'put' }>, value: string): PutRequest {
  return PutRequest.fromPartial({
    key: Buffer.from(key),
    value: Buffer.from(value),
    lease: BigInt(lease),
    prevKv: true,
  });
}

function deleteOf({ key, end }: Extract<StoreCall, { readonly do: 'delete' }>): DeleteRangeRequest {
  return DeleteRangeRequest.fromPartial({ key: Buffer.from(key), rangeEnd: Buffer.from(end), prevKv: true });
}

function versionOf(version = 0): Compare['targetUnion'] {
  return { $case: 'version', value: BigInt(version) };
}

function modOf(revision: number): Compare['targetUnion'] {
  return { $case: 'modRevision', value: BigInt(revision) };
}
