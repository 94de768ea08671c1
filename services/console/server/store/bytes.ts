/**
 * Converts arbitrary bytes to and from escaped text that can be read, typed and put into a URL. Unlike base64, this
 * form preserves a key's slashes and prefixes.
 */
import { isUtf8 } from 'node:buffer';
import { StringDecoder } from 'node:string_decoder';
import { INVISIBLE, KEY_ESCAPE } from '../../api/characters.ts';

export const PREVIEW_BYTES = 120;
const ESCAPED = new RegExp(String.raw`\\|${INVISIBLE}`, 'gu');

/** Wraps bytes in a Buffer without copying them. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

export function keyText(key: Uint8Array): string {
  const bytes = bufferOf(key);
  if (isUtf8(bytes)) return visible(bytes.toString());
  let text = '';
  for (let at = 0; at < bytes.length;) {
    const byte = bytes.readUint8(at);
    const length = lengthAfter(byte);
    const isCharacter = length === 1 || (length > 1 && isUtf8(bytes.subarray(at, at + length)));
    text += isCharacter ? visible(bytes.toString('utf8', at, at + length)) : escaped(byte);
    at += isCharacter ? length : 1;
  }
  return text;
}

/** Returns the length of the UTF-8 character that starts with this byte, or 0 if no character does. */
function lengthAfter(first: number): number {
  if (first < 0x80) return 1;
  if (first < 0xc2 || first > 0xf4) return 0;
  if (first < 0xe0) return 2;
  return first < 0xf0 ? 3 : 4;
}

function visible(text: string): string {
  return text.replaceAll(ESCAPED, (each) =>
    each < '\x80' ? escaped(each.charCodeAt(0)) : Array.from(Buffer.from(each), escaped).join(''),
  );
}

function escaped(byte: number): string {
  return byte === 0x5c ? '\\\\' : `\\x${byte.toString(16).padStart(2, '0')}`;
}

/** The reverse of `keyText`. A backslash that does not start an escape sequence is taken literally. */
export function keyBytes(text: string): Buffer {
  const parts = text.split(KEY_ESCAPE).map((part, at) => {
    if (at % 2 === 0) return Buffer.from(part);
    return part === '\\\\' ? Buffer.from('\\') : Buffer.from(part.slice(2), 'hex');
  });
  return Buffer.concat(parts);
}

/** Returns the start of a value as text, with escapes if it is not valid UTF-8. */
export function previewOf(value: Uint8Array): string {
  const [head, isCut] = [bufferOf(value).subarray(0, PREVIEW_BYTES), value.length > PREVIEW_BYTES];
  // StringDecoder omits a final character that the truncation has split.
  const text = isCut ? new StringDecoder().write(head) : head.toString();
  return (text.includes('\ufffd') ? keyText(head) : text) + (isCut ? '…' : '');
}
