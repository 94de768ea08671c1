/**
 * Texts that stand for keys: nothing else is looked up or compared as fast. Unlike bytes, texts lie on the heap, so the
 * text of a long key is only its beginning and its digest.
 */
import { compareBytes } from './batch.ts';
import { joined, textOfBytes } from './bytes.ts';
import { sha256 } from './sha256.ts';

const WHOLE_BYTES_MAX = 192;

export interface KeyText {
  readonly key: Uint8Array;
  readonly text: string;
}

/** Different keys have different texts. Only `isBelow` knows their order. */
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
