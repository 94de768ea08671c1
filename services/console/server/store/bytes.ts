/** Any bytes as a text that can be read, typed and put into an address. Unlike base64, it keeps the slashes of a key, and its prefixes. */
import { isUtf8 } from 'node:buffer';

const PREVIEW_BYTES = 120;
/** The backslash, and what would be invisible or turn a line round. */
const HIDDEN = /[\\\p{Cc}\p{Cf}\u2028\u2029]/gu;

/** The same memory. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

export function keyText(key: Uint8Array): string {
  const bytes = bufferOf(key);
  if (isUtf8(bytes)) return bytes.toString().replaceAll(HIDDEN, (each) => escaped(Buffer.from(each)));
  let text = '';
  for (let at = 0; at < bytes.length;) {
    const character = [1, 2, 3, 4].map((length) => bytes.subarray(at, at + length)).find((each) => isUtf8(each));
    text += character === undefined ? escaped(bytes.subarray(at, at + 1)) : keyText(character);
    at += character?.length ?? 1;
  }
  return text;
}

function escaped(bytes: Buffer): string {
  return bytes.toString('hex').replaceAll(/../g, (digits) => (digits === '5c' ? '\\\\' : `\\x${digits}`));
}

/** The reverse of `keyText`. A backslash that begins no escape stands for itself. */
export function keyBytes(text: string): Buffer {
  const parts = text.split(/(\\\\|\\x[0-9a-fA-F]{2})/).map((part, at) => {
    if (at % 2 === 0) return Buffer.from(part);
    return part === '\\\\' ? Buffer.from('\\') : Buffer.from(part.slice(2), 'hex');
  });
  return Buffer.concat(parts);
}

/** The beginning of a value, on one line. */
export function previewOf(value: Uint8Array): string {
  return keyText(value.subarray(0, PREVIEW_BYTES)) + (value.length > PREVIEW_BYTES ? '…' : '');
}
