/** etcd's Range: a range of keys at a revision; filtered, sorted, and then cut off. */
import { compareBytes } from '../base/batch.ts';
import type { ReadableRows } from '../machine/state-machine.ts';
import type { KeyValue } from '../wire/gen-store/etcd/kv.ts';
import { RangeRequest_SortOrder as Order, RangeRequest_SortTarget as Target } from '../wire/gen-store/etcd/rpc.ts';
import type { RangeRequest, RangeResponse } from '../wire/gen-store/etcd/rpc.ts';
import type { Counts } from './counts.ts';
import { Refusal } from './errors.ts';
import { boundsOf, countKeys, eachKey, keyValue, PAUSE_BYTES, withValues } from './reading.ts';
import type { AnswerRows, Found, Readable } from './reading.ts';
import { PAGE } from './steps.ts';
import type { Steps } from './steps.ts';

const NOTHING = new Uint8Array(0);

/** The header of an answer within another one. */
export function revisionHeader(revision: number): RangeResponse['header'] {
  return { clusterId: 0n, memberId: 0n, revision: BigInt(revision), raftTerm: 0n };
}

/** The whole answer, in memory. Throws a Refusal for a revision that cannot be read. */
export function* range(rows: AnswerRows, now: Readable, request: RangeRequest): Steps<RangeResponse> {
  const found: Found[] = [];
  const summary = yield* select(rows, now, request, (each) => found.push(each));
  return { ...summary, kvs: request.keysOnly ? found.map(withoutValue) : yield* withValues(rows, found) };
}

/**
 * Calls `take` for each key of the answer, in order, and returns the rest of the answer. It keeps keys only to sort
 * them, so a range of any size needs little memory. Throws a Refusal for a revision that cannot be read.
 */
export function* select(
  rows: AnswerRows,
  now: Readable,
  request: RangeRequest,
  take: (found: Found) => void,
  counts?: Counts,
): Steps<Omit<RangeResponse, 'kvs'>> {
  const { countOnly, keysOnly, sortTarget } = request;
  const revision = revisionOf(request.revision, now);
  const limit = request.limit > 0n ? Number(request.limit) : Infinity;
  const needsSorting = isSorted(request);
  // Without an order, as in etcd, only the first keys are sorted.
  const isFiltered = hasFilters(request);
  const isCutEarly = (!needsSorting || request.sortOrder === Order.NONE) && !isFiltered;
  const bounds = boundsOf(request.key, request.rangeEnd);
  const counting = countKeys(rows, bounds, revision, now, rows.hold);
  const give = (found: Found): void => {
    if (!keysOnly) return take(found);
    // Sorted by their values, keys are read whole, and so have their leases.
    const lease = sortTarget === Target.VALUE ? found.state.lease : 0n;
    take({ key: found.key, state: { ...found.state, lease, size: 0 } });
  };
  const unsorted: Found[] = [];
  let count = 0;
  let passed = 0;
  /** How many keys there are, if an earlier page has left that; and the first key that is left to the next page. */
  let known: number | undefined;
  let following: Uint8Array | undefined;
  const hasAll = (): boolean => countOnly || (isCutEarly && passed > limit);
  const visit = (found: Found): void => {
    if (count++ === 0 && limit < Infinity) known = counts?.of(revision, found.key, bounds.below);
    if (count === limit + 1) following = found.key;
    if (hasAll() || (isFiltered && !passes(request, found))) return;
    passed++;
    if (needsSorting) {
      rows.hold?.(found.key.length + (sortTarget === Target.VALUE ? found.state.size : 0));
      unsorted.push(found);
    } else if (passed <= limit) give(found);
  };
  const isEnough = (): boolean => (known ?? counting) !== undefined && hasAll();
  const firstPage = rows.pass === undefined || !isCutEarly || limit >= 2 * PAGE ? PAGE : limit + 1;
  yield* eachKey(rows, now, bounds, revision, visit, isEnough, firstPage);
  if (known !== undefined) count = known;
  else if (counting !== undefined && hasAll()) count = yield* counting;
  if (following !== undefined) counts?.keep(revision, following, bounds.below, count - limit);
  if (needsSorting) for (const found of (yield* sort(rows, unsorted, request, limit)).slice(0, limit)) give(found);
  return { header: revisionHeader(now.revision), more: passed > limit, count: BigInt(count) };
}

