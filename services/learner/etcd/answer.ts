/**
 * Answers with lists of keys and values. Each list is measured first, by the rows of its keys. Short lists are read
 * into their messages. Long ones are left out, and are read and encoded piece by piece while the client takes them: a
 * message is the sum of its fields.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { eventsOfMark } from '../../../shared/kv/marked-events.ts';
import { placesOf } from '../../../shared/kv/long-keys.ts';
import { marksOf } from '../../../shared/kv/marks.ts';
import { isPlainGet, isSorted, revisionHeader, select, withoutValue } from '../../../shared/kv/range.ts';
import { eventAt, Pace, stateOf, withValue } from '../../../shared/kv/reading.ts';
import type { AnswerRows, Found, Readable } from '../../../shared/kv/reading.ts';
import type { Mark } from '../../../shared/kv/rows.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import { ByteWriter, varintSize } from '../../../shared/machine/bytes.ts';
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

/** Of all lists that are read into one answer, and of one piece of a longer answer. */
export const PIECE_BYTES = 256 * 1024;
/** gRPC's clients take no longer message. */
const MESSAGE_BYTES_MAX = 2 ** 31 - 1;
/** So many keys of an answer are kept from measuring. Further ones are looked for again. */
const KEPT_KEYS = 10_000;
/** The tags of the fields that hold other answers, in `TxnResponse` and `ResponseOp`. */
const TAG = { responses: 0x1a, range: 0x0a, deleteRange: 0x1a, txn: 0x22 };

/** Calls `take` for each key of a list, in order. */
type Walk<Summary = unknown> = (take: (found: Found) => void) => Steps<Summary>;

interface LongList {
  /** Encoded. */
  readonly length: number;
  readonly batches: Iterable<KeyValue[] | undefined>;
}

/** Of an encoded message: bytes, or a list with the way to encode some of it. */
type Part = Uint8Array | (LongList & { readonly encode: (kvs: KeyValue[]) => Uint8Array });

export interface Deletion {
  readonly request: DeleteRangeRequest;
  readonly response: DeleteRangeResponse;
}

export class Answer {
  readonly #rows: AnswerRows;
  /** By the empty arrays that stand for them in the messages. */
  readonly #long = new Map<readonly KeyValue[], LongList>();
  #bytesLeft = PIECE_BYTES;
  #keysLeft = KEPT_KEYS;

  constructor(rows: AnswerRows) {
    this.#rows = rows;
  }

  *range(now: Readable, request: RangeRequest): Steps<RangeResponse> {
    const rows = this.#rows;
    const walk: Walk<Omit<RangeResponse, 'kvs'>> = (take) =>
      isPlainGet(request) ? selectOne(rows, now, request.key, take) : select(rows, now, request, take);
    const { summary, kvs } = yield* this.#list(walk, request.keysOnly, isSorted(request));
    return { header: summary.header, kvs, more: summary.more, count: summary.count };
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
      const { kvs } = yield* this.#list((take) => selectDeleted(this.#rows, marks[at] as Mark, take), false, false);
      Object.assign(response, { prevKvs: kvs });
    }
  }

  ofRange(response: RangeResponse): RangeResponse | LongAnswer {
    return this.#long.size === 0 ? response : longAnswer(this.#rangeParts(response));
  }

  ofDeletion(response: DeleteRangeResponse): DeleteRangeResponse | LongAnswer {
    return this.#long.size === 0 ? response : longAnswer(this.#deletionParts(response));
  }

  ofTxn(response: TxnResponse): TxnResponse | LongAnswer {
    return this.#long.size === 0 ? response : longAnswer(this.#txnParts(response));
  }

  /** `isInMemory`: the walk holds all its keys anyway. */
  *#list<Summary>(
    walk: Walk<Summary>,
    keysOnly: boolean,
    isInMemory: boolean,
  ): Steps<{ readonly summary: Summary; readonly kvs: KeyValue[] }> {
    const rows = this.#rows;
    const kept: Found[] = [];
    let [count, length] = [0, 0];
    const summary = yield* walk((found) => {
      count++;
      length += encodedLength(found);
      if (isInMemory || (this.#keysLeft -= placesOf(found.key)) >= 0) kept.push(found);
    });
    const hasAll = kept.length === count;
    if (hasAll && length <= this.#bytesLeft) {
      this.#bytesLeft -= length;
      return { summary, kvs: kept.map((found) => (keysOnly ? withoutValue(found) : withValue(rows, found))) };
    }
    const kvs: KeyValue[] = [];
    this.#long.set(kvs, { length, batches: batchesOf(rows, hasAll ? walkOf(kept) : walk, keysOnly) });
    return { summary, kvs };
  }

  #rangeParts(response: RangeResponse): Part[] {
    const encode = (kvs: KeyValue[]): Uint8Array =>
      encoded(RangeResponse, { header: undefined, kvs, more: false, count: 0n });
    const list = this.#long.get(response.kvs);
    return [encoded(RangeResponse, response), ...(list === undefined ? [] : [{ ...list, encode }])];
  }

  #deletionParts(response: DeleteRangeResponse): Part[] {
    const encode = (prevKvs: KeyValue[]): Uint8Array =>
      encoded(DeleteRangeResponse, { header: undefined, deleted: 0n, prevKvs });
    const list = this.#long.get(response.prevKvs);
    return [encoded(DeleteRangeResponse, response), ...(list === undefined ? [] : [{ ...list, encode }])];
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
}

