/**
 * Encodes the responses of the KV service, reading keys and values from the history. The encoded size of each list of
 * keys is first computed from the index. A short response is then encoded at once, and a long one piece by piece as the
 * client reads it. That works because a protobuf message is just the concatenation of its fields.
 */
import { putPart } from '#shared/base/bytes.ts';
import { ByteWriter } from '#shared/machine/bytes.ts';
import type { DeleteRangeRequest, PutRequest, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { keyRangeOf, keyToText } from './bounds.ts';
import { Refusal } from './errors.ts';
import { fieldSize, keyValueSize, putKeyValue, putTagged } from './key-values.ts';
import { isSorted, select } from './range.ts';
import type { Hold, Summary } from './range.ts';
import { eachKey, oneKey } from './reader.ts';
import type { Found, Pages, Reader } from './reader.ts';
import type { Steps } from './steps.ts';
import type { Branch, Operation } from './txn.ts';

/** The approximate size limit of a short response, and of one piece of a long response. */
export const PIECE = { bytes: 256 * 1024, keys: 2_000 };
/** The largest message that gRPC clients accept. */
const MESSAGE_BYTES_MAX = 2 ** 31 - 1;
/**
 * Maximum number of keys that a response caches while it computes its size. A longer list is read from the index a
 * second time.
 */
const REMEMBERED_KEYS_MAX = 4_000;

/** The protobuf tags of the fields in etcd's responses. */
const TAG = {
  header: 0x0a,
  revision: 0x18,
  range: { kvs: 0x12, more: 0x18, count: 0x20 },
  put: { prevKv: 0x12 },
  deleteRange: { deleted: 0x10, prevKvs: 0x1a },
  txn: { succeeded: 0x10, responses: 0x1a },
  op: { requestRange: 0x0a, requestPut: 0x12, requestDeleteRange: 0x1a, requestTxn: 0x22 },
  rangeStream: { response: 0x0a },
};

/** How to encode the keys of one list in a response. */
export interface Form {
  readonly reader: Reader;
  /** The protobuf tag of the repeated field that holds the list. */
  readonly tag: number;
  readonly keysOnly: boolean;
}

/** A list of keys whose encoded length is known. */
interface List extends Form {
  readonly length: number;
  readonly pages: Iterable<readonly Found[]>;
}

/** The fields of a message, each either already encoded or a list of keys that is encoded later. */
export type Fields = (Uint8Array | List)[];

/**
 * A response that is read from the store while it is being sent. `pieces` yields undefined when the consumer should let
 * other work run.
 */
export class LongAnswer {
  readonly length: number;
  readonly pieces: Iterator<Uint8Array | undefined, unknown>;

  constructor(length: number, pieces: Iterator<Uint8Array | undefined, unknown>) {
    this.length = length;
    this.pieces = pieces;
  }
}

/**
 * Builds one response. Each method returns the fields that follow the header, and takes a reader of the state just
 * before the operation.
 */
export class Answer {
  readonly #hold: Hold | undefined;
  #keys = 0;

  constructor(hold?: Hold) {
    this.#hold = hold;
  }

  *range(reader: Reader, request: RangeRequest): Steps<Fields> {
    const form = { reader, tag: TAG.range.kvs, keysOnly: request.keysOnly };
    const [list, summary] = yield* this.#measure(form, () => select(reader, request, this.#hold), isSorted(request));
    return [list, encodeSummary(summary)];
  }

  *put(reader: Reader, { key, prevKv }: PutRequest): Steps<Fields> {
    if (!prevKv) return [];
    const form = { reader, tag: TAG.put.prevKv, keysOnly: false };
    return (yield* this.#measure(form, () => reader.pages(oneKey(keyToText(key))), false)).slice(0, 1) as Fields;
  }

  *deleteRange(reader: Reader, request: DeleteRangeRequest, deleted: number): Steps<Fields> {
    if (deleted === 0) return [];
    if (!request.prevKv) return [numberField(TAG.deleteRange.deleted, deleted)];
    const form = { reader, tag: TAG.deleteRange.prevKvs, keysOnly: false };
    const [list] = yield* this.#measure(form, () => reader.pages(keyRangeOf(request)), false);
    return [numberField(TAG.deleteRange.deleted, deleted), list];
  }

  *txn(reader: Reader, { succeeded, operations }: Branch): Steps<Fields> {
    const fields: Fields = succeeded ? [numberField(TAG.txn.succeeded, 1)] : [];
    for (const operation of operations) {
      if (operation.request === undefined) continue;
      // As in etcd, an operation's header contains only the revision, and a nested transaction's header is empty.
      const revision = reader.place.revision - Number(operation.after === 0);
      const header = nest(TAG.header, operation.inner === undefined ? [numberField(TAG.revision, revision)] : []);
      const response = [...header, ...(yield* this.#operation(reader, operation))];
      fields.push(...nest(TAG.txn.responses, nest(TAG.op[operation.request.$case], response)));
    }
    return fields;
  }

  /**
   * Returns the complete response, with the encoded field `header` first. A response of more than `shortBytes`, or with
   * many keys, is returned as a `LongAnswer`.
   */
  finish(header: Uint8Array, fields: Fields, shortBytes = PIECE.bytes): Buffer | LongAnswer {
    const length = header.length + lengthOf(fields);
    if (length > MESSAGE_BYTES_MAX) throw new Refusal('request is too large');
    if (length > shortBytes || this.#keys > PIECE.keys) return new LongAnswer(length, piecesOf([header, ...fields]));
    const whole = Buffer.allocUnsafe(length);
    let at = putPart(whole, 0, header, 0, header.length);
    for (const field of fields)
      if (field instanceof Uint8Array) at = putPart(whole, at, field, 0, field.length);
      else for (const page of field.pages) at = putList(whole, at, field, page);
    return whole;
  }

  *#operation(first: Reader, { request, inner, before, after }: Operation): Steps<Fields> {
    if (inner !== undefined) return yield* this.txn(first, inner);
    const reader = before === 0 ? first : first.movedTo({ revision: first.place.revision, sub: before });
    if (request?.$case === 'requestPut') return yield* this.put(reader, request.value);
    if (request?.$case === 'requestDeleteRange') return yield* this.deleteRange(reader, request.value, after - before);
    const range = request?.value as RangeRequest;
    const past = range.revision > 0n && reader.movedTo({ revision: Number(range.revision) + 1, sub: 0 });
    return yield* this.range(past || reader, range);
  }

  /**
   * Computes the encoded length of a list of keys. A sorted list (`isInMemory`) is cached whatever its length, because
   * it is in memory anyway.
   */
  *#measure<Result>(form: Form, walk: () => Pages<Result>, isInMemory: boolean): Steps<[List, Result]> {
    let remembered: Found[] | undefined = [];
    let length = 0;
    const result = yield* eachKey(walk(), (found) => {
      length += fieldSize(keyValueSize(found, form.keysOnly));
      if (++this.#keys > REMEMBERED_KEYS_MAX && !isInMemory) remembered = undefined;
      remembered?.push(found);
    });
    const { reader, tag, keysOnly } = form;
    return [
      { reader, tag, keysOnly, length, pages: (remembered as Found[] | undefined) ? [remembered] : walk() },
      result,
    ];
  }
}

/**
 * Encodes the result of a range as a series of `RangeStreamResponse` messages. Yields undefined when the consumer
 * should let other work run.
 */
export function* streamRange(
  reader: Reader,
  request: RangeRequest,
  header: Uint8Array,
): Generator<Buffer | undefined, void> {
  const pieces = encodeList({ reader, tag: TAG.range.kvs, keysOnly: request.keysOnly }, select(reader, request));
  const response = (fields: Uint8Array[]): Buffer => Buffer.concat(nest(TAG.rangeStream.response, fields));
  // Hold back one piece, because the last message must also carry the header and the count.
  let held: Uint8Array[] = [];
  let step = pieces.next();
  for (; step.done !== true; step = pieces.next()) {
    yield step.value === undefined || held.length === 0 ? undefined : response(held);
    if (step.value !== undefined) held = [step.value];
  }
  yield response([header, ...held, encodeSummary(step.value)]);
}

/**
 * Regroups pages of keys into pieces of at most about `PIECE`. Yields undefined after each page, so that the consumer
 * can pause.
 */
export function* inPieces<Result>(
  pages: Iterator<readonly Found[], Result>,
  keysOnly: boolean,
): Generator<readonly Found[] | undefined, Result> {
  let piece: Found[] = [];
  let bytes = 0;
  let step = pages.next();
  for (; step.done !== true; step = pages.next()) {
    for (const found of step.value) {
      bytes += found.key.length + (keysOnly ? 0 : found.state.size);
      if (piece.push(found) < PIECE.keys && bytes < PIECE.bytes) continue;
      yield piece;
      [piece, bytes] = [[], 0];
    }
    yield;
  }
  if (piece.length > 0) yield piece;
  return step.value;
}

function* encodeList<Result>(
  form: Form,
  pages: Iterator<readonly Found[], Result>,
): Generator<Uint8Array | undefined, Result> {
  const pieces = inPieces(pages, form.keysOnly);
  let step = pieces.next();
  for (; step.done !== true; step = pieces.next()) {
    const length = step.value?.reduce((sum, found) => sum + fieldSize(keyValueSize(found, form.keysOnly)), 0) ?? 0;
    const out = Buffer.allocUnsafe(length);
    yield step.value && out.subarray(0, putList(out, 0, form, step.value));
  }
  return step.value;
}

function putList(out: Buffer, begin: number, { reader, tag, keysOnly }: Form, keys: readonly Found[]): number {
  let at = begin;
  for (const found of keys) {
    at = putTagged(out, at, tag, keyValueSize(found, keysOnly));
    at = putKeyValue(out, at, found, keysOnly ? undefined : reader.lendValue(found.state));
  }
  return at;
}

function* piecesOf(fields: Fields): Generator<Uint8Array | undefined, void> {
  for (const field of fields)
    if (field instanceof Uint8Array) yield field;
    else yield* encodeList(field, field.pages[Symbol.iterator]());
}

function encodeSummary({ more, count }: Summary): Uint8Array {
  const to = new ByteWriter(16);
  if (more) to.varint(TAG.range.more).varint(1);
  return (count > 0 ? to.varint(TAG.range.count).varint(count) : to).done();
}

function numberField(tag: number, number: number): Uint8Array {
  return new ByteWriter(12).varint(tag).varint(number).done();
}

/** Prefixes a message with a tag and its length, to embed it in another message. */
function nest<Field extends Fields[number]>(tag: number, message: Field[]): (Field | Uint8Array)[] {
  return [numberField(tag, lengthOf(message)), ...message];
}

function lengthOf(fields: Fields): number {
  return fields.reduce((sum, { length }) => sum + length, 0);
}
