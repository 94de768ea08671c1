/**
 * Encodes the answers of the KV service, reading keys and values from the history. Each list of keys is first measured from the
 * index. A short answer is then written at once, and a long one piece by piece while the client takes it. That works because a
 * protobuf message is the sum of its fields.
 */
import { putPart } from '../base/bytes.ts';
import { ByteWriter } from '../machine/bytes.ts';
import type { DeleteRangeRequest, PutRequest, RangeRequest } from '../wire/gen-store/etcd/rpc.ts';
import { keyRangeOf, keyToText } from './bounds.ts';
import { Refusal } from './errors.ts';
import { fieldSize, keyValueSize, putKeyValue, putTagged } from './key-values.ts';
import { isSorted, select } from './range.ts';
import type { Hold, Summary } from './range.ts';
import { eachKey, oneKey } from './reader.ts';
import type { Found, Pages, Reader } from './reader.ts';
import type { Steps } from './steps.ts';
import type { Branch, Operation } from './txn.ts';

/** A short answer, and one piece of a long one, has about this many bytes at most, and this many keys. */
export const PIECE = { bytes: 256 * 1024, keys: 2_000 };
/** gRPC's clients take no longer message. */
const MESSAGE_BYTES_MAX = 2 ** 31 - 1;
/** An answer remembers this many keys from measuring them. The keys of a longer list are looked up again. */
const REMEMBERED_KEYS_MAX = 4_000;

/** The tags of the fields of etcd's responses. */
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

/** How the keys of a list are written. */
export interface Form {
  readonly reader: Reader;
  /** The tag of the list in its message. */
  readonly tag: number;
  readonly keysOnly: boolean;
}

/** A list of keys whose encoded length is known. */
interface List extends Form {
  readonly length: number;
  readonly pages: Iterable<readonly Found[]>;
}

/** The fields of a message. */
export type Fields = (Uint8Array | List)[];

/** An answer that is read while it is sent. `pieces` yields undefined where it is time for a pause. */
export class LongAnswer {
  readonly length: number;
  readonly pieces: Iterator<Uint8Array | undefined, unknown>;

  constructor(length: number, pieces: Iterator<Uint8Array | undefined, unknown>) {
    this.length = length;
    this.pieces = pieces;
  }
}

/** Builds one answer. Its methods return the fields that follow the header. A reader stands right before the operation. */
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
      // The header of an operation has only the revision, and that of an inner transaction is empty.
      const revision = reader.place.revision - Number(operation.after === 0);
      const header = nest(TAG.header, operation.inner === undefined ? [numberField(TAG.revision, revision)] : []);
      const response = [...header, ...(yield* this.#operation(reader, operation))];
      fields.push(...nest(TAG.txn.responses, nest(TAG.op[operation.request.$case], response)));
    }
    return fields;
  }

  /** `header` is the encoded first field. An answer of more than `shortBytes` is returned as a `LongAnswer`. */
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

  /** A sorted list is in memory anyway, so it is remembered whatever its length. */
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

/** The answer to a range as `RangeStreamResponse`s, with undefined where it is time for a pause. */
export function* streamRange(
  reader: Reader,
  request: RangeRequest,
  header: Uint8Array,
): Generator<Buffer | undefined, void> {
  const pieces = encodeList({ reader, tag: TAG.range.kvs, keysOnly: request.keysOnly }, select(reader, request));
  const response = (fields: Uint8Array[]): Buffer => Buffer.concat(nest(TAG.rangeStream.response, fields));
  // One piece is held back, because the last one carries the header and the count.
  let held: Uint8Array[] = [];
  let step = pieces.next();
  for (; step.done !== true; step = pieces.next()) {
    yield step.value === undefined || held.length === 0 ? undefined : response(held);
    if (step.value !== undefined) held = [step.value];
  }
  yield response([header, ...held, encodeSummary(step.value)]);
}

/** Cuts the keys of a walk into pieces of a size that is read without a pause, and yields undefined where the walk pauses. */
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

/** Makes a message one field of another message. */
function nest<Field extends Fields[number]>(tag: number, message: Field[]): (Field | Uint8Array)[] {
  return [numberField(tag, lengthOf(message)), ...message];
}

function lengthOf(fields: Fields): number {
  return fields.reduce((sum, { length }) => sum + length, 0);
}
