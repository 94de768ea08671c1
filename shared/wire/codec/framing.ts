/**
 * Encodes and decodes the messages about a run of slots: Accept, Accepted, Votes and the journal's VoteRecord. They are nearly all
 * traffic between members, so this is done by hand. The generated encoder would copy a batch at every level of nesting, and the
 * generated decoder would pass each number through a BigInt and a string.
 */
import { copyOf } from '../../base/bytes.ts';
import { ByteReader, putVarint, skipField, varintSize } from '../../machine/bytes.ts';
import { sameBallot, type Ballot } from '../../paxos/ballot.ts';
import { Resign } from '../gen/synod/v1/acceptor.ts';
import { Ballot as BallotMessage } from '../gen/synod/v1/common.ts';
import type { WireBallot } from './fields.ts';
import { asBuffer, logName, NOTHING, parse, readBallot, refuse, writeBallot } from './fields.ts';

/** The fields 1 to 3 of all those messages. */
export interface Run {
  readonly log: string;
  readonly ballot: Ballot;
  readonly first: number;
}

/** A varint, bytes, or absent. */
export type Field = number | Uint8Array | undefined;

/** A field that is not `optional` is left out while it has its default. */
export function unlessZero(n: number): number | undefined {
  return n === 0 ? undefined : n;
}

/** The tag byte of a length-delimited field with number 1 to 15. */
export function lengthTag(field: number): number {
  return (field << 3) | 2;
}

/**
 * One such message. `outer`: the numbers of the fields that it lies in, from the outside in. `rest`: its own fields from
 * number 4 on. `before`: encoded fields to put in front of everything.
 */
export function encodeRun(
  outer: readonly number[],
  run: Run,
  rest: readonly Field[],
  before: Uint8Array = NOTHING,
): Buffer {
  const head = headOf(run);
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

/** One field by itself. */
export function encodeField(number: number, field: Field): Buffer {
  const frame = Buffer.allocUnsafe(sizeOf(field));
  put(frame, 0, number, field);
  return frame;
}

/** Joins frames of the same kind into one. Their fields are repeated or occur once, so concatenated bytes are one valid message. */
export function joinFrames(frames: readonly Buffer[]): Buffer {
  const only = frames[0];
  return only !== undefined && frames.length === 1 ? only : Buffer.concat(frames);
}

/** One such message as it has come. `fields` has its other fields by their numbers. */
export interface DecodedRun extends Run {
  readonly fields: readonly Field[];
}

/** A frame while it is being read. */
export type Mutable<Frame> = { -readonly [Name in keyof Frame]: Frame[Name] };

/** A field of another type than expected counts as absent, as in every protobuf reader. */
export function numberIn(field: Field): number | undefined {
  return typeof field === 'number' ? field : undefined;
}

export function bytesIn(field: Field): Uint8Array | undefined {
  return typeof field === 'number' ? undefined : field;
}

/** The same for a message that the generated decoder has read. `rest` is as for `encodeRun`. */
export function runOf(
  { log, ballot, first }: { log: string; ballot: WireBallot | undefined; first: number },
  name: string,
  rest: readonly Field[],
): DecodedRun {
  return { log: logName(log), ballot: readBallot(ballot, `${name}.ballot`), first, fields: [0, 0, 0, first, ...rest] };
}

/** Takes the fields of a frame, in their order. */
export interface FrameVisitor {
  onRun(run: DecodedRun): void;
  onNumber(field: number, value: number): void;
  /** Gets all other fields, as a frame for the generated decoder. */
  onOthers(frame: Uint8Array): void;
}

/** Reads a frame whose run messages lie in the fields `outer`, as for `encodeRun`. Throws INVALID_ARGUMENT. */
export function visitFrame(frame: Uint8Array, outer: readonly [number, number], visitor: FrameVisitor): void {
  const from = new ByteReader(frame, 'a frame');
  let othersAt = 0;
  while (!from.ended) {
    const { at } = from;
    const tag = from.varint();
    let run: DecodedRun | undefined;
    if (tag === lengthTag(outer[0])) run = runIn(frame, from.skip(from.varint()), from.at, outer[1]);
    else if (tag % 8 !== 0) skipField(from, tag);
    if (run === undefined && tag % 8 !== 0) continue;
    if (othersAt < at) visitor.onOthers(frame.subarray(othersAt, at));
    if (run === undefined) visitor.onNumber(tag / 8, from.varint());
    else visitor.onRun(run);
    othersAt = from.at;
  }
  if (othersAt < frame.length) visitor.onOthers(frame.subarray(othersAt));
}

/** The fields of these messages have lower numbers than this. */
const FIELDS_MAX = 12;

/** Reads the message at [begin, end), unless its `oneof` holds another field than this one. */
function runIn(frame: Uint8Array, begin: number, end: number, field: number): DecodedRun | undefined {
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

/** Decodes a field that mostly has the same bytes as in the message before. */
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

/** Log and ballot are mostly those of the message before. A Resign consists of just these two fields. */
function headOf({ log, ballot }: Run): Uint8Array {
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
