/**
 * Encodes the messages about a run of slots: Accept, Accepted, Votes and the journal's VoteRecord. Each write makes
 * several of them, so they are written by hand, into one buffer of the right size. The generated encoder would copy a
 * batch at every level of nesting, and whenever its buffer grows.
 */
import { putVarint, varintSize } from '../../machine/bytes.ts';
import { sameBallot, type Ballot } from '../../paxos/ballot.ts';
import { Resign } from '../gen/synod/v1/acceptor.ts';
import { NOTHING, writeBallot } from './fields.ts';

/** The fields 1 to 3 of all those messages. */
export interface Run {
  readonly log: string;
  readonly ballot: Ballot;
  readonly first: number;
}

/** A varint, bytes, or absent. */
export type Field = number | Uint8Array | undefined;

/** A field that is not `optional` is left out while it has its default. */
export function unlessZero(n: number): Field {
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
