/**
 * Checks the fields of all messages before any other code uses them.
 *
 * Every check throws a SynodError INVALID_ARGUMENT with outcome none: a message that is refused here has changed nothing. The text names
 * the field, the value and the limit. Returned bytes are views of the received frame: copy what you keep.
 */
import { Batch, bytesEqual } from '#shared/base/batch.ts';
import { copyOf } from '#shared/base/bytes.ts';
import { SynodError } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { isSoundText } from '#shared/base/text.ts';
import { BALLOT_ZERO, INHERITED, CLASSIC, FAST, formatBallot, isFast } from '#shared/paxos/ballot.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import { PARTS_MAX, decodeLimited } from '../parts.ts';

/** A ballot in generated messages, both of the network and of the journal. */
export interface WireBallot {
  round: number;
  proposer: number;
  incarnation: Uint8Array;
  kind: 0 | 1 | 2;
}

/** Throws INVALID_ARGUMENT with outcome none. */
export function refuse(message: string, cause?: unknown): never {
  throw new SynodError('INVALID_ARGUMENT', message, 'none', cause);
}

/** Decodes bytes with a generated decoder. Any error becomes an INVALID_ARGUMENT that names the message type. */
export function parse<B extends Uint8Array, T>(
  name: string,
  decode: (bytes: B) => T,
  bytes: B,
  partsMax: number = PARTS_MAX.bulk,
): T {
  try {
    return decodeLimited(decode, bytes, partsMax);
  } catch (error) {
    if (error instanceof SynodError) throw error;
    return refuse(
      `${bytes.length} bytes are not a ${name}: ${error instanceof Error ? error.message : String(error)}`,
      error,
    );
  }
}

/** Returns a required field, or throws if it is missing. */
export function need<T>(value: T | undefined, field: string): T {
  return value ?? refuse(`${field} is missing`);
}

/**
 * Checks that a slot, watermark or count is an integer from 0 to 2^53 − 1. The generated decoder already refuses larger
 * numbers.
 */
export function whole(value: number, field: string): number {
  if (!Number.isSafeInteger(value) || value < 0)
    refuse(`${field} is ${value}: a whole number from 0 to 2^53 − 1 is needed`);
  return value;
}

/** Checks that the end of a range is not below its beginning, and returns the end. */
export function notBelow(end: number, begin: number, field: string, beginField: string): number {
  if (end < begin) refuse(`${field} is ${end}, below ${beginField}, which is ${begin}`);
  return end;
}

/** Checks that a range has at least one slot and ends below 2^53, and returns `count`. */
export function slotCount(first: number, count: number, field: string): number {
  if (count < 1) refuse(`${field} is ${count}: at least one slot is needed`);
  whole(first + count, `the end of ${field}`);
  return count;
}

/**
 * The last valid log name, which is usually the next one too. Returning the same string object skips validation, and
 * lets Maps reuse its cached hash.
 */
let lastName: string | undefined;

/** Checks that a log's name is 1 to 256 bytes of valid UTF-8. */
export function logName(name: string): string {
  if (name === lastName) return lastName;
  if (isLogName(name)) return (lastName = name);
  const size = utf8Size(name);
  if (size < 1) refuse('the log has no name: 1 to 256 bytes of UTF-8 are needed');
  if (size > LIMITS.logNameBytesMax)
    refuse(`the log's name has ${size} bytes of UTF-8: the limit is ${String(LIMITS.logNameBytesMax)}`);
  return refuse(
    `the log's name ${JSON.stringify(name)} is not valid UTF-8, or contains U+FFFD, the replacement character`,
  );
}

export function isLogName(name: string): boolean {
  return name !== '' && utf8Size(name) <= LIMITS.logNameBytesMax && isSoundText(name);
}

/** Checks the id of an acceptor, proposer or learner, which counts from 1. */
export function member(id: number, field: string): number {
  if (!Number.isInteger(id) || id < 1 || id > 0xffffffff) refuse(`${field} is ${id}: ids are whole numbers from 1 on`);
  return id;
}

/** Checks that the field has exactly `length` bytes, and returns them as lower-case hex. */
export function hexOf(bytes: Uint8Array, length: number, field: string): string {
  if (bytes.length !== length) refuse(`${field} has ${bytes.length} bytes: ${length} are needed`);
  return Buffer.from(bytes.buffer, bytes.byteOffset, length).toString('hex');
}

/** Hex digits as bytes; the inverse of `hexOf`. */
export function bytesOf(hex: string, length: number, field: string): Uint8Array {
  const bytes = Buffer.from(hex, 'hex');
  if (bytes.length !== length || hex.length !== 2 * length)
    refuse(`${field} is ${JSON.stringify(hex)}: ${2 * length} hex digits are needed`);
  return bytes;
}

/** Length of a ballot's incarnation and of a configuration id. */
export const INCARNATION_BYTES = 8;
/** Length of a disk id and of a client id. */
export const ID_BYTES = 16;

/** Cache of the last ballot read. Nearly every message has the same ballot as the previous one. */
let lastRead: { readonly incarnation: Uint8Array; readonly ballot: Ballot } | undefined;

/**
 * Validates a ballot. Round 0 is allowed only for ballot zero. A round that is too high is left for the acceptor to
 * reject in its own log, because an error here would end a stream that all logs share.
 */
