/**
 * Represents keys as strings, which are the fastest type to look up and compare. Unlike bytes, strings live on the
 * JavaScript heap, so a long key is represented by its first bytes and its SHA-256.
 */
import { compareBytes } from './batch.ts';
import { joined, textOfBytes } from './bytes.ts';
import { sha256 } from './sha256.ts';

const WHOLE_BYTES_MAX = 192;

export interface KeyText {
  readonly key: Uint8Array;
  readonly text: string;
}

/**
 * Returns a string that identifies the key. Compare the order of keys with `isBelow`, because the strings of long keys
 * do not sort correctly.
 */
export function textOfKey(key: Uint8Array): string {
  return textOfBytes(key.length <= WHOLE_BYTES_MAX ? key : joined([key.subarray(0, WHOLE_BYTES_MAX), sha256(key)]));
}

export function withText(key: Uint8Array): KeyText {
  return { key, text: textOfKey(key) };
}

export function isBelow(a: KeyText, b: KeyText): boolean {
  const areLong = a.text.length > WHOLE_BYTES_MAX && b.text.length > WHOLE_BYTES_MAX;
  return areLong ? compareBytes(a.key, b.key) < 0 : a.text < b.text;
}
