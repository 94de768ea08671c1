/**
 * A hand-written protobuf codec for the messages about a "run" of consecutive slots: Accept, Accepted, Votes and the
 * journal's VoteRecord. They make up nearly all traffic between members. The generated encoder would copy a batch at
 * every level of nesting, and the generated decoder would convert each number through a BigInt and a string.
 */
import { copyOf } from '#shared/base/bytes.ts';
import { ByteReader, putVarint, skipField, varintSize } from '#shared/machine/bytes.ts';
import { sameBallot, type Ballot } from '#shared/paxos/ballot.ts';
import { Resign } from '../gen/synod/v1/acceptor.ts';
import { Ballot as BallotMessage } from '../gen/synod/v1/common.ts';
import type { WireBallot } from './fields.ts';
import { asBuffer, logName, NOTHING, parse, readBallot, refuse, writeBallot } from './fields.ts';

/** Fields 1 to 3, which all run messages have in common. */
export interface Run {
  readonly log: string;
  readonly ballot: Ballot;
  readonly first: number;
}

/** The value of a protobuf field: a varint, bytes, or absent. */
export type Field = number | Uint8Array | undefined;

/** Maps 0 to undefined, because protobuf omits a non-optional field that has its default value. */
export function unlessZero(n: number): number | undefined {
  return n === 0 ? undefined : n;
}

/** The tag byte of a length-delimited field with number 1 to 15. */
export function lengthTag(field: number): number {
  return (field << 3) | 2;
}

/**
 * Encodes a run message, nested inside other messages. `outer` has the field numbers that enclose it, outermost first.
 * `rest` has its own fields from number 4 on. `before` is already encoded, and is put at the start of the buffer.
 */
export function encodeRun(
  outer: readonly number[],
  run: Run,
  rest: readonly Field[],
  before: Uint8Array = NOTHING,
): Buffer {
  const head = encodeHead(run);
  const first = unlessZero(run.first);
  let size = head.length + sizeOf(first);
  for (const field of rest) size += sizeOf(field);
  const sizes: number[] = [];
  for (let i = outer.length - 1; i >= 0; i--) {
    sizes[i] = size;
    size += 1 + varintSize(size);
  }
  const frame = Buffer.allocUnsafe(before.length + size);
  frame.set(before);
  let at = before.length;
  for (let i = 0; i < outer.length; i++) {
    frame[at] = lengthTag(outer[i] as number);
    at = putVarint(frame, at + 1, sizes[i] as number);
  }
  frame.set(head, at);
  at = put(frame, at + head.length, 3, first);
  for (let i = 0; i < rest.length; i++) at = put(frame, at, 4 + i, rest[i]);
  return frame;
}

/** Encodes a single top-level field. */
export function encodeField(number: number, field: Field): Buffer {
  const frame = Buffer.allocUnsafe(sizeOf(field));
  put(frame, 0, number, field);
  return frame;
}

/**
 * Joins encoded messages of one type. Concatenation gives a valid protobuf message, because each of their fields is
 * repeated or occurs only once.
 */
export function joinFrames(frames: readonly Buffer[]): Buffer {
  const only = frames[0];
  return only !== undefined && frames.length === 1 ? only : Buffer.concat(frames);
}

/** A decoded run message. `fields` has its remaining fields, indexed by field number. */
export interface DecodedRun extends Run {
  readonly fields: readonly Field[];
}

/** Makes the fields of a frame writable while it is being decoded. */
export type Mutable<Frame> = { -readonly [Name in keyof Frame]: Frame[Name] };

/** Returns the field if it is a varint. A field of the wrong wire type counts as absent, as in any protobuf decoder. */
export function numberIn(field: Field): number | undefined {
  return typeof field === 'number' ? field : undefined;
}

export function bytesIn(field: Field): Uint8Array | undefined {
  return typeof field === 'number' ? undefined : field;
}

/** Converts a run message from the generated decoder into a `DecodedRun`. `rest` has its fields from number 4 on. */
export function runOf(
  { log, ballot, first }: { log: string; ballot: WireBallot | undefined; first: number },
  name: string,
  rest: readonly Field[],
): DecodedRun {
  return { log: logName(log), ballot: readBallot(ballot, `${name}.ballot`), first, fields: [0, 0, 0, first, ...rest] };
}

/** Receives the top-level fields of a frame, in order. */
export interface FrameVisitor {
  onRun(run: DecodedRun): void;
  onNumber(field: number, value: number): void;
  /**
   * Receives each stretch of fields that are neither run messages nor varints, still encoded, for the generated
   * decoder.
   */
  onOthers(frame: Uint8Array): void;
}

