/**
 * Encodes answers with lists of keys and values. Each list is measured first, by the rows of its keys. A short answer
 * is then written at once, a long one piece by piece while the client takes it: a message is the sum of its fields.
 */
import { putPart } from '../../../shared/base/bytes.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import type { Counts } from '../../../shared/kv/counts.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { Listed } from '../../../shared/kv/listed.ts';
import type { Form } from '../../../shared/kv/listed.ts';
import { eventsOfMark } from '../../../shared/kv/marked-events.ts';
import { marksOf } from '../../../shared/kv/marks.ts';
import { isPlainGet, isSorted, revisionHeader, select } from '../../../shared/kv/range.ts';
import { eventAt, Pace, stateOf } from '../../../shared/kv/reading.ts';
import type { AnswerRows, Found, Readable } from '../../../shared/kv/reading.ts';
import type { Mark } from '../../../shared/kv/rows.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import { ByteWriter } from '../../../shared/machine/bytes.ts';
import { encoded } from '../../../shared/wire/encoded.ts';
import type { KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import {
  DeleteRangeResponse,
  RangeResponse,
  ResponseOp,
  TxnResponse,
} from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { DeleteRangeRequest, RangeRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { LongAnswer } from './reads.ts';

/** Of a short answer, and of one piece of a longer one. */
export const PIECE_BYTES = 256 * 1024;
/** So many keys take a few milliseconds to read. */
const PIECE_KEYS = 2_000;
/** gRPC's clients take no longer message. */
const MESSAGE_BYTES_MAX = 2 ** 31 - 1;
/** The memory for what an answer keeps from measuring. The keys of a longer list are looked for again. */
const KEPT_BYTES = 4 * 1024 * 1024;
/** The tags of fields of `TxnResponse`, `ResponseOp`, `RangeStreamResponse`, and the answers with lists. */
const TAG = {
  responses: 0x1a,
  range: 0x0a,
  deleteRange: 0x1a,
  txn: 0x22,
  kvs: 0x12,
  more: 0x18,
  count: 0x20,
  prevKvs: 0x1a,
};

/** Calls `take` for each key of a list, in order. */
type Walk<Summary = unknown> = (take: (found: Found) => void) => Steps<Summary>;

interface List {
  /** Encoded. */
  readonly length: number;
  /** Undefined where it is time for a pause. */
  readonly pieces: Iterable<Listed | undefined>;
}

/** Of an encoded message. */
type Part = Uint8Array | List;

const NO_LIST: List = { length: 0, pieces: [] };

export interface Deletion {
  readonly request: DeleteRangeRequest;
  readonly response: DeleteRangeResponse;
}

export class Answer {
  readonly #rows: AnswerRows;
  readonly #counts: Counts | undefined;
  /** By the empty arrays that stand for them in the messages. */
  readonly #lists = new Map<readonly KeyValue[], List>();
  #keptBytes = 0;
  #keys = 0;

  constructor(rows: AnswerRows, counts?: Counts) {
    this.#rows = rows;
    this.#counts = counts;
  }

  *range(now: Readable, request: RangeRequest): Steps<RangeResponse> {
    const rows = this.#rows;
    const walk: Walk<Omit<RangeResponse, 'kvs'>> = (take) =>
      isPlainGet(request) ? selectOne(rows, now, request.key, take) : select(rows, now, request, take, this.#counts);
    const kvs: KeyValue[] = [];
    const { header, more, count } = yield* this.#list(kvs, walk, formOf(request), isSorted(request));
    return { header, kvs, more, count };
  }

  /**
   * Adds the values that large deletions leave out of their results, because every learner would have to hold them.
   * `deletions`: all that found keys at this revision, in order. Each has left one mark.
   */
  *addPrevious(revision: number, deletions: readonly Deletion[]): Steps<void> {
    const marks = [...marksOf(this.#rows, revision, revision)];
    if (marks.length !== deletions.length) throw compacted();
    for (const [at, { request, response }] of deletions.entries()) {
      if (!request.prevKv) continue;
      const walk: Walk = (take) => selectDeleted(this.#rows, marks[at] as Mark, take);
      yield* this.#list(response.prevKvs, walk, { tag: TAG.prevKvs, keysOnly: false }, false);
    }
  }

  /** `header`: from `headerField`. The response is one of `range`. */
  ofRange(header: Uint8Array, { kvs, more, count }: RangeResponse): Buffer | LongAnswer {
    const rest = new ByteWriter(16);
    if (more) rest.varint(TAG.more).varint(1);
    if (count > 0n) rest.varint(TAG.count).varint(Number(count));
    return this.#finish([header, this.#lists.get(kvs) ?? NO_LIST, rest.done()]);
  }

  ofDeletion(response: DeleteRangeResponse): Buffer | LongAnswer {
    return this.#finish(this.#deletionParts(response));
  }

  ofTxn(response: TxnResponse): Buffer | LongAnswer {
    return this.#finish(this.#txnParts(response));
  }

  /** Measures the list for which `kvs` stands. `isInMemory`: the walk holds all its keys anyway. */
  *#list<Summary>(kvs: readonly KeyValue[], walk: Walk<Summary>, form: Form, isInMemory: boolean): Steps<Summary> {
    let last = new Listed(form);
    const kept = [last];
    let length = 0;
    let hasAll = true;
    const summary = yield* walk((found) => {
      if (isFull(last)) {
        this.#keptBytes += last.memoryBytes;
        hasAll = isInMemory || this.#keptBytes <= KEPT_BYTES;
        last = new Listed(form);
        if (hasAll) kept.push(last);
      }
      length += last.add(found);
      this.#keys++;
    });
    this.#keptBytes += last.memoryBytes;
    hasAll = isInMemory || this.#keptBytes <= KEPT_BYTES;
    this.#lists.set(kvs, { length, pieces: hasAll ? kept : piecesOfList(walk, form) });
    return summary;
  }

  /** One that comes from the log has its keys in itself. */
  #rangeParts(response: RangeResponse): Part[] {
    return [encoded(RangeResponse, response), this.#lists.get(response.kvs) ?? NO_LIST];
  }

  #deletionParts(response: DeleteRangeResponse): Part[] {
    return [encoded(DeleteRangeResponse, response), this.#lists.get(response.prevKvs) ?? NO_LIST];
  }

  #txnParts(txn: TxnResponse): Part[] {
    const responses = txn.responses.flatMap((op) => asField(TAG.responses, this.#opParts(op)));
    return [encoded(TxnResponse, { ...txn, responses: [] }), ...responses];
  }

  #opParts({ response }: ResponseOp): Part[] {
    switch (response?.$case) {
      case 'responseRange':
        return asField(TAG.range, this.#rangeParts(response.value));
      case 'responseDeleteRange':
        return asField(TAG.deleteRange, this.#deletionParts(response.value));
      case 'responseTxn':
        return asField(TAG.txn, this.#txnParts(response.value));
      default:
        return [encoded(ResponseOp, { response })];
    }
  }

  #finish(parts: readonly Part[]): Buffer | LongAnswer {
    const length = lengthOf(parts);
    if (length > MESSAGE_BYTES_MAX) throw new Refusal('request is too large');
    if (length > PIECE_BYTES || this.#keys > PIECE_KEYS) return new LongAnswer(length, piecesOf(this.#rows, parts));
    const whole = Buffer.allocUnsafe(length);
    let at = 0;
    for (const part of parts)
      if (!('pieces' in part)) at = putPart(whole, at, part, 0, part.length);
      else for (const listed of part.pieces) at = listed?.write(this.#rows, whole, at) ?? at;
    return whole;
  }
}

/** The answer of a range as `RangeStreamResponse`s, and undefined where it is time for a pause. Returns the last one. */
export function* streamed(
  rows: AnswerRows,
  now: Readable,
  request: RangeRequest,
  header: RangeResponse['header'],
): Generator<Buffer | undefined, Buffer> {
  const pieces = piecesOfList((take) => select(rows, now, request, take), formOf(request));
  // One piece is held back: only the next step tells whether it is the last.
  let held: Uint8Array[] = [];
  let step = pieces.next();
  for (; step.done !== true; step = pieces.next()) {
    yield step.value === undefined || held.length === 0 ? undefined : Buffer.concat(asField(TAG.range, held));
    if (step.value !== undefined) held = [step.value.encode(rows)];
  }
  return Buffer.concat(asField(TAG.range, [encoded(RangeResponse, { ...step.value, header, kvs: [] }), ...held]));
}

/** The first field of every answer of a store. */
export function headerField(header: RangeResponse['header']): Uint8Array {
  return encoded(RangeResponse, { header, kvs: [], more: false, count: 0n });
}

function formOf({ keysOnly }: RangeRequest): Form {
  return { tag: TAG.kvs, keysOnly };
}

/** The keys of a walk in pieces, and undefined where it is time for a pause. */
function* piecesOfList<Summary>(walk: Walk<Summary>, form: Form): Generator<Listed | undefined, Summary> {
  const full: Listed[] = [];
  let last = new Listed(form);
  const steps = walk((found) => {
    if (isFull(last)) {
      full.push(last);
      last = new Listed(form);
    }
    last.add(found);
  });
  for (;;) {
    const step = steps.next();
    yield* full.splice(0);
    if (step.done !== true) yield;
    else {
      if (last.count > 0) yield last;
      return step.value;
    }
  }
}

function isFull({ length, count }: Listed): boolean {
  return length >= PIECE_BYTES || count >= PIECE_KEYS;
}

/** As `select`, for a fraction of the work. */
// eslint-disable-next-line require-yield -- one lookup needs no pause
function* selectOne(
  rows: AnswerRows,
  now: Readable,
  key: Uint8Array,
  take: (found: Found) => void,
): Steps<Omit<RangeResponse, 'kvs'>> {
  const state = stateOf(rows, now, key);
  if (state !== undefined) take({ key, state });
  return { header: revisionHeader(now.revision), more: false, count: state === undefined ? 0n : 1n };
}

/** The keys that a mark has deleted, as they were before. */
function* selectDeleted(rows: AnswerRows, mark: Mark, take: (found: Found) => void): Steps<void> {
  const pace = new Pace();
  for (const event of eventsOfMark(rows, mark, mark)) {
    if (event !== undefined) {
      const previous = eventAt(rows, event.before);
      if (previous === undefined) throw compacted();
      take({ key: event.key, state: previous });
      if (!pace.isPauseAfter(previous)) continue;
    }
    yield;
  }
}

function lengthOf(parts: readonly Part[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}

function asField<P extends Part>(tag: number, message: P[]): (P | Uint8Array)[] {
  return [new ByteWriter().varint(tag).varint(lengthOf(message)).done(), ...message];
}

function* piecesOf(rows: AnswerRows, parts: readonly Part[]): Generator<Uint8Array | undefined, void> {
  for (const part of parts)
    if (!('pieces' in part)) yield part;
    else for (const listed of part.pieces) yield listed?.encode(rows);
}

function compacted(): SynodError {
  return new SynodError('ABORTED', 'the keys are deleted, but their values were compacted before they could be read');
}
