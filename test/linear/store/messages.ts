/** The request and response types of the store's model, built from etcd's messages. */
import type * as Etcd from '#shared/wire/gen-store/etcd/rpc.ts';

interface Case<Name extends string, Value> {
  readonly $case: Name;
  readonly value: Value;
}

/** A request that may change the store. */
export type Request =
  | Case<'put', Etcd.PutRequest>
  | Case<'deleteRange', Etcd.DeleteRangeRequest>
  | Case<'txn', Etcd.TxnRequest>
  | Case<'compaction', Etcd.CompactionRequest>
  | Case<'leaseGrant', Etcd.LeaseGrantRequest>
  | Case<'leaseRevoke', Etcd.LeaseRevokeRequest>
  | Case<'leaseKeepAlive', Etcd.LeaseKeepAliveRequest>;

/** The answer to a compaction or a revocation has only a header, and is undefined here. */
export type Response =
  | Case<'put', Etcd.PutResponse>
  | Case<'deleteRange', Etcd.DeleteRangeResponse>
  | Case<'txn', Etcd.TxnResponse>
  | Case<'leaseGrant', Etcd.LeaseGrantResponse>
  | Case<'leaseKeepAlive', Etcd.LeaseKeepAliveResponse>
  | undefined;

export interface Result {
  /** The text of the refusal; empty if the request succeeded. */
  readonly error: string;
  /** The revision of the store after the request. */
  readonly revision: bigint;
  readonly response: Response;
}
