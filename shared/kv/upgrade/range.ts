/** etcd's Range: a range of keys at a revision; filtered, sorted, and then cut off. */
import { compareBytes } from '../../base/batch.ts';
import type { ReadableRows } from '../../machine/state-machine.ts';
import { RangeRequest_SortOrder as Order, RangeRequest_SortTarget as Target } from '../../wire/gen-store/etcd/rpc.ts';
import type { RangeRequest, RangeResponse } from '../../wire/gen-store/etcd/rpc.ts';
import { Refusal } from '../errors.ts';
import { boundsOf, eachKey, PAUSE_BYTES, withValues } from './reading.ts';
import type { AnswerRows, Found, Readable } from './reading.ts';
import type { Steps } from '../steps.ts';

const NOTHING = new Uint8Array(0);

/** The header of an answer within another one. */
export function revisionHeader(revision: number): RangeResponse['header'] {
  return { clusterId: 0n, memberId: 0n, revision: BigInt(revision), raftTerm: 0n };
}

/** Reads what the answer to a range needs, because the work of a command counts that. Throws a Refusal for a revision that cannot be read. */
export function* range(rows: AnswerRows, now: Readable, request: RangeRequest): Steps<RangeResponse> {
  const { countOnly, keysOnly, sortTarget } = request;
  const limit = request.limit > 0n ? Number(request.limit) : Infinity;
  const needsSorting = isSorted(request);
  const isFiltered = hasFilters(request);
  // Without an order, as in etcd, only the first keys are sorted.
  const isCutEarly = (!needsSorting || request.sortOrder === Order.NONE) && !isFiltered;
  const passed: Found[] = [];
  let count = 0;
  yield* eachKey(rows, now, boundsOf(request.key, request.rangeEnd), revisionOf(request.revision, now), (found) => {
    count++;
    if (countOnly || (isCutEarly && passed.length > limit) || (isFiltered && !passes(request, found))) return;
    if (needsSorting) rows.hold?.(found.key.length + (sortTarget === Target.VALUE ? found.state.size : 0));
    passed.push(found);
  });
  const found = (needsSorting ? yield* sort(rows, passed, request, limit) : passed).slice(0, limit);
  const kvs = keysOnly ? [] : yield* withValues(rows, found);
  return { header: revisionHeader(now.revision), more: passed.length > limit, count: BigInt(count), kvs };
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