/** The keys of a walk with their values, about `PIECE_BYTES` at a time, and undefined where it is time for a pause. */
export function* batchesOf<Summary>(
  rows: AnswerRows,
  walk: Walk<Summary>,
  keysOnly: boolean,
): Generator<KeyValue[] | undefined, Summary> {
  const found: Found[] = [];
  const steps = walk((each) => found.push(each));
  let batch: KeyValue[] = [];
  let bytes = 0;
  for (;;) {
    const step = steps.next();
    for (const each of found.splice(0)) {
      if (bytes >= PIECE_BYTES) {
        yield batch;
        [batch, bytes] = [[], 0];
      }
      batch.push(keysOnly ? withoutValue(each) : withValue(rows, each));
      bytes += encodedLength(each);
    }
    if (step.done !== true) yield;
    else {
      if (batch.length > 0) yield batch;
      return step.value;
    }
  }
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
      // Without its value, which would stay in memory.
      const { revision, sub, create, version, lease, size } = previous;
      take({ key: event.key, state: { revision, sub, create, version, lease, size } });
      if (!pace.isPauseAfter(previous)) continue;
    }
    yield;
  }
}

function walkOf(keys: readonly Found[]): Walk {
  return function* (take) {
    for (const found of keys) take(found);
    yield;
  };
}

/**
 * Of a `KeyValue` as an item of a list. Fields that are empty or 0 are left out, and each of the others has a tag of
 * one byte.
 */
function encodedLength({ key, state: { create, revision, version, size, lease } }: Found): number {
  const ofLease = lease === 0n ? 0 : 1 + Math.ceil(BigInt.asUintN(64, lease).toString(2).length / 7);
  const numbers = ofNumber(create) + ofNumber(revision) + ofNumber(version) + ofLease;
  const length = ofNumber(key.length) + key.length + ofNumber(size) + size + numbers;
  return ofNumber(length) + length;
}

function ofNumber(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

function lengthOf(parts: readonly Part[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}

function asField(tag: number, message: Part[]): Part[] {
  return [new ByteWriter().varint(tag).varint(lengthOf(message)).done(), ...message];
}

function longAnswer(parts: readonly Part[]): LongAnswer {
  const length = lengthOf(parts);
  if (length > MESSAGE_BYTES_MAX) throw new Refusal('request is too large');
  return new LongAnswer(length, piecesOf(parts));
}

function* piecesOf(parts: readonly Part[]): Generator<Uint8Array | undefined, void> {
  for (const part of parts)
    if (!('encode' in part)) yield part;
    else for (const kvs of part.batches) yield kvs && part.encode(kvs);
}

function compacted(): SynodError {
  return new SynodError('ABORTED', 'the keys are deleted, but their values were compacted before they could be read');
}