/**
 * Decodes a frame and passes its fields to the visitor. `outer` has the two field numbers that enclose a run message.
 * Throws INVALID_ARGUMENT.
 */
export function visitFrame(frame: Uint8Array, outer: readonly [number, number], visitor: FrameVisitor): void {
  const from = new ByteReader(frame, 'a frame');
  let othersAt = 0;
  while (!from.ended) {
    const { at } = from;
    const tag = from.varint();
    let run: DecodedRun | undefined;
    if (tag === lengthTag(outer[0])) run = decodeRunIn(frame, from.skip(from.varint()), from.at, outer[1]);
    else if (tag % 8 !== 0) skipField(from, tag);
    if (run === undefined && tag % 8 !== 0) continue;
    if (othersAt < at) visitor.onOthers(frame.subarray(othersAt, at));
    if (run === undefined) visitor.onNumber(tag / 8, from.varint());
    else visitor.onRun(run);
    othersAt = from.at;
  }
  if (othersAt < frame.length) visitor.onOthers(frame.subarray(othersAt));
}

/** All field numbers of run messages are below this. */
const FIELDS_MAX = 12;

/**
 * Decodes the run message inside the wrapper at [begin, end). Returns undefined if the wrapper's `oneof` holds
 * something other than `field`.
 */
function decodeRunIn(frame: Uint8Array, begin: number, end: number, field: number): DecodedRun | undefined {
  if (begin === end || frame[begin] !== lengthTag(field)) return undefined;
  const from = new ByteReader(frame, 'a frame', begin + 1);
  if (from.varint() !== end - from.at) return undefined;
  const fields = new Array<Field>(FIELDS_MAX);
  let log: string | undefined;
  let ballot: Ballot | undefined;
  while (from.at < end) {
    const tag = from.varint();
    if (tag === lengthTag(1)) log = LOG_NAMES.read(frame, from.skip(from.varint()), from.at);
    else if (tag === lengthTag(2)) ballot = BALLOTS.read(frame, from.skip(from.varint()), from.at);
    else if (tag < 8 * FIELDS_MAX && tag % 8 === 0) fields[tag >> 3] = from.varint();
    else if (tag < 8 * FIELDS_MAX && tag % 8 === 2) fields[tag >> 3] = from.raw(from.varint());
    else skipField(from, tag);
  }
  if (from.at > end) refuse('a field of a frame reaches beyond its message');
  return {
    log: log ?? logName(''),
    ballot: ballot ?? refuse('ballot is missing'),
    first: numberIn(fields[3]) ?? 0,
    fields,
  };
}

/** Decodes a field and caches the last result, because consecutive messages usually have the same bytes there. */
class RepeatedField<T> {
  readonly #decode: (bytes: Uint8Array) => T;
  #last: { readonly bytes: Uint8Array; readonly value: T } | undefined;

  constructor(decode: (bytes: Uint8Array) => T) {
    this.#decode = decode;
  }

  read(frame: Uint8Array, begin: number, end: number): T {
    const last = this.#last;
    let at = begin;
    if (last?.bytes.length === end - begin) {
      while (at < end && frame[at] === last.bytes[at - begin]) at++;
      if (at === end) return last.value;
    }
    const bytes = frame.subarray(begin, end);
    this.#last = { value: this.#decode(bytes), bytes: copyOf(bytes) };
    return this.#last.value;
  }
}

const LOG_NAMES = new RepeatedField((bytes) => logName(asBuffer(bytes).toString()));
const BALLOTS = new RepeatedField((bytes) =>
  readBallot(
    parse('synod.v1.Ballot', (b) => BallotMessage.decode(b), bytes),
    'ballot',
  ),
);

let last: { readonly log: string; readonly ballot: Ballot; readonly head: Uint8Array } | undefined;

/**
 * Encodes fields 1 and 2 (log and ballot), and caches the result, because they rarely change between messages. It
 * borrows the encoder of Resign, which has exactly those two fields.
 */
function encodeHead({ log, ballot }: Run): Uint8Array {
  if (last?.log !== log || !sameBallot(last.ballot, ballot))
    last = { log, ballot, head: Resign.encode({ log, ballot: writeBallot(ballot) }).finish() };
  return last.head;
}

function sizeOf(field: Field): number {
  if (field === undefined) return 0;
  return 1 + (typeof field === 'number' ? varintSize(field) : varintSize(field.length) + field.length);
}

function put(frame: Buffer, at: number, number: number, field: Field): number {
  if (field === undefined) return at;
  const isNumber = typeof field === 'number';
  frame[at] = isNumber ? number << 3 : lengthTag(number);
  const end = putVarint(frame, at + 1, isNumber ? field : field.length);
  if (isNumber) return end;
  frame.set(field, end);
  return end + field.length;
}