function withoutValue({ key, state }: Found): KeyValue {
  return keyValue(key, state, NOTHING);
}

/** Whether the request asks for one key as it is now, with its value and nothing else. Most reads do. */
export function isPlainGet(request: RangeRequest): boolean {
  const { rangeEnd, revision, keysOnly, countOnly } = request;
  return rangeEnd.length === 0 && revision === 0n && !keysOnly && !countOnly && !hasFilters(request);
}

function revisionOf(wanted: bigint, { revision, compacted }: Readable): number {
  if (wanted > revision) throw new Refusal('mvcc: required revision is a future revision');
  const at = wanted <= 0n ? revision : Number(wanted);
  if (at < compacted) throw new Refusal('mvcc: required revision has been compacted');
  return at;
}

export function isSorted({ sortOrder, sortTarget }: RangeRequest): boolean {
  // Keys come in ascending order by themselves.
  return sortTarget !== Target.KEY || sortOrder === Order.DESCEND;
}

export function hasFilters(request: RangeRequest): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  return minModRevision !== 0n || maxModRevision !== 0n || minCreateRevision !== 0n || maxCreateRevision !== 0n;
}

function passes(request: RangeRequest, { state: { revision, create } }: Found): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  return (
    (maxModRevision === 0n || revision <= maxModRevision) &&
    (minModRevision === 0n || revision >= minModRevision) &&
    (maxCreateRevision === 0n || create <= maxCreateRevision) &&
    (minCreateRevision === 0n || create >= minCreateRevision)
  );
}

/** Equal ones stay in the order of their keys. Those after the first `limit` may be missing. */
function* sort(
  rows: ReadableRows,
  found: readonly Found[],
  { sortTarget, sortOrder }: RangeRequest,
  limit: number,
): Steps<readonly Found[]> {
  // They were found in ascending order.
  if (sortTarget === Target.KEY) return [...found].reverse();
  const sign = sortOrder === Order.DESCEND ? -1 : 1;
  if (sortTarget === Target.VALUE) {
    const kvs = yield* withValues(rows, found);
    const values = found.map((each, at) => ({ each, value: kvs[at]?.value ?? NOTHING }));
    return (yield* byValue(values, { sign, limit, bytes: 0 })).map(({ each }) => each);
  }
  const of = sortTarget === Target.VERSION ? 'version' : sortTarget === Target.CREATE ? 'create' : 'revision';
  return [...found].sort((a, b) => sign * (a.state[of] - b.state[of]));
}

interface Valued {
  readonly each: Found;
  readonly value: Uint8Array;
}

interface Sorting {
  readonly sign: number;
  readonly limit: number;
  /** Compared since the last pause, at most. */
  bytes: number;
}

/** A comparison of empty values takes about as long as so many bytes do. */
const COMPARISON_BYTES = 64;

/**
 * The first `limit`, by a merge sort: the built-in sort cannot pause, and long values with a common beginning take it
 * seconds.
 */
function* byValue(values: readonly Valued[], sorting: Sorting): Steps<readonly Valued[]> {
  if (values.length < 2) return values;
  const half = values.length >> 1;
  const left = yield* byValue(values.slice(0, half), sorting);
  const right = yield* byValue(values.slice(half), sorting);
  const merged: Valued[] = [];
  let [l, r] = [0, 0];
  while (merged.length < sorting.limit) {
    const [a, b] = [left[l], right[r]];
    if (a === undefined || b === undefined) break;
    const isLeft = sorting.sign * compareBytes(a.value, b.value) <= 0;
    merged.push(isLeft ? a : b);
    if (isLeft) l++;
    else r++;
    sorting.bytes += COMPARISON_BYTES + Math.min(a.value.length, b.value.length);
    if (sorting.bytes < PAUSE_BYTES) continue;
    sorting.bytes = 0;
    yield;
  }
  return merged.concat(left.slice(l), right.slice(r)).slice(0, sorting.limit);
}
