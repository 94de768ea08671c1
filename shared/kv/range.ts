/** etcd's `Range`: the keys of a range at a revision, filtered, sorted, and then cut off at the limit. */
import { compareBytes } from '#shared/base/batch.ts';
import { RangeRequest_SortOrder as Order, RangeRequest_SortTarget as Target } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { keyRangeOf } from './bounds.ts';
import type { Found, Pages, Reader } from './reader.ts';
import { PAGE, Pace } from './steps.ts';

/** The fixed work that is charged to `Pace` for comparing two values, in addition to the bytes compared. */
const COMPARISON_BYTES = 64;

export interface Summary {
  /** The number of keys in the range, ignoring the filters and the limit. */
  readonly count: number;
  /** Whether the limit has left keys out. */
  readonly more: boolean;
}

/**
 * Called with the size of each key or value that a read keeps in memory. It throws a Refusal if the memory budget is
 * exhausted.
 */
export type Hold = (bytes: number) => void;

/**
 * Yields the keys of the response. Keys are buffered only for sorting, so an unsorted range of any size needs little
 * memory.
 */
export function* select(reader: Reader, request: RangeRequest, hold?: Hold): Pages<Summary> {
  const range = keyRangeOf(request);
  if (request.countOnly) return { count: yield* reader.count(range), more: false };
  const limit = request.limit > 0n ? Number(request.limit) : Infinity;
  const [needsSorting, isFiltered] = [isSorted(request), hasFilters(request)];
  // As in etcd, a request with a sort target but no sort order sorts only the first `limit + 1` keys.
  const most = isFiltered || (needsSorting && request.sortOrder !== Order.NONE) ? Infinity : limit + 1;
  const unsorted: Found[] = [];
  let first: string | undefined;
  let [count, passed] = [0, 0];
  for (const page of reader.pages(range, most)) {
    const taken = page.length > most - count ? page.slice(0, most - count) : page;
    const passing = isFiltered ? taken.filter((found) => passesFilters(request, found)) : taken;
    if (needsSorting)
      for (const found of passing) {
        hold?.(found.key.length + (request.sortTarget === Target.VALUE ? found.state.size : 0));
        unsorted.push(found);
      }
    yield passing.slice(0, needsSorting ? 0 : Math.max(0, limit - passed));
    first ??= taken[0]?.key;
    count += taken.length;
    passed += passing.length;
    if (count < most) continue;
    const next = (taken.at(-1) as Found).key;
    count = limit + (yield* reader.countRest(range.below, { first: first as string, length: limit, next }));
    break;
  }
  if (needsSorting) {
    const sorted = (yield* sort(reader, unsorted, request, limit)).slice(0, limit);
    for (let at = 0; at < sorted.length; at += PAGE) yield sorted.slice(at, at + PAGE);
  }
  return { count, more: passed > limit };
}

/** Whether the request asks for an order other than ascending by key, which is the order of the index. */
export function isSorted({ sortOrder, sortTarget }: RangeRequest): boolean {
  return sortTarget !== Target.KEY || sortOrder === Order.DESCEND;
}

export function hasFilters(request: RangeRequest): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  return minModRevision !== 0n || maxModRevision !== 0n || minCreateRevision !== 0n || maxCreateRevision !== 0n;
}

function passesFilters(request: RangeRequest, { state: { revision, create } }: Found): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  return (
    (maxModRevision === 0n || revision <= maxModRevision) &&
    (minModRevision === 0n || revision >= minModRevision) &&
    (maxCreateRevision === 0n || create <= maxCreateRevision) &&
    (minCreateRevision === 0n || create >= minCreateRevision)
  );
}

/** A stable sort by the request's target. Keys beyond `limit` may be missing from the result. */
function* sort(reader: Reader, found: Found[], { sortTarget, sortOrder }: RangeRequest, limit: number): Pages<Found[]> {
  if (sortTarget === Target.KEY) return found.reverse();
  const sign = sortOrder === Order.DESCEND ? -1 : 1;
  if (sortTarget !== Target.VALUE) {
    const field = sortTarget === Target.VERSION ? 'version' : sortTarget === Target.CREATE ? 'create' : 'revision';
    return found.sort((a, b) => sign * (a.state[field] - b.state[field]));
  }
  const pace = new Pace();
  const valued: Valued[] = [];
  for (const { key, state } of found) {
    valued.push({ key, state, value: reader.eventOf(state).value });
    if (pace.isPauseAfter(state.size)) yield [];
  }
  return (yield* sortByValue(valued, sign, limit, pace)).map(({ key, state }) => ({ key, state }));
}

interface Valued extends Found {
  readonly value: Uint8Array;
}

/** A merge sort that can yield. The built-in sort cannot, and takes seconds on long values with a common prefix. */
function* sortByValue(all: Valued[], sign: number, limit: number, pace: Pace): Pages<Valued[]> {
  if (all.length < 2) return all;
  const left = yield* sortByValue(all.slice(0, all.length >> 1), sign, limit, pace);
  const right = yield* sortByValue(all.slice(all.length >> 1), sign, limit, pace);
  const merged: Valued[] = [];
  let [l, r] = [0, 0];
  for (let [a, b] = [left[0], right[0]]; a && b && merged.length < limit; [a, b] = [left[l], right[r]]) {
    merged.push((sign * compareBytes(a.value, b.value) <= 0 ? left[l++] : right[r++]) as Valued);
    if (pace.isPauseAfter(COMPARISON_BYTES + Math.min(a.value.length, b.value.length), 0)) yield [];
  }
  return merged.concat(left.slice(l), right.slice(r)).slice(0, limit);
}
