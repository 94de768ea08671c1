/**
 * Short byte strings, without the price of a buffer for each. JavaScript engines keep up to 64 bytes in the object itself; a longer array, and
 * the first view or `.buffer` of any, needs a buffer of its own, which takes ten times as long as writing the bytes.
 */

const BLOCK_BYTES = 32 * 1024;
/** Longer ones are worth a buffer of their own. */
const SHARED_BYTES_MAX = 8_192;

/** Up to this length, an array has no buffer until somebody asks for one. */
export const INLINE_BYTES_MAX = 64;

/** So many bytes are copied one by one in the time that it takes to make a view of them. */
const LOOP_BYTES_MAX = 96;

let block = new ArrayBuffer(BLOCK_BYTES);
let used = 0;

/** Zero bytes. They share a block with others and keep all of it in memory, so this is not for what stays. */
export function briefBytes(length: number): Uint8Array {
  // A length that is no number must not get into `used`: all later callers, in all logs, would get empty arrays.
  if (!(length >= 0 && length <= SHARED_BYTES_MAX)) return new Uint8Array(length);
  if (used + length > BLOCK_BYTES) {
    block = new ArrayBuffer(BLOCK_BYTES);
    used = 0;
  }
  used += length;
  // Several times as fast as `subarray`.
  return new Uint8Array(block, used - length, length);
}

/** A copy that does not stay. */
export function briefCopy(bytes: Uint8Array): Uint8Array {
  const copy = briefBytes(bytes.length);
  copy.set(bytes);
  return copy;
}

/** A copy of bytes [from, to) that does not stay. */
export function briefPart(bytes: Uint8Array, from: number, to: number): Uint8Array {
  const part = to - from <= INLINE_BYTES_MAX ? new Uint8Array(to - from) : briefBytes(to - from);
  putPart(part, 0, bytes, from, to);
  return part;
}

/** Writes bytes [from, to) at `at`; returns the position after them. */
export function putPart(out: Uint8Array, at: number, bytes: Uint8Array, from: number, to: number): number {
  if (to - from > LOOP_BYTES_MAX) out.set(bytes.subarray(from, to), at);
  else for (let i = from, j = at; i < to; i++, j++) out[j] = bytes[i] as number;
  return at + to - from;
}

/** A copy in memory of its own, for what stays: a view keeps all of its message or row. `slice` copies nothing where the bytes are a Buffer. */
export function copyOf(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}

/** Bytes [from, to): a view, or a copy where that is cheaper. Neither may be changed. */
export function partOf(bytes: Uint8Array, from: number, to = bytes.length): Uint8Array {
  if (bytes.length > INLINE_BYTES_MAX) return bytes.subarray(from, to);
  const part = new Uint8Array(Math.max(0, to - from));
  for (let at = from; at < to; at++) part[at - from] = bytes[at] as number;
  return part;
}

/** All pieces, one after the other. */
export function joined(pieces: readonly Uint8Array[]): Uint8Array {
  const out = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of pieces) {
    out.set(piece, at);
    at += piece.length;
  }
  return out;
}

/** The first byte string after this one. */
export function after(bytes: Uint8Array): Uint8Array {
  const next = new Uint8Array(bytes.length + 1);
  next.set(bytes);
  return next;
}

/** Writes a whole number below 2^32 in four bytes, so that byte strings are ordered by it. */
export function putUint32(bytes: Uint8Array, at: number, n: number): void {
  bytes[at] = n >>> 24;
  bytes[at + 1] = n >>> 16;
  bytes[at + 2] = n >>> 8;
  bytes[at + 3] = n;
}

export function uint32At(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] ?? 0) << 24) | ((bytes[at + 1] ?? 0) << 16) | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0)) >>> 0
  );
}

/** The same in eight bytes, for whole numbers below 2^53. */
export function putNumber(bytes: Uint8Array, at: number, n: number): void {
  putUint32(bytes, at, Math.floor(n / 4_294_967_296));
  putUint32(bytes, at + 4, n >>> 0);
}

export function numberAt(bytes: Uint8Array, at: number): number {
  return uint32At(bytes, at) * 4_294_967_296 + uint32At(bytes, at + 4);
}

/** FNV-1a, as a signed number of 32 bits. Checksums on disk begin with it, so it must not change. */
export function fnv1a(bytes: Uint8Array, from = 0, end = bytes.length): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = from; at < end; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x01000193);
  return hash;
}

/** A character for each byte: such texts have the order of their byte strings, and are compared and looked up much faster. */
export function textOfBytes(bytes: Uint8Array): string {
  // Not spread, which takes five times as long. Engines allow some ten thousand arguments.
  if (bytes.length <= ARGUMENTS_MAX) return Reflect.apply(String.fromCharCode, undefined, bytes) as string;
  let text = '';
  for (let at = 0; at < bytes.length; at += ARGUMENTS_MAX) text += textOfBytes(bytes.slice(at, at + ARGUMENTS_MAX));
  return text;
}

const ARGUMENTS_MAX = 4_096;
