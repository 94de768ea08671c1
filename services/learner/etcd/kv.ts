/** etcd's KV service. */
import { service } from '../../../shared/rpc/methods.ts';
import type { ServedService } from '../../../shared/rpc/methods.ts';
import { checkPut, checkRange, checkTxn, countOps, requireKey } from '../../../shared/kv/checks.ts';
import { isSwept } from '../../../shared/kv/compaction.ts';
import { isPlainGet, range } from '../../../shared/kv/range.ts';
import { find } from '../../../shared/kv/reading.ts';
import { isReadOnly, txn } from '../../../shared/kv/txn.ts';
import { orEncoded, withSharedWriter } from '../../../shared/wire/encoded.ts';
import { KVService, PutResponse, RangeResponse, TxnResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { RangeRequest, TxnRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { served } from '../../../shared/wire/raw.ts';
import { wholeDeletion, wholeTxn } from './previous.ts';
import type { ServedStore } from './served-store.ts';
import { streamRange } from './range-stream.ts';
import type { Call } from '../../../shared/wire/calls.ts';

/** Operations of one transaction, as in etcd. */
const OPS_MAX = 128;
/** Inner transactions can read one large value a thousand times, and an answer is encoded in one turn. */
const NESTED_ANSWER_BYTES_MAX = 64 * 1024 * 1024;

const DEFINITION = {
  ...KVService,
  range: withSharedWriter(KVService.range, RangeResponse),
  put: withSharedWriter(KVService.put, PutResponse),
  deleteRange: orEncoded(KVService.deleteRange),
  txn: orEncoded(withSharedWriter(KVService.txn, TxnResponse)),
};

export function kvService(store: ServedStore): ServedService {
  return service(served(DEFINITION), {
    range: (request, call) => {
      checkRange(request);
      return isPlainGet(request) ? get(store, request, call) : getRange(store, request, call);
    },
    rangeStream: (request, stream) => streamRange(store, request, stream, stream),
    put: async (request, call) => {
      checkPut(request);
      const { response, revision } = await store.change(call, { $case: 'put', value: request });
      return { header: store.header(revision), prevKv: response?.$case === 'put' ? response.value.prevKv : undefined };
    },
    deleteRange: async (request, call) => {
      requireKey(request);
      const { response, revision } = await store.change(call, { $case: 'deleteRange', value: request });
      const { deleted, prevKvs } = response?.$case === 'deleteRange' ? response.value : { deleted: 0n, prevKvs: [] };
      return wholeDeletion(store, call, request, { header: store.header(revision), deleted, prevKvs });
    },
    txn: async (request, call) => {
      checkTxn(request, OPS_MAX);
      if (isReadOnly(request)) return readTxn(store, request, call);
      const { response, revision } = await store.change(call, { $case: 'txn', value: request });
      const { succeeded, responses } = response?.$case === 'txn' ? response.value : { succeeded: false, responses: [] };
      return wholeTxn(store, call, request, { header: store.header(revision), succeeded, responses });
    },
    compact: async (request, call) => {
      const { revision } = await store.change(call, { $case: 'compaction', value: request });
      if (request.physical) await store.node.until(isSwept, call.timeoutMs);
      return { header: store.header(revision) };
    },
  });
}

/** The same answer as that of `getRange`, for a fraction of the work. */
function get(store: ServedStore, { key, rangeEnd, serializable }: RangeRequest, call: Call): Promise<RangeResponse> {
  return store.look(call, serializable, (rows, head, permits) => {
    permits.read(key, rangeEnd);
    const found = find(store.answerable(rows), head, key);
    const kvs = found === undefined ? [] : [found];
    return { header: store.header(BigInt(head.revision)), kvs, more: false, count: BigInt(kvs.length) };
  });
}

async function getRange(store: ServedStore, request: RangeRequest, call: Call): Promise<RangeResponse> {
  const response = await store.read(call, request.serializable, (rows, head, permits) => {
    permits.read(request.key, request.rangeEnd);
    return range(rows, head, request, store.answerable(rows));
  });
  return { ...response, header: store.header(response.header?.revision) };
}

async function readTxn(store: ServedStore, request: TxnRequest, call: Call): Promise<TxnResponse> {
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
