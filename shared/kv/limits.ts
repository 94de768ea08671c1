/**
 * Checks a request's operations against the store's limits before anything changes. The checks use only the index, so
 * every learner gets the same result. The limits determine the effect of a command, so changing one requires a new
 * command version.
 */
import { RangeRequest_SortTarget as Target } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { DeleteRangeRequest, PutRequest, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { compareKeys, keyRangeOf, keyToText } from './bounds.ts';
import type { KeyRange } from './bounds.ts';
import { Refusal } from './errors.ts';
import type { Head } from './head.ts';
import { eachKey, Reader } from './reader.ts';
import type { Found } from './reader.ts';
import type { StoreState } from './state.ts';
import type { Steps } from './steps.ts';
import type { Operation } from './txn.ts';

/** The most keys that one request may delete, and that one lease may have. */
export const KEYS_MAX = 1_000_000;
/** Maximum number of keys that the comparisons and ranges of a writing transaction may examine. */
const LOOKED_MAX = 100_000;
/** A compared value counts as one additional examined key per this many bytes. */
const LOOKED_BYTES = 1024;
/**
 * Maximum bytes that a writing transaction may return from ranges and puts, plus the values that it copies for
 * `ignore_value`.
 */
const ANSWER_BYTES_MAX = 16 * 1024 * 1024;
/** Maximum bytes of deleted keys and values that one request may ask for with `prev_kv`. */
export const PREVIOUS_BYTES_MAX = 256 * 1024 * 1024;
/** The bytes charged for each key in a response, in addition to its key and value. */
const KEY_VALUE_BYTES = 64;

/** Tracks one request's use of the limits. Each method throws a Refusal if a limit is exceeded. */
export class Limits {
  readonly #store: StoreState;
  #looked = 0;
  #answerBytes = 0;

  constructor(store: StoreState) {
    this.#store = store;
  }

  readonly look = (valueBytes: number): void => {
    this.#store.pace.add(valueBytes);
    this.#looked += 1 + Math.floor(valueBytes / LOOKED_BYTES);
    if (this.#looked > LOOKED_MAX) throw new Refusal('request is too large');
  };

  /**
   * Validates the operations. The errors that etcd also has are checked first, in operation order, and Synod's own
   * limits after them.
   */
  *check(operations: readonly Operation[]): Steps<void> {
    const [puts, ranges, deletions] = [[] as PutRequest[], [] as RangeRequest[], [] as DeleteRangeRequest[]];
    for (const { request } of operations)
      if (request?.$case === 'requestPut') puts.push(requirePuttable(this.#store, request.value));
      else if (request?.$case === 'requestRange') ranges.push(requireRevision(this.#store.head, request.value));
      else if (request?.$case === 'requestDeleteRange') deletions.push(request.value);
    for (const { key, prevKv, ignoreValue } of puts)
      if (prevKv || ignoreValue)
        this.#answer(KEY_VALUE_BYTES + key.length + (this.#store.live.newest(keyToText(key))?.size ?? 0));
    for (const range of ranges) {
      yield* this.#checkRange(range);
      if (this.#store.pace.isPauseAfter(0)) yield;
    }
    if (deletions.length > 0) yield* checkDeletions(this.#store, deletions);
    requireRoomOnLeases(this.#store, puts);
  }

  /** Charges a range against the limits by the keys that it has now, even if it reads an earlier revision. */
  *#checkRange(request: RangeRequest): Steps<void> {
    // A sort by value holds all values in memory, however few are in the answer.
    const readsAll = request.sortTarget === Target.VALUE;
    const sizes: number[] = [];
    yield* eachKey(Reader.at(this.#store).pages(keyRangeOf(request)), (found) => {
      this.look(0);
      if (!request.countOnly) sizes.push(sizeInAnswer(found, request.keysOnly && !readsAll));
    });
    // With a limit, assume the worst case: the sort order may select the largest keys.
    const limit = request.limit > 0n && !readsAll ? Number(request.limit) : Infinity;
    const answered = sizes.length > limit ? sizes.sort((a, b) => b - a).slice(0, limit) : sizes;
    this.#answer(answered.reduce((sum, size) => sum + size, 0));
  }

  #answer(bytes: number): void {
    if ((this.#answerBytes += bytes) > ANSWER_BYTES_MAX) throw new Refusal('request is too large');
  }
}

export function checkLonePut(store: StoreState, request: PutRequest): void {
  requirePuttable(store, request);
  if (request.lease !== 0n) requireRoomOnLeases(store, [request]);
}

/**
 * Throws a Refusal if the deletions cover too many keys, or would return too many bytes. A key in several ranges counts
 * once.
 */
export function* checkDeletions(store: StoreState, deletions: readonly DeleteRangeRequest[]): Steps<void> {
  const reader = Reader.at(store);
  let [count, bytes] = [0, 0];
  for (const range of merge(deletions))
    if ((count += yield* eachKey(reader.count(range), () => undefined)) > KEYS_MAX)
      throw new Refusal('request is too large');
  for (const range of merge(deletions.filter(({ prevKv }) => prevKv)))
    yield* eachKey(reader.pages(range), (found) => {
      if ((bytes += sizeInAnswer(found, false)) > PREVIOUS_BYTES_MAX) throw new Refusal('request is too large');
    });
}

/**
 * Checks the revision of a range inside a transaction. As in etcd, a negative revision counts as compacted here,
 * although it means the current revision in a standalone range.
 */
export function requireRevision({ revision, compacted }: Head, request: RangeRequest): RangeRequest {
  if (request.revision > revision) throw new Refusal('mvcc: required revision is a future revision');
  if (request.revision !== 0n && request.revision < compacted)
    throw new Refusal('mvcc: required revision has been compacted');
  return request;
}

function requirePuttable({ live }: StoreState, request: PutRequest): PutRequest {
  const { key, lease, ignoreValue, ignoreLease } = request;
  if (lease !== 0n && !live.leases.has(lease)) throw new Refusal('requested lease not found');
  if ((ignoreValue || ignoreLease) && live.newest(keyToText(key)) === undefined) throw new Refusal('key not found');
  return request;
}

function requireRoomOnLeases({ live }: StoreState, puts: readonly PutRequest[]): void {
  for (const { lease } of puts) {
    const attached = lease === 0n ? 0 : live.leases.countKeys(lease);
    if (attached + puts.length <= KEYS_MAX) continue;
    const added = puts.filter((put) => put.lease === lease && live.newest(keyToText(put.key))?.lease !== lease);
    if (attached + added.length > KEYS_MAX) throw new Refusal('too many keys on the lease');
  }
}

function sizeInAnswer({ key, state }: Found, keysOnly: boolean): number {
  return KEY_VALUE_BYTES + key.length + (keysOnly ? 0 : state.size);
}

/** Merges the ranges of these requests into sorted ranges that do not overlap. */
function merge(requests: readonly DeleteRangeRequest[]): KeyRange[] {
  const merged: KeyRange[] = [];
  for (const range of requests.map(keyRangeOf).sort((a, b) => compareKeys(a.from, b.from))) {
    const last = merged.at(-1);
    if (last === undefined || range.from >= last.below) merged.push(range);
    else if (range.below > last.below) merged[merged.length - 1] = { from: last.from, below: range.below };
  }
  return merged;
}
