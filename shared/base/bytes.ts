/**
 * Helpers for short byte strings that avoid allocating an ArrayBuffer for each. JavaScript engines store up to 64 bytes
 * in the array object itself. A longer array needs its own buffer, and so does the first view or `.buffer` of a short
 * one; allocating that takes ten times as long as writing the bytes.
 */

const BLOCK_BYTES = 32 * 1024;
/** Arrays longer than this get their own buffer instead of a part of the shared block. */
const SHARED_BYTES_MAX = 8_192;

/**
 * Up to this length, an array is stored inline, and gets a buffer only when code accesses `.buffer` or makes a view.
 */
export const INLINE_BYTES_MAX = 64;

/** Up to this many bytes, copying in a loop is faster than creating a view for `set`. */
const LOOP_BYTES_MAX = 96;

let block = new ArrayBuffer(BLOCK_BYTES);
let used = 0;

/**
 * Allocates a zero-filled array for short-lived use. It is a view of a shared block, and keeps that whole block in
 * memory.
 */
export function briefBytes(length: number): Uint8Array {
  // This form of the test also catches NaN. If NaN got into `used`, all later callers would get empty arrays.
  if (!(length >= 0 && length <= SHARED_BYTES_MAX)) return new Uint8Array(length);
  if (used + length > BLOCK_BYTES) {
    block = new ArrayBuffer(BLOCK_BYTES);
    used = 0;
  }
  used += length;
  // The constructor is several times as fast as `subarray`.
  return new Uint8Array(block, used - length, length);
}

/** Copies bytes for short-lived use; see `briefBytes`. */
export function briefCopy(bytes: Uint8Array): Uint8Array {
  const copy = briefBytes(bytes.length);
  copy.set(bytes);
  return copy;
}

/** Copies the bytes [from, to) for short-lived use; see `briefBytes`. */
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

/**
 * Copies bytes into their own memory, for long-lived use: a view would keep its whole message or row alive. `slice` is
 * no substitute, because it does not copy a Buffer.
 */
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

/** Concatenates the pieces into a new array. */
export function joined(pieces: readonly Uint8Array[]): Uint8Array {
  const out = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of pieces) {
    out.set(piece, at);
    at += piece.length;
  }
  return out;
}

/** Returns the next byte string in lexicographic order, by appending a zero byte. */
export function after(bytes: Uint8Array): Uint8Array {
  const next = new Uint8Array(bytes.length + 1);
  next.set(bytes);
  return next;
}

/** Writes an integer below 2^32 as four big-endian bytes, so that the byte order matches the numeric order. */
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

/** Writes an integer below 2^53 as eight big-endian bytes. */
export function putNumber(bytes: Uint8Array, at: number, n: number): void {
  putUint32(bytes, at, Math.floor(n / 4_294_967_296));
  putUint32(bytes, at + 4, n >>> 0);
}

export function numberAt(bytes: Uint8Array, at: number): number {
  return uint32At(bytes, at) * 4_294_967_296 + uint32At(bytes, at + 4);
}

/** Computes FNV-1a as a signed 32-bit integer. Checksums on disk are built on it, so it must not change. */
export function fnv1a(bytes: Uint8Array, from = 0, end = bytes.length): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = from; at < end; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x01000193);
  return hash;
}

/**
 * Converts bytes to a string with one character per byte. Such strings sort like their bytes, and are much faster to
 * compare and look up.
 */
export function textOfBytes(bytes: Uint8Array): string {
  // `Reflect.apply` is five times as fast as spreading. Longer arrays are split, because engines limit the number of
  // arguments.
  if (bytes.length <= ARGUMENTS_MAX) return Reflect.apply(String.fromCharCode, undefined, bytes) as string;
  let text = '';
  for (let at = 0; at < bytes.length; at += ARGUMENTS_MAX) text += textOfBytes(bytes.slice(at, at + ARGUMENTS_MAX));
  return text;
}

const ARGUMENTS_MAX = 4_096;