export function readBallot(wire: WireBallot | undefined, field: string): Ballot {
  const { round, proposer, incarnation, kind } = need(wire, field);
  if (kind !== 1 && kind !== 2) refuse(`${field}.kind is ${String(kind)}: FAST (1) or CLASSIC (2) is needed`);
  if (lastRead !== undefined && bytesEqual(incarnation, lastRead.incarnation)) {
    const last = lastRead.ballot;
    if (last.round === round && last.proposer === proposer && isFast(last) === (kind === 1)) return last;
  }
  const ballot: Ballot = {
    round: whole(round, `${field}.round`),
    proposer,
    incarnation: hexOf(incarnation, INCARNATION_BYTES, `${field}.incarnation`),
    kind: kind === 1 ? FAST : CLASSIC,
  };
  if (round === 0) {
    if (proposer !== 0 || ballot.kind !== FAST || ballot.incarnation !== BALLOT_ZERO.incarnation)
      refuse(
        `${field} is ${JSON.stringify(ballot)}: round 0 holds the fast ballot zero alone, classic rounds start at 1`,
      );
    return BALLOT_ZERO;
  }
  member(proposer, `${field}.proposer`);
  lastRead = { incarnation: copyOf(incarnation), ballot };
  return ballot;
}

/**
 * Validates the ballot of a vote in a promise or a journal. Only there is `INHERITED` allowed, which marks a value
 * copied from the previous configuration (R17).
 */
export function readVoteBallot(wire: WireBallot | undefined, field: string): Ballot {
  const isMark = wire?.round === 0 && wire.kind === 2 && readBallot({ ...wire, kind: 1 }, field) === BALLOT_ZERO;
  return isMark ? INHERITED : readBallot(wire, field);
}

export function writeBallot(ballot: Ballot): WireBallot {
  return {
    round: Math.max(0, ballot.round),
    proposer: ballot.proposer,
    incarnation: bytesOf(ballot.incarnation, INCARNATION_BYTES, 'incarnation'),
    kind: ballot.kind === FAST ? 1 : 2,
  };
}

/**
 * R9: validates the hash that identifies a vote's value. At a fast ballot several values compete, so a vote must be for
 * one slot and must have the hash. At a classic ballot it must not.
 */
export function readIdentity(
  ballot: Ballot,
  count: number,
  identity: Uint8Array | undefined,
  field: string,
): string | undefined {
  if (!isFast(ballot)) {
    if (identity !== undefined)
      refuse(
        `${field}: a vote at the classic ballot ${formatBallot(ballot)} with an identity, which is for fast ballots`,
      );
    return undefined;
  }
  if (identity === undefined || count !== 1)
    refuse(
      `${field}: votes at the fast ballot ${formatBallot(ballot)} for ${count} slots with ${identity === undefined ? 0 : 1} identities: one of each is needed`,
    );
  return hexOf(identity, ID_BYTES, `${field}.identity`);
}

export function writeIdentity(identity: string | undefined): Uint8Array | undefined {
  return identity === undefined ? undefined : bytesOf(identity, ID_BYTES, 'identity');
}

/** Validates an encoded Values message with `count` values, for the slots from `first` on. */
export function readBatch(first: number, count: number, values: Uint8Array, field: string): Batch {
  slotCount(whole(first, `${field}.first`), count, `${field}.count`);
  return Batch.from(values, count);
}

/** Enforces the limits of one Accept: 1,000 values and 1 MiB, except that a single value may have any legal size. */
export function checkBatchLimits(batch: Batch): void {
  if (batch.count > LIMITS.batchValuesMax)
    refuse(`an Accept with ${batch.count} values: the limit is ${String(LIMITS.batchValuesMax)}`);
  const limit =
    batch.count === 1 ? LIMITS.valueBytesMax + FRAME_BYTES : LIMITS.batchBytesMax + batch.count * FRAME_BYTES;
  if (batch.bytes.length > limit)
    refuse(`an Accept with ${batch.bytes.length} bytes of ${batch.count} values: the limit is ${limit}`);
}

/** Overhead of one value in a batch: a tag and a length of up to four bytes. */
export const FRAME_BYTES = 5;

/** The domain uses −1 for "none"; on the wire, the field is absent. */
export function writeOrNone(value: number): number | undefined {
  return value < 0 ? undefined : value;
}

export function readOrNone(value: number | undefined, field: string): number {
  return value === undefined ? -1 : whole(value, field);
}

/**
 * Validates a journal position, and returns −1 if it is absent. Learners store the position plus one, so that must be a
 * safe integer too.
 */
export function readPosition(value: number | undefined, field: string): number {
  const position = readOrNone(value, field);
  if (position === Number.MAX_SAFE_INTEGER) refuse(`${field} is ${position}: a position is below 2^53 − 1`);
  return position;
}

/** Returns the table entry for an enum value. Throws for 0 (unspecified) and for unknown values. */
export function readEnum<T>(table: readonly (T | undefined)[], value: number, field: string): T {
  return table[value] ?? refuse(`${field} is ${value}, which is not known here`);
}

/** The value of an empty bytes field. */
export const NOTHING = new Uint8Array(0);

/** Wraps the bytes in a Buffer, which gRPC expects, without copying them. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function utf8Size(text: string): number {
  return Buffer.byteLength(text, 'utf8');
}

/** Maximum length of an address, and of each human-readable text field. */
export const TEXT_MAX = 300;

/**
 * Throws INVALID_ARGUMENT unless the address is HOST:PORT, where HOST is a name, an IPv4 address, or an IPv6 address in
 * brackets.
 */
export function readAddress(address: string, field: string): string {
  const port = Number(/^(?:[\w.-]+|\[[\da-f:.]+\]):(\d{1,5})$/i.exec(readText(address, field))?.[1]);
  return port >= 1 && port <= 65_535 ? address : refuse(`${field} is ${JSON.stringify(address)}: HOST:PORT is needed`);
}

export function readText(text: string, field: string, max = TEXT_MAX): string {
  if (text.length > max) refuse(`${field} has ${text.length} characters: the limit is ${max}`);
  // Refuse control characters, because the text is printed in terminals.
  return /\p{Cc}/u.test(text) ? refuse(`${field} has a control character`) : text;
}
