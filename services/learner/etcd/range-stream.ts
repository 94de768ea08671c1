/** etcd's RangeStream: the answer of a Range in parts, all of one revision. */
import { after } from '../../../shared/base/bytes.ts';
import { checkRange } from '../../../shared/kv/checks.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { hasFilters, isSorted, range } from '../../../shared/kv/range.ts';
import type { KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import {
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
} from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { RangeRequest, RangeResponse, RangeStreamResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { writeTo } from '../grpc/streaming.ts';
import { unsupported } from './served-store.ts';
import type { ServedStore } from './served-store.ts';
import type { Call, Stream } from '../../../shared/wire/calls.ts';

/** Keys of the first part; the next ones have as many as fit into `PART_BYTES`. */
const FIRST_KEYS = 10;
const PART_BYTES = 1024 * 1024;

interface Written {
  readonly isSent: Promise<boolean>;
  /** Asks for the next part, if there is one. */
  readonly next?: RangeRequest;
}

export async function streamRange(
  store: ServedStore,
  asked: RangeRequest,
  stream: Stream<RangeStreamResponse>,
  call: Call,
): Promise<void> {
  checkRange(asked);
  // A target without an order sorts nothing.
  const sortTarget = asked.sortOrder === Order.NONE ? Target.KEY : asked.sortTarget;
  const request = { ...asked, sortTarget };
  if (isSorted(request)) throw unsupported('RangeStream does not support custom sort orders');
  if (hasFilters(request)) throw unsupported('RangeStream does not support revision filters');
  const { serializable } = request;
  const read = async (part: RangeRequest, isLater = false): Promise<RangeResponse> => {
    try {
      return await store.read(call, serializable || isLater, (rows, head, permits) => {
        permits.read(part.key, part.rangeEnd);
        return range(rows, head, part, store.answerable(rows));
      });
    } catch (error) {
      // Far larger values may follow small ones.
      const isTooLarge = error instanceof Refusal && error.text === 'request is too large';
      if (!isTooLarge || part.limit === 1n) throw error;
      return read({ ...part, limit: (part.limit + 9n) / 10n }, isLater);
    }
  };
  let left = request.limit > 0n ? Number(request.limit) : Infinity;
  let sent = 0n;
  let revision: bigint | undefined;
  /** Not async: the keys take many times the memory of their encoded bytes, and only those are counted while the caller reads. */
  const write = (part: RangeResponse): Written => {
    revision ??= part.header?.revision ?? 0n;
    left -= part.kvs.length;
    const last = part.kvs.at(-1);
    const isLast = request.countOnly || !part.more || left === 0 || last === undefined;
    const rest = { header: isLast ? store.header(revision) : undefined, count: isLast ? sent + part.count : 0n };
    const isSent = writeTo(stream, { rangeResponse: { ...rest, kvs: part.kvs, more: isLast && part.more } });
    if (isLast) return { isSent };
    sent += BigInt(part.kvs.length);
    const size = Math.min(left, Math.max(1, Math.floor((PART_BYTES * part.kvs.length) / sizeOf(part.kvs))));
    const pinned = request.revision > 0n ? request.revision : revision;
    return { isSent, next: { ...request, key: after(last.key), limit: BigInt(size), revision: pinned } };
  };
  let next: RangeRequest | undefined = { ...request, limit: BigInt(Math.min(FIRST_KEYS, left)) };
  while (next !== undefined) {
    const written: Written = await read(next, revision !== undefined).then(write);
    if (!(await written.isSent)) return;
    next = written.next;
  }
  stream.end();
}

function sizeOf(kvs: readonly KeyValue[]): number {
  return kvs.reduce((sum, { key, value }) => sum + key.length + value.length + 32, 0);
}
