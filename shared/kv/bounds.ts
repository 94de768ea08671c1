/** Key ranges in two forms: as bytes, which clients send, and as strings, which the index compares. */
import { compareBytes } from '#shared/base/batch.ts';
import { after } from '#shared/base/bytes.ts';

/** The keys with from ≤ key < below. Without `below`, all keys from `from` on. */
export interface Bounds {
  readonly from: Uint8Array;
  readonly below: Uint8Array | undefined;
}

/** A key range as Latin-1 strings, with one character for each byte. JavaScript orders such strings as their bytes. */
export interface KeyRange {
  readonly from: string;
  readonly below: string;
}

/** This string sorts after every key, because characters of keys are at most U+00FF. */
const ABOVE_ALL_KEYS = '\u0100';

export const ALL_KEYS: KeyRange = { from: '', below: ABOVE_ALL_KEYS };

/** In etcd's API, an empty `rangeEnd` stands for one key, and a single zero byte for all keys from `key` on. */
export function boundsOf(key: Uint8Array, rangeEnd: Uint8Array): Bounds {
  if (rangeEnd.length === 0) return { from: key, below: after(key) };
  return { from: key, below: isOpen(rangeEnd) ? undefined : rangeEnd };
}

export function isOpen(rangeEnd: Uint8Array): boolean {
  return rangeEnd.length === 1 && rangeEnd[0] === 0;
}

export function isWithin({ from, below }: Bounds, key: Uint8Array): boolean {
  return compareBytes(key, from) >= 0 && (below === undefined || compareBytes(key, below) < 0);
}

export function overlap(a: Bounds, b: Bounds): boolean {
  return (
    (b.below === undefined || compareBytes(a.from, b.below) < 0) &&
    (a.below === undefined || compareBytes(b.from, a.below) < 0)
  );
}

export function keyRangeOf({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): KeyRange {
  const from = keyToText(key);
  if (rangeEnd.length === 0) return { from, below: keyAfter(from) };
  return { from, below: isOpen(rangeEnd) ? ABOVE_ALL_KEYS : keyToText(rangeEnd) };
}

/** The first possible key after this one. */
export function keyAfter(key: string): string {
  return `${key}\0`;
}

export function keyToText(key: Uint8Array): string {
  return asBuffer(key).toString('latin1');
}

export function keyToBytes(key: string): Buffer {
  return Buffer.from(key, 'latin1');
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

export function compareKeys(a: string, b: string): number {
  return a < b ? -1 : a === b ? 0 : 1;
}
