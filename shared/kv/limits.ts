/**
 * Checks the operations of one request against the store, before the first change. Only the index is asked, so every learner comes
 * to the same result. The limits are part of what a command means: changing one needs a new version of commands.
 */
import { RangeRequest_SortTarget as Target } from '../wire/gen-store/etcd/rpc.ts';
import type { DeleteRangeRequest, PutRequest, RangeRequest } from '../wire/gen-store/etcd/rpc.ts';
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
/** The most keys that the comparisons and ranges of a transaction that writes may look at. */
const LOOKED_MAX = 100_000;
/** A value that is compared counts as one more key for each of this many bytes. */
const LOOKED_BYTES = 1024;
/** The most bytes in the answers to the ranges and puts of a transaction that writes, and in the values that it copies. */
const ANSWER_BYTES_MAX = 16 * 1024 * 1024;
/** The most bytes of deleted keys and values that one request may ask for. */
export const PREVIOUS_BYTES_MAX = 256 * 1024 * 1024;
/** What a key counts in an answer beyond its own bytes and those of its value. */
const KEY_VALUE_BYTES = 64;

/** What one request has used of its limits. Each method throws a Refusal if the request cannot run. */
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

  /** etcd's own errors come first, in the order of the operations, and then those for Synod's limits. */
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

  /** A range counts with the keys that it has now, whichever revision it names. */
  *#checkRange(request: RangeRequest): Steps<void> {
    // A sort by value holds all values in memory, however few are in the answer.
    const readsAll = request.sortTarget === Target.VALUE;
    const sizes: number[] = [];
    yield* eachKey(Reader.at(this.#store).pages(keyRangeOf(request)), (found) => {
      this.look(0);
      if (!request.countOnly) sizes.push(sizeInAnswer(found, request.keysOnly && !readsAll));
    });
    // The largest keys count, because any order may choose them.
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

/** A key that lies in several ranges counts once. */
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

/** For a range in a transaction. Unlike a lone range, etcd takes a negative revision there for one below the first compaction. */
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

/** The keys of these requests, as ranges that do not overlap. */
function merge(requests: readonly DeleteRangeRequest[]): KeyRange[] {
  const merged: KeyRange[] = [];
  for (const range of requests.map(keyRangeOf).sort((a, b) => compareKeys(a.from, b.from))) {
    const last = merged.at(-1);
    if (last === undefined || range.from >= last.below) merged.push(range);
    else if (range.below > last.below) merged[merged.length - 1] = { from: last.from, below: range.below };
  }
  return merged;
}
