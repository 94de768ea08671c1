/**
 * The answer to a large deletion with `prev_kv`. Its command leaves the deleted values out, because every learner would have to hold them. The
 * learner that was asked reads them afterwards, and keeps only their encoded bytes.
 */
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { SynodError } from '../../../shared/base/errors.ts';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import { eventsOfMark } from '../../../shared/kv/marked-events.ts';
import { marksOf } from '../../../shared/kv/marks.ts';
import { eventAt, keyValue, PAUSE_BYTES } from '../../../shared/kv/reading.ts';
import type { Mark } from '../../../shared/kv/rows.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import type { KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import { DeleteRangeResponse, ResponseOp, TxnResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { DeleteRangeRequest, RequestOp, TxnRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { ServedStore } from './served-store.ts';
import type { Call } from '../../../shared/wire/calls.ts';

/** The numbers of the fields that hold other answers, in `TxnResponse` and `ResponseOp`. */
const FIELD = { responses: 3, deleteRange: 3, txn: 4 };

/** Parts of an encoded message. A message is the sum of its fields, so its lists can be encoded piece by piece. */
type Pieces = Uint8Array[];

interface Deletion {
  readonly request: DeleteRangeRequest;
  readonly response: DeleteRangeResponse;
}

/** The response as it is, or encoded with the values that it lacks. */
export function wholeDeletion(
  store: ServedStore,
  call: Call,
  request: DeleteRangeRequest,
  response: DeleteRangeResponse,
): DeleteRangeResponse | Promise<Buffer> {
  if (!lacksValues({ request, response })) return response;
  return store.readAfterChange(call, function* (rows) {
    const encoded = yield* encodeDeletions(rows, Number(response.header?.revision), [{ request, response }]);
    return Buffer.concat([...encoded.values()].flat());
  });
}

/** The same for a transaction. */
export function wholeTxn(
  store: ServedStore,
  call: Call,
  request: TxnRequest,
  response: TxnResponse,
): TxnResponse | Promise<Buffer> {
  const deletions = deletionsIn(request, response);
  if (!deletions.some(lacksValues)) return response;
  return store.readAfterChange(call, function* (rows) {
    const encoded = yield* encodeDeletions(rows, Number(response.header?.revision), deletions);
    return Buffer.concat(encodeTxn(response, encoded));
  });
}

function lacksValues({ request, response }: Deletion): boolean {
  return request.prevKv && response.prevKvs.length < response.deleted;
}

/** Those that found keys, in the order in which they were done. */
function deletionsIn({ success, failure }: TxnRequest, { succeeded, responses }: TxnResponse): Deletion[] {
  return (succeeded ? success : failure).flatMap(({ request }: RequestOp, at): Deletion[] => {
    const response = responses[at]?.response;
    if (request?.$case === 'requestTxn' && response?.$case === 'responseTxn')
      return deletionsIn(request.value, response.value);
    if (request?.$case !== 'requestDeleteRange' || response?.$case !== 'responseDeleteRange') return [];
    return response.value.deleted > 0n ? [{ request: request.value, response: response.value }] : [];
  });
}

/** Each of the deletions has left one mark at the revision. */
function* encodeDeletions(
  rows: ReadableRows,
  revision: number,
  deletions: readonly Deletion[],
): Steps<Map<DeleteRangeResponse, Pieces>> {
  const marks = [...marksOf(rows, revision, revision)];
  if (marks.length !== deletions.length) throw compacted();
  const encoded = new Map<DeleteRangeResponse, Pieces>();
  for (const [at, { request, response }] of deletions.entries()) {
    const values = request.prevKv ? yield* encodeValues(rows, marks[at] as Mark) : [];
    encoded.set(response, [DeleteRangeResponse.encode(response).finish(), ...values]);
  }
  return encoded;
}

function* encodeValues(rows: ReadableRows, mark: Mark): Steps<Pieces> {
  const pieces: Pieces = [];
  const prevKvs: KeyValue[] = [];
  let bytes = 0;
  const flush = (): void => {
    pieces.push(DeleteRangeResponse.encode({ header: undefined, deleted: 0n, prevKvs: prevKvs.splice(0) }).finish());
    bytes = 0;
  };
  for (const event of eventsOfMark(rows, mark, mark)) {
    if (event !== undefined) {
      const previous = eventAt(rows, event.before);
      if (previous === undefined) throw compacted();
      prevKvs.push(keyValue(event.key, previous, previous.value));
      if ((bytes += previous.value.length) < PAUSE_BYTES) continue;
    }
    flush();
    yield;
  }
  flush();
  return pieces;
}

function encodeTxn(txn: TxnResponse, deletions: ReadonlyMap<DeleteRangeResponse, Pieces>): Pieces {
  const encodeOp = ({ response }: ResponseOp): Pieces => {
    if (response?.$case === 'responseTxn') return asField(FIELD.txn, encodeTxn(response.value, deletions));
    const pieces = response?.$case === 'responseDeleteRange' ? deletions.get(response.value) : undefined;
    return pieces === undefined ? [ResponseOp.encode({ response }).finish()] : asField(FIELD.deleteRange, pieces);
  };
  const responses = txn.responses.flatMap((op) => asField(FIELD.responses, encodeOp(op)));
  return [TxnResponse.encode({ ...txn, responses: [] }).finish(), ...responses];
}

function asField(number: number, message: Pieces): Pieces {
  const length = message.reduce((sum, piece) => sum + piece.length, 0);
  return [new BinaryWriter().tag(number, WireType.LengthDelimited).uint32(length).finish(), ...message];
}

function compacted(): SynodError {
  return new SynodError('ABORTED', 'the keys are deleted, but their values were compacted before they could be read');
}
