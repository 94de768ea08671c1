/** Defines which characters of a key or value are invisible to a reader, and how the API escapes them in keys. */

/**
 * Invisible characters that legitimately shape text: joiners and direction marks in Persian words and emoji, and tag
 * characters in flags. After an ASCII character they could only hide a difference, so they are not exempt there.
 */
const SHAPING = String.raw`(?<=[^\0-\x7f])[\u061c\u200c-\u200f]|(?<=\u{1f3f4}[\u{e0020}-\u{e007f}]{0,7})[\u{e0020}-\u{e007f}]`;

/**
 * Regular expression source (needs the `u` flag) for one character that is invisible or reverses the text direction.
 */
export const INVISIBLE = String.raw`(?!${SHAPING})[\p{Cc}\p{Cf}\u2028\u2029]`;

const INVISIBLE_RUN = new RegExp(String.raw`((?:(?![\t\n]|\r\n)${INVISIBLE})+)`, 'u');

/**
 * Splits text into alternating parts: visible text at even indexes, runs of invisible characters at odd ones. Tabs and
 * line ends count as visible.
 */
export function splitAtInvisible(text: string): string[] {
  return text.split(INVISIBLE_RUN);
}

/** Whether the text has at least one line end, all of its line ends are CRLF, and it has no lone carriage return. */
export function isCrlf(text: string): boolean {
  return text.includes('\r\n') && !/\r(?!\n)|(?<!\r)\n/.test(text);
}

/** Captures one escape sequence in a key as the API writes it: `\\` for a backslash, or `\xNN` for a byte. */
export const KEY_ESCAPE = /(\\\\|\\x[0-9a-fA-F]{2})/;

/** Converts literal text to the API's form of a key, by escaping backslashes. */
export function escapeKey(text: string): string {
  return text.replaceAll('\\', '\\\\');
}

/** Splits an escaped key into alternating parts: literal text at even indexes, runs of `\xNN` escapes at odd ones. */
export function splitAtBytes(key: string): string[] {
  const parts = [''];
  for (const [at, piece] of key.split(KEY_ESCAPE).entries()) {
    if (piece === '') continue;
    const isBackslash = at % 2 === 1 && piece === '\\\\';
    const isByte = at % 2 === 1 && !isBackslash;
    const isInBytes = parts.length % 2 === 0;
    const before = isByte === isInBytes ? (parts.pop() ?? '') : '';
    parts.push(before + (isBackslash ? '\\' : piece));
  }
  return parts;
}

/** The reverse of `escapeKey`. Undefined if the key has an escaped byte. */
export function unescapeKey(key: string): string | undefined {
  const [text, bytes] = splitAtBytes(key);
  return bytes === undefined ? text : undefined;
}
