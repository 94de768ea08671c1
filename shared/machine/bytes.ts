/**
 * Varints and byte strings in protobuf's encoding, for the formats of this module and of the learner's replica. A varint is a JavaScript
 * number here, so values above 2^53 − 1 throw, when they are written and when they are read.
 */
import { briefBytes } from '#shared/base/bytes.ts';
import { SynodError } from '#shared/base/errors.ts';

function requireVarint(n: number): void {
  if (!Number.isSafeInteger(n) || n < 0)
    throw new RangeError(`${n} has no varint: only whole numbers from 0 to 2^53 − 1 have one`);
}

/** Returns the encoded size in bytes of a varint. `n` is a whole number from 0 to 2^53 − 1. */
export function varintSize(n: number): number {
  requireVarint(n);
  let size = 1;
  for (let rest = n; rest > 127; rest = Math.floor(rest / 128)) size++;
  return size;
}

/**
 * Writes `n` as a varint at position `at`, and returns the position after it. Throws RangeError if `n` is out of range.
 */
export function putVarint(bytes: Uint8Array, at: number, n: number): number {
  requireVarint(n);
  let rest = n;
  while (rest > 0x7fffffff) {
    bytes[at++] = (rest % 128) | 128;
    rest = Math.floor(rest / 128);
  }
  while (rest > 127) {
    bytes[at++] = (rest & 127) | 128;
    rest >>>= 7;
  }
  bytes[at++] = rest;
  return at;
}

/**
 * A buffer that grows as it is written. Use it only for short-lived data, because its memory comes from `briefBytes`.
 */
export class ByteWriter {
  #bytes: Uint8Array;
  #length = 0;

  constructor(capacity = 64) {
    this.#bytes = briefBytes(capacity);
  }

  get length(): number {
    return this.#length;
  }

  varint(n: number): this {
    this.#room(8);
    this.#length = putVarint(this.#bytes, this.#length, n);
    return this;
  }

  raw(bytes: Uint8Array): this {
    this.#room(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
    return this;
  }

  /** Writes the bytes that an even number of lower-case hex digits encode. */
  hex(digits: string): this {
    this.#room(digits.length / 2);
    this.#length = putHex(this.#bytes, this.#length, digits);
    return this;
  }

  /** Returns a view of the bytes written so far. A later write may move the data to a larger buffer. */
  done(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  #room(more: number): void {
    const needed = this.#length + more;
    if (needed <= this.#bytes.length) return;
    const grown = briefBytes(Math.max(needed, this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
  }
}

/**
 * Reads bytes sequentially. Every error is an INVALID_ARGUMENT whose message begins with `what`, such as "an entry".
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  readonly #what: string;
  #at: number;

  constructor(bytes: Uint8Array, what: string, at = 0) {
    this.#bytes = bytes;
    this.#what = what;
    this.#at = at;
  }

  get at(): number {
    return this.#at;
  }

  get ended(): boolean {
    return this.#at >= this.#bytes.length;
  }

  varint(): number {
    let value = 0;
    let unit = 1;
    for (let i = 0; i < 10; i++) {
      const byte = this.#bytes[this.#at++];
      if (byte === undefined) throw this.fault('ends inside a number');
      value += (byte & 127) * unit;
      if (byte < 128) {
        if (value > Number.MAX_SAFE_INTEGER) throw this.fault('holds a number above 2^53 − 1');
        return value;
      }
      unit *= 128;
    }
    throw this.fault('holds a number of more than 10 bytes');
  }

  /** Skips the next `length` bytes, and returns the position where they begin. */
  skip(length: number): number {
    const at = this.#at;
    if (at + length > this.#bytes.length) throw this.fault(`ends inside a field of ${length} bytes at byte ${at}`);
    this.#at = at + length;
    return at;
  }

  /** The next `length` bytes, as a view. */
  raw(length: number): Uint8Array {
    return this.#bytes.subarray(this.skip(length), this.#at);
  }

  hex(length: number): string {
    return toHex(this.raw(length));
  }

  rest(): Uint8Array {
    return this.raw(this.#bytes.length - this.#at);
  }

  fault(message: string): SynodError {
    return new SynodError('INVALID_ARGUMENT', `${this.#what} ${message}`);
  }
}

/** Skips a field with an unknown number or an unexpected wire type, as every protobuf reader does. */
export function skipField(reader: ByteReader, tag: number, depth = 0): void {
  const wireType = tag % 8;
  if (tag < 8) throw reader.fault(`holds field number 0 before byte ${reader.at}`);
  if (wireType === 0) reader.varint();
  else if (wireType === 1) reader.raw(8);
  else if (wireType === 2) reader.raw(reader.varint());
  else if (wireType === 5) reader.raw(4);
  else if (wireType === 3 && depth < 16) {
    for (let inner = reader.varint(); inner !== tag + 1; inner = reader.varint()) skipField(reader, inner, depth + 1);
  } else throw reader.fault(`holds a field of wire type ${wireType} before byte ${reader.at}`);
}

/**
 * Decodes lower-case hex digits into `bytes`, and returns the position after them. Throws INVALID_ARGUMENT for other
 * text.
 */
export function putHex(bytes: Uint8Array, at: number, digits: string): number {
  for (let i = 0; i < digits.length; i += 2) {
    const high = nibble(digits.charCodeAt(i));
    const low = nibble(digits.charCodeAt(i + 1));
    if (high < 0 || low < 0)
      throw new SynodError('INVALID_ARGUMENT', `"${digits}" is not an even number of lower-case hex digits`);
    bytes[at++] = (high << 4) | low;
  }
  return at;
}

/** Formats bytes as lower-case hex digits, two per byte. */
export function toHex(bytes: Uint8Array): string {
  // Build one flat string from char codes. The result is a Map key in the session table, and V8 would have to flatten a
  // concatenated string before hashing it.
  const codes = new Array<number>(bytes.length * 2);
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i] ?? 0;
    codes[2 * i] = DIGITS[byte >> 4] ?? 0;
    codes[2 * i + 1] = DIGITS[byte & 15] ?? 0;
  }
  return String.fromCharCode(...codes);
}

const DIGITS = [48, 49, 50, 51, 52, 53, 54, 55, 56, 57, 97, 98, 99, 100, 101, 102];

function nibble(code: number): number {
  if (code >= 48 && code <= 57) return code - 48;
  if (code >= 97 && code <= 102) return code - 87;
  return -1;
}
