/** The recorded history of a store: every call with its outcome and every watch response, timed with one clock. */
import type { Outcome } from '#shared/base/errors.ts';
import type { LockRequest, LockResponse, UnlockRequest } from '#shared/wire/gen-store/etcd/lock.ts';
import type { RangeRequest, RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Request, Response } from './messages.ts';
import type { Change } from './model.ts';
import type { WatchReply } from './watched.ts';

export type StoreRequest =
  | Request
  | { readonly $case: 'range'; readonly value: RangeRequest }
  | { readonly $case: 'lock'; readonly value: LockRequest }
  | { readonly $case: 'unlock'; readonly value: UnlockRequest };

export type StoreResponse =
  | Response
  | { readonly $case: 'range'; readonly value: RangeResponse }
  | { readonly $case: 'lock'; readonly value: LockResponse };

/** The outcome of a call: a response with its revision, a refusal by the store, or a failure such as a timeout. */
export type CallResult =
  | { readonly kind: 'answer'; readonly revision: number; readonly response: StoreResponse }
  | { readonly kind: 'refusal'; readonly reason: string }
  | { readonly kind: 'failure'; readonly outcome: Outcome };

/** One call to one learner. Every put must use a distinct value. */
export interface StoreOperation {
  readonly learner: number;
  readonly request: StoreRequest;
  readonly calledMs: number;
  readonly returnedMs: number;
  readonly told: CallResult;
}

/** One response to a watch, with the learner that sent it and its arrival time. */
export interface TimedWatchReply {
  readonly learner: number;
  readonly atMs: number;
  /** The start revision of the stream that delivered the response; 0 means the next change. */
  readonly from: number;
  readonly heard: WatchReply;
}

/** The responses of one watch, across all its reconnects. */
export interface WatchHistory {
  readonly name: string;
  readonly key: string;
  readonly end: string;
  readonly heard: TimedWatchReply[];
}

/**
 * A read and a following put of one key by a lock's holder. `read` and `replaced` are the key's modification revisions
 * that each saw; they differ if another client wrote in between.
 */
export interface LockedWrite {
  readonly lock: string;
  readonly read: number;
  readonly replaced: number;
}

/** The hash of all keys at a revision, as a learner gave it. */
export interface Hashed {
  readonly learner: number;
  readonly revision: number;
  readonly hash: number;
}

export interface StoreHistory {
  readonly operations: StoreOperation[];
  readonly watches: WatchHistory[];
  /** The changes of each revision, as first reported by a watch of all keys. */
  readonly changes: Map<number, readonly Change[]>;
  readonly locked: LockedWrite[];
  readonly hashes: Hashed[];
  /** The ids of the leases that had not expired at the end of the run. */
  readonly leases: bigint[];
}

export function newStoreHistory(): StoreHistory {
  return { operations: [], watches: [], changes: new Map(), locked: [], hashes: [], leases: [] };
}
