/** etcd's KV service. Changes go through the store's log. Reads, and the answers to changes, come from the store at this learner. */
import { Answer, streamRange } from '#shared/kv/answer.ts';
import type { Fields } from '#shared/kv/answer.ts';
import type { Result } from '#shared/kv/apply.ts';
import { checkPut, checkRange, checkTxn, requireKey } from '#shared/kv/checks.ts';
import type { KeyChange } from '#shared/kv/command.ts';
import { isSwept } from '#shared/kv/compaction.ts';
import { requireRevision } from '#shared/kv/limits.ts';
import { hasFilters, isSorted } from '#shared/kv/range.ts';
import type { Hold } from '#shared/kv/range.ts';
import { Reader } from '#shared/kv/reader.ts';
import type { StoreState } from '#shared/kv/state.ts';
import type { Steps } from '#shared/kv/steps.ts';
import { chooseBranch, flatten, isReadOnly } from '#shared/kv/txn.ts';
import type { Branch } from '#shared/kv/txn.ts';
import type { LongAnswer } from '#shared/kv/answer.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { Pieces, sendPaced } from '#shared/wire/calls.ts';
import type { Call, Stream } from '#shared/wire/calls.ts';
import { orEncoded } from '#shared/wire/encoded.ts';
import {
  KVService,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RangeRequest, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { keepingBytes, served } from '#shared/wire/raw.ts';
import { afterChange, unsupported } from './errors.ts';
import { consistencyOf } from './served-store.ts';
import type { ServedStore } from './served-store.ts';

/** Maximum number of operations in one list of a transaction, as in etcd. */
const OPS_MAX = 128;
/**
 * A response to a change that exceeds this many bytes is streamed from the store instead of built at once, because all
 * responses to one command are built together.
 */
const CHANGE_ANSWER_BYTES = 32 * 1024;

const DEFINITION = {
  ...KVService,
  range: orEncoded(KVService.range),
  rangeStream: orEncoded(KVService.rangeStream),
  put: orEncoded(keepingBytes(KVService.put)),
  deleteRange: orEncoded(keepingBytes(KVService.deleteRange)),
  txn: orEncoded(keepingBytes(KVService.txn)),
};

export function kvService(store: ServedStore): ServedService {
  return service(served(DEFINITION), {
    range: (request, call) => {
      checkRange(request);
      return store.read(call, consistencyOf(request), (state, access, hold) => {
        access.read(request.key, request.rangeEnd);
        return readRange(store, state, request, hold);
      });
    },
    rangeStream: (request, stream) => sendRange(store, request, stream),
    put: (value, call) => {
      checkPut(value);
      return changeKeys(store, call, { $case: 'put', value, bytes: value.bytes });
    },
    deleteRange: (value, call) => {
      requireKey(value);
      return changeKeys(store, call, { $case: 'deleteRange', value, bytes: value.bytes });
    },
    txn: (value, call) => {
      checkTxn(value, OPS_MAX);
      return isReadOnly(value)
        ? readTxn(store, value, call)
        : changeKeys(store, call, { $case: 'txn', value, bytes: value.bytes });
    },
    compact: async (request, call) => {
      const { revision } = await store.change(call, { $case: 'compaction', value: request });
      if (request.physical) await store.node.until(({ head }) => isSwept(head), call.timeoutMs);
      return { header: store.header(revision) };
    },
  });
}

/** Proposes a put, delete or transaction, and resolves with the encoded response. */
export function changeKeys(store: ServedStore, call: Call, change: KeyChange): Promise<Buffer | Pieces> {
  return store.change(call, change, (result, reader) => {
    if (change.$case === 'put' && !change.value.prevKv) return store.encodedHeader(result.revision);
    const answered = store.node.reads.runNow(
      call,
      (_state, hold) => answerChange(store, change, result, reader, hold),
      reader.store,
    );
    // The change has taken effect, so from here on no error may look like a refusal.
    return answered.then(
      (answer) => (answer instanceof Pieces ? new Pieces(answer.length, piecesAfterChange(answer)) : answer),
      (error: unknown) => {
        throw afterChange(error);
      },
    );
  });
}

function* answerChange(
  store: ServedStore,
  change: KeyChange,
  result: Result,
  ofCommand: Reader,
  hold: Hold,
): Steps<Buffer | LongAnswer> {
  const { revision, changes = 0, branch } = result;
  const before = ofCommand.movedTo({ revision: changes > 0 ? revision : revision + 1, sub: 0 });
  const answer = new Answer(hold);
  let fields: Fields;
  if (change.$case === 'put') fields = yield* answer.put(before, change.value);
  else if (change.$case === 'deleteRange') fields = yield* answer.deleteRange(before, change.value, changes);
  else fields = yield* answer.txn(before, branch as Branch);
  return answer.finish(store.encodedHeader(revision), fields, CHANGE_ANSWER_BYTES);
}

async function* piecesAfterChange({ pieces }: Pieces): AsyncGenerator<Uint8Array, void> {
  try {
    yield* pieces;
  } catch (error) {
    throw afterChange(error);
  }
}

function* readRange(
  store: ServedStore,
  state: StoreState,
  request: RangeRequest,
  hold: Hold,
): Steps<Buffer | LongAnswer> {
  const header = store.encodedHeader(state.head.revision);
  const answer = new Answer(hold);
  return answer.finish(header, yield* answer.range(Reader.at(state, request.revision), request));
}

function readTxn(store: ServedStore, request: TxnRequest, call: Call): Promise<Buffer | Pieces> {
  const ops = [...request.success, ...request.failure].map(({ request: op }) => op);
  // As in etcd, a transaction is serializable only if all its operations are serializable ranges. One with a nested
  // transaction is linearizable.
  const serializable = ops.length > 0 && ops.every((op) => op?.$case === 'requestRange' && op.value.serializable);
  return store.read(call, consistencyOf({ serializable }), (state, access, hold) => {
    access.txn(request);
    // Require an authenticated user: nested transactions can produce a long response without naming any key that needs
    // a permission.
    if (ops.some((op) => op?.$case === 'requestTxn')) access.identify();
    return answerReadOnly(store, state, request, hold);
  });
}

function* answerReadOnly(
  store: ServedStore,
  state: StoreState,
  request: TxnRequest,
  hold: Hold,
): Steps<Buffer | LongAnswer> {
  const [head, reader] = [{ ...state.head }, Reader.at(state)];
  const branch = yield* chooseBranch(reader, request);
  for (const { request: op } of flatten(branch)) if (op?.$case === 'requestRange') requireRevision(head, op.value);
  const answer = new Answer(hold);
  return answer.finish(store.encodedHeader(head.revision), yield* answer.txn(reader, branch));
}

/**
 * Serves RangeStream: sends a range in several messages, all from one revision. The last message has the header and the
 * count.
 */
async function sendRange(store: ServedStore, asked: RangeRequest, stream: Stream<Buffer>): Promise<void> {
  checkRange(asked);
  // Ignore a sort target that comes without a sort order.
  const request = { ...asked, sortTarget: asked.sortOrder === Order.NONE ? Target.KEY : asked.sortTarget };
  if (isSorted(request)) throw unsupported('RangeStream does not support custom sort orders');
  if (hasFilters(request)) throw unsupported('RangeStream does not support revision filters');
  await store.catchUp(stream, consistencyOf(request));
  const { state, reads } = store.node;
  store.accessOf(stream).read(request.key, request.rangeEnd);
  const responses = streamRange(Reader.at(state, request.revision), request, store.encodedHeader(state.head.revision));
  for await (const response of reads.open(stream).all(responses)) if (!(await sendPaced(stream, response))) return;
  stream.end();
}
