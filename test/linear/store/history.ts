/** What clients of a store remember: each call with its answer, and what watches were told, on one clock. */
import type { Outcome } from '../../../shared/base/errors.ts';
import type { LockRequest, LockResponse, UnlockRequest } from '../../../shared/wire/gen-store/etcd/lock.ts';
import type { RangeRequest, RangeResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { Request, Response } from './messages.ts';
import type { Change } from './model.ts';
import type { Heard } from './watched.ts';

export type StoreRequest =
  | Request
  | { readonly $case: 'range'; readonly value: RangeRequest }
  | { readonly $case: 'lock'; readonly value: LockRequest }
  | { readonly $case: 'unlock'; readonly value: UnlockRequest };

export type StoreResponse =
  | Response
  | { readonly $case: 'range'; readonly value: RangeResponse }
  | { readonly $case: 'lock'; readonly value: LockResponse };

/** What a client was told: an answer with its revision, a refusal of the store, or how the call failed. */
export type Told =
  | { readonly kind: 'answer'; readonly revision: number; readonly response: StoreResponse }
  | { readonly kind: 'refusal'; readonly reason: string }
  | { readonly kind: 'failure'; readonly outcome: Outcome };

/** One call to one learner. Values that different calls put differ. */
export interface StoreOperation {
  readonly learner: number;
  readonly request: StoreRequest;
  readonly calledMs: number;
  readonly returnedMs: number;
  readonly told: Told;
}

/** One answer to a watch. */
export interface HeardAt {
  readonly learner: number;
  readonly atMs: number;
  /** Where the stream began that told it; 0: with the next change. */
  readonly from: number;
  readonly heard: Heard;
}

/** A watch, over all streams on which it went on. */
export interface WatchHistory {
  readonly name: string;
  readonly key: string;
  readonly end: string;
  readonly heard: HeardAt[];
}

/** The holder of a lock read a key and then put it: both answers say when it was changed before. */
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
  /** By revision, as the first one told it who watched all keys. */
  readonly changes: Map<number, readonly Change[]>;
  readonly locked: LockedWrite[];
  readonly hashes: Hashed[];
  /** Those that were left in the end. */
  readonly leases: bigint[];
}

export function newStoreHistory(): StoreHistory {
  return { operations: [], watches: [], changes: new Map(), locked: [], hashes: [], leases: [] };
}
