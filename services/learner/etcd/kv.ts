/** etcd's KV service. */
import { service } from '../../../shared/platform/grpc/methods.ts';
import type { ServedService } from '../../../shared/platform/grpc/methods.ts';
import { DELETED_MAX } from '../../../shared/store/answers.ts';
import { checkPut, checkRange, checkTxn, countOps, requireKey } from '../../../shared/store/checks.ts';
import { isSwept } from '../../../shared/store/compaction.ts';
import { Refusal } from '../../../shared/store/errors.ts';
import { isPlainGet, range } from '../../../shared/store/range.ts';
import { boundsOf, find, keyAfterRows } from '../../../shared/store/reading.ts';
import { isReadOnly, txn } from '../../../shared/store/txn.ts';
import { withSharedWriter } from '../../../shared/wire/encoded.ts';
import { KVService, PutResponse, RangeResponse, TxnResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  RangeRequest,
  TxnRequest,
} from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { served } from '../../../shared/wire/raw.ts';
import type { CallContext } from '../../../shared/platform/grpc/context.ts';
import { afterChange } from './served-store.ts';
import type { ServedStore } from './served-store.ts';
import { streamRange } from './range-stream.ts';

/** Operations of one transaction, as in etcd. */
const OPS_MAX = 128;
/** Inner transactions can read one large value a thousand times, and an answer is encoded in one turn. */
const NESTED_ANSWER_BYTES_MAX = 64 * 1024 * 1024;

const DEFINITION = {
  ...KVService,
  range: withSharedWriter(KVService.range, RangeResponse),
  put: withSharedWriter(KVService.put, PutResponse),
  txn: withSharedWriter(KVService.txn, TxnResponse),
};

export function kvService(store: ServedStore): ServedService {
  return service(served(DEFINITION), {
    range: (request, call) => {
      checkRange(request);
      return isPlainGet(request) ? get(store, request, call) : getRange(store, request, call);
    },
    rangeStream: (request, stream, call) => streamRange(store, request, stream, call),
    put: async (request, call) => {
      checkPut(request);
      const { response, revision } = await store.change(call, { $case: 'put', value: request });
      return { header: store.header(revision), prevKv: response?.$case === 'put' ? response.value.prevKv : undefined };
    },
    deleteRange: async (request, call) => {
      requireKey(request);
      try {
        return await deleteRange(store, request, call);
      } catch (error) {
        const isTooLarge = error instanceof Refusal && error.reason === 'request is too large';
        if (!isTooLarge || request.prevKv) throw error;
        return await deleteInParts(store, request, call);
      }
    },
    txn: async (request, call) => {
      checkTxn(request, OPS_MAX);
      if (isReadOnly(request)) return readTxn(store, request, call);
      const { response, revision } = await store.change(call, { $case: 'txn', value: request });
      const { succeeded, responses } = response?.$case === 'txn' ? response.value : { succeeded: false, responses: [] };
      return { header: store.header(revision), succeeded, responses };
    },
    compact: async (request, call) => {
      const { revision } = await store.change(call, { $case: 'compaction', value: request });
      if (request.physical) await store.node.until(isSwept, call.timeoutMs);
      return { header: store.header(revision) };
    },
  });
}

/** The same answer as that of `getRange`, for a fraction of the work. */
function get(
  store: ServedStore,
  { key, rangeEnd, serializable }: RangeRequest,
  call: CallContext,
): Promise<RangeResponse> {
  return store.look(call, serializable, (rows, head, permits) => {
    permits.read(key, rangeEnd);
    const found = find(store.answerable(rows), key);
    const kvs = found === undefined ? [] : [found];
    return { header: store.header(BigInt(head.revision)), kvs, more: false, count: BigInt(kvs.length) };
  });
}

async function getRange(store: ServedStore, request: RangeRequest, call: CallContext): Promise<RangeResponse> {
  const response = await store.read(call, request.serializable, (rows, head, permits) => {
    permits.read(request.key, request.rangeEnd);
    return range(rows, head, request, store.answerable(rows));
  });
  return { ...response, header: store.header(response.header?.revision) };
}

async function deleteRange(
  store: ServedStore,
  request: DeleteRangeRequest,
  call: CallContext,
): Promise<DeleteRangeResponse> {
  const { response, revision } = await store.change(call, { $case: 'deleteRange', value: request });
  const { deleted, prevKvs } = response?.$case === 'deleteRange' ? response.value : { deleted: 0n, prevKvs: [] };
  return { header: store.header(revision), deleted, prevKvs };
}

/** A range with too many keys for one command. Each part has a revision of its own. */
async function deleteInParts(
  store: ServedStore,
  request: DeleteRangeRequest,
  call: CallContext,
): Promise<DeleteRangeResponse> {
  let deleted = 0n;
  try {
    for (let { key } = request; ;) {
      const bounds = boundsOf(key, request.rangeEnd);
      const next = await store.look(call, true, (rows, head) => keyAfterRows(rows, head, bounds, DELETED_MAX / 2));
      const part = await deleteRange(store, { ...request, key, rangeEnd: next ?? request.rangeEnd }, call);
      deleted += part.deleted;
      if (next === undefined) return { ...part, deleted };
      key = next;
    }
  } catch (error) {
    throw deleted > 0n ? afterChange(error) : error;
  }
}

async function readTxn(store: ServedStore, request: TxnRequest, call: CallContext): Promise<TxnResponse> {
  const ops = [...request.success, ...request.failure].map(({ request: op }) => op);
  const hasInner = ops.some((op) => op?.$case === 'requestTxn');
  // As in etcd, one with an inner transaction is linearizable.
  const serializable = ops.length > 0 && ops.every((op) => op?.$case === 'requestRange' && op.value.serializable);
  const isDivisible = countOps(request) > 1;
  const response = await store.read(
    call,
    serializable,
    function* (rows, head, permits) {
      yield* permits.txn(request);
      // Inner transactions may name no key, and still make a long answer.
      if (hasInner) permits.identify();
      const limited = store.answerable(rows, hasInner ? { bytesMax: NESTED_ANSWER_BYTES_MAX } : {});
      return yield* txn(limited, head, request, undefined);
    },
    { isDivisible },
  );
  return { ...response, header: store.header(response.header?.revision) };
}
