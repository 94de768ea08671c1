/**
 * Executes a range inside an old transaction. The result is discarded, but the same rows must be read in the same
 * order, because they count against the command's work budget.
 */
import { compareBytes } from '#shared/base/batch.ts';
import type { ReadableRows } from '#shared/machine/state-machine.ts';
import { RangeRequest_SortOrder as Order, RangeRequest_SortTarget as Target } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { boundsOf } from '../bounds.ts';
import { hasFilters, isSorted } from '../range.ts';
import type { Steps } from '../steps.ts';
import { eachKey, readValues } from './reading.ts';
import type { Found, Readable } from './reading.ts';

/** The caller must have checked that the requested revision is readable. */
export function* range(rows: ReadableRows, now: Readable, request: RangeRequest): Steps<void> {
  const limit = request.limit > 0n ? Number(request.limit) : Infinity;
  const revision = request.revision > 0n ? Number(request.revision) : now.revision;
  // As in etcd, a request without a sort order or filters considers only the first `limit + 1` keys.
  const isCutEarly = (!isSorted(request) || request.sortOrder === Order.NONE) && !hasFilters(request);
  const passed: Found[] = [];
  yield* eachKey(rows, now, boundsOf(request.key, request.rangeEnd), revision, (found) => {
    if (!request.countOnly && !(isCutEarly && passed.length > limit) && passes(request, found)) passed.push(found);
  });
  const sorted = isSorted(request) ? yield* sort(rows, passed, request) : passed;
  if (!request.keysOnly) yield* readValues(rows, sorted.slice(0, limit));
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

/** A stable sort. It does not need to yield, because a transaction may sort at most 16 MiB of values. */
function* sort(rows: ReadableRows, found: Found[], { sortTarget, sortOrder }: RangeRequest): Steps<Found[]> {
  if (sortTarget === Target.KEY) return found.reverse();
  const sign = sortOrder === Order.DESCEND ? -1 : 1;
  if (sortTarget === Target.VALUE) {
    const values = yield* readValues(rows, found);
    const valued = found.map((each, at) => ({ ...each, value: values[at] as Uint8Array }));
    return valued.sort((a, b) => sign * compareBytes(a.value, b.value));
  }
  const field = sortTarget === Target.VERSION ? 'version' : sortTarget === Target.CREATE ? 'create' : 'revision';
  return found.sort((a, b) => sign * (a.state[field] - b.state[field]));
}
