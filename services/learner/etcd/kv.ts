/** etcd's KV service. */
import { checkPut, checkRange, checkTxn, requireKey } from '../../../shared/kv/checks.ts';
import { isSwept } from '../../../shared/kv/compaction.ts';
import { readHead } from '../../../shared/kv/head.ts';
import type { Head } from '../../../shared/kv/head.ts';
import { hasFilters, isSorted } from '../../../shared/kv/range.ts';
import type { AnswerRows } from '../../../shared/kv/reading.ts';
import type { Access } from '../../../shared/kv/rights.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import { isReadOnly, readOnlyTxn } from '../../../shared/kv/txn.ts';
import { service } from '../../../shared/rpc/methods.ts';
import type { ServedService } from '../../../shared/rpc/methods.ts';
import { Pieces, sendPaced } from '../../../shared/wire/calls.ts';
import type { Call, Stream } from '../../../shared/wire/calls.ts';
import { orEncoded, withSharedWriter } from '../../../shared/wire/encoded.ts';
import {
  KVService,
  PutResponse,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
  TxnResponse,
} from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { RangeRequest, TxnRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { served } from '../../../shared/wire/raw.ts';
import { Answer, streamed } from './answer.ts';
import type { Deletion } from './answer.ts';
import { afterChange, unsupported } from './errors.ts';
import type { LongAnswer } from './reads.ts';
import { consistencyOf } from './served-store.ts';
import type { ServedStore } from './served-store.ts';

/** Operations of one transaction, as in etcd. */
const OPS_MAX = 128;

const DEFINITION = {
  ...KVService,
  range: orEncoded(KVService.range),
  rangeStream: orEncoded(KVService.rangeStream),
  deleteRange: orEncoded(KVService.deleteRange),
  put: withSharedWriter(KVService.put, PutResponse),
  txn: orEncoded(withSharedWriter(KVService.txn, TxnResponse)),
};

export function kvService(store: ServedStore): ServedService {
  return service(served(DEFINITION), {
    range: (request, call) => {
      checkRange(request);
      return store.read(call, consistencyOf(request), (rows, head, access) =>
        readRange(store, request, rows, head, access),
      );
    },
    rangeStream: (request, stream) => streamRange(store, request, stream),
    put: async (request, call) => {
      checkPut(request);
      const { response, revision } = await store.change(call, { $case: 'put', value: request });
      return { header: store.header(revision), prevKv: response?.$case === 'put' ? response.value.prevKv : undefined };
    },
    deleteRange: async (request, call) => {
      requireKey(request);
      const { response: done, revision } = await store.change(call, { $case: 'deleteRange', value: request });
      const { deleted, prevKvs } = done?.$case === 'deleteRange' ? done.value : { deleted: 0n, prevKvs: [] };
      const response = { header: store.header(revision), deleted, prevKvs };
      if (!lacksValues({ request, response })) return response;
      return withPrevious(store, call, revision, [{ request, response }], (answer) => answer.ofDeletion(response));
    },
    txn: async (request, call) => {
      checkTxn(request, OPS_MAX);
      if (isReadOnly(request)) return readTxn(store, request, call);
      const { response: done, revision } = await store.change(call, { $case: 'txn', value: request });
      const { succeeded, responses } = done?.$case === 'txn' ? done.value : { succeeded: false, responses: [] };
      const response = { header: store.header(revision), succeeded, responses };
      const deletions = deletionsIn(request, response);
      if (!deletions.some(lacksValues)) return response;
      return withPrevious(store, call, revision, deletions, (answer) => answer.ofTxn(response));
    },
    compact: async (request, call) => {
      const { revision } = await store.change(call, { $case: 'compaction', value: request });
      if (request.physical) await store.node.until(isSwept, call.timeoutMs);
      return { header: store.header(revision) };
    },
  });
}

/** Not a closure: the first call of each new generator function takes longer than a get. */
function* readRange(
  store: ServedStore,
  request: RangeRequest,
  rows: AnswerRows,
  head: Head,
  access: Access,
): Steps<Buffer | LongAnswer> {
  access.read(request.key, request.rangeEnd);
  const answer = new Answer(rows, store.node.reads.counts);
  return answer.ofRange(store.encodedHeader(head.revision), yield* answer.range(head, request));
}

function readTxn(store: ServedStore, request: TxnRequest, call: Call): Promise<Buffer | Pieces> {
  const ops = [...request.success, ...request.failure].map(({ request: op }) => op);
  // As in etcd, one with an inner transaction is linearizable.
  const serializable = ops.length > 0 && ops.every((op) => op?.$case === 'requestRange' && op.value.serializable);
  return store.read(call, consistencyOf({ serializable }), function* (rows, head, access) {
    yield* access.txn(request);
    // Inner transactions may name no key, and still make a long answer.
    if (ops.some((op) => op?.$case === 'requestTxn')) access.identify();
    const answer = new Answer(rows, store.node.reads.counts);
    const response = yield* readOnlyTxn(rows, head, request, (range) => answer.range(head, range));
    return answer.ofTxn({ ...response, header: store.header(BigInt(head.revision)) });
  });
}

/** The answer of a Range in parts, all of one revision. The last one has the header and the count. */
async function streamRange(store: ServedStore, asked: RangeRequest, stream: Stream<Buffer>): Promise<void> {
  checkRange(asked);
  // A target without an order sorts nothing.
  const request = { ...asked, sortTarget: asked.sortOrder === Order.NONE ? Target.KEY : asked.sortTarget };
  if (isSorted(request)) throw unsupported('RangeStream does not support custom sort orders');
  if (hasFilters(request)) throw unsupported('RangeStream does not support revision filters');
  await store.catchUp(stream, consistencyOf(request));
  const snapshot = await store.node.reads.snapshot(stream);
  try {
    const { rows } = snapshot;
    const head = readHead(rows);
    store.accessOf(rows, stream).read(request.key, request.rangeEnd);
    const answers = streamed(rows, head, request, store.header(BigInt(head.revision)));
    let step = await snapshot.next(answers);
    for (; step.done !== true; step = await snapshot.next(answers)) if (!(await sendPaced(stream, step.value))) return;
    stream.send(step.value);
    stream.end();
  } catch (error) {
    throw snapshot.fail(error);
  } finally {
    snapshot.close();
  }
}

function lacksValues({ request, response }: Deletion): boolean {
  return request.prevKv && response.prevKvs.length < response.deleted;
}

/**
 * Reads the values that large deletions left out. The caller's token may have ended since, and that must not look like
 * a refusal.
 */
function withPrevious(
  store: ServedStore,
  call: Call,
  revision: bigint,
  deletions: readonly Deletion[],
  finish: (answer: Answer) => Buffer | LongAnswer,
): Promise<Buffer | Pieces> {
  const sendable = store.node.reads.run(call, function* (rows) {
    const answer = new Answer(rows);
    yield* answer.addPrevious(Number(revision), deletions);
    return finish(answer);
  });
  return sendable.then(
    (answer) => (answer instanceof Pieces ? new Pieces(answer.length, piecesAfterChange(answer)) : answer),
    (error: unknown) => {
      throw afterChange(error);
    },
  );
}

async function* piecesAfterChange({ pieces }: Pieces): AsyncGenerator<Uint8Array, void> {
  try {
    yield* pieces;
  } catch (error) {
    throw afterChange(error);
  }
}

/** Those that found keys, in the order in which they were done. */
function deletionsIn({ success, failure }: TxnRequest, { succeeded, responses }: TxnResponse): Deletion[] {
  return (succeeded ? success : failure).flatMap(({ request }, at): Deletion[] => {
    const response = responses[at]?.response;
    if (request?.$case === 'requestTxn' && response?.$case === 'responseTxn')
      return deletionsIn(request.value, response.value);
    if (request?.$case !== 'requestDeleteRange' || response?.$case !== 'responseDeleteRange') return [];
    return response.value.deleted > 0n ? [{ request: request.value, response: response.value }] : [];
  });
}
