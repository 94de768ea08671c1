/** Counts the keys and bytes that a request's deletions would affect, before anything changes. */
import type { ReadableRows } from '#shared/machine/state-machine.ts';
import type { DeleteRangeRequest, RequestOp } from '#shared/wire/gen-store/etcd/rpc.ts';
import { boundsOf, isWithin, overlap } from '../bounds.ts';
import type { Bounds } from '../bounds.ts';
import { Refusal } from '../errors.ts';
import type { Steps } from '../steps.ts';
import type { Head } from './head.ts';
import { weightOf } from './long-keys.ts';
import { Extent, KEYS_MAX } from './marks.ts';
import { eachKey, sizeOfKey } from './reading.ts';

/**
 * Maximum bytes of deleted keys and values that one request may ask for. It determines the effect of a command, so it
 * must not change.
 */
const PREVIOUS_BYTES_MAX = 256 * 1024 * 1024;

/**
 * The precomputed extent of each deletion whose range no other operation of the request changes. The other deletions
 * are counted when they run.
 */
export type Extents = ReadonlyMap<DeleteRangeRequest, Extent>;

interface Deletions {
  /** The total weight of the deleted keys (see `weightOf`). */
  readonly weight: number;
  /** The total bytes of the keys and values that the deletions return. */
  readonly bytes: number;
  readonly extents: Extents;
}

/** Measures the deletions among `ops`. Throws a Refusal if they exceed the limits. */
export function* measureDeletions(rows: ReadableRows, head: Head, ops: readonly RequestOp[]): Steps<Deletions> {
  const all: { readonly request: DeleteRangeRequest; readonly bounds: Bounds }[] = [];
  const puts: Uint8Array[] = [];
  for (const { request } of ops) {
    if (request?.$case === 'requestPut') puts.push(request.value.key);
    if (request?.$case !== 'requestDeleteRange') continue;
    all.push({ request: request.value, bounds: boundsOf(request.value.key, request.value.rangeEnd) });
  }
  // A key in several ranges is counted only for the first, so put the deletions that return previous values first.
  all.sort((a, b) => Number(b.request.prevKv) - Number(a.request.prevKv));
  let [count, weight, bytes] = [0, 0, 0];
  const extents = new Map<DeleteRangeRequest, Extent>();
  for (const [at, { request, bounds }] of all.entries()) {
    const earlier = all.slice(0, at).filter((other) => overlap(other.bounds, bounds));
    const extent = new Extent();
    yield* eachKey(rows, head, bounds, head.revision, ({ key, state }) => {
      if (earlier.some((other) => isWithin(other.bounds, key))) return;
      extent.add(head, key);
      weight += weightOf(head, key);
      if (request.prevKv) bytes += sizeOfKey(key, state.size);
      if (++count > KEYS_MAX || bytes > PREVIOUS_BYTES_MAX) throw new Refusal('request is too large');
    });
    for (const other of earlier) extents.delete(other.request);
    if (earlier.length === 0 && !puts.some((key) => isWithin(bounds, key))) extents.set(request, extent);
  }
  return { weight, bytes, extents };
}
