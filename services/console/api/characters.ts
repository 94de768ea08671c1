/** Which characters of a key or a value a reader cannot see, and how the API escapes them in a key. */

/** Joiners and direction marks shape Persian words and emoji, and tags make flags. After ASCII they would only hide a difference. */
const SHAPING = String.raw`(?<=[^\0-\x7f])[\u061c\u200c-\u200f]|(?<=\u{1f3f4}[\u{e0020}-\u{e007f}]{0,7})[\u{e0020}-\u{e007f}]`;

/** One character that is invisible, or turns a line round. A source, for regular expressions with the flag `u`. */
export const INVISIBLE = String.raw`(?!${SHAPING})[\p{Cc}\p{Cf}\u2028\u2029]`;

const INVISIBLE_RUN = new RegExp(String.raw`((?:(?![\t\n]|\r\n)${INVISIBLE})+)`, 'u');

/** Text and runs of invisible characters in turn, beginning with text. Tabs and line ends are text. */
export function splitAtInvisible(text: string): string[] {
  return text.split(INVISIBLE_RUN);
}

/** Whether it has line ends, each of them is CRLF, and no carriage return stands alone. */
export function isCrlf(text: string): boolean {
  return text.includes('\r\n') && !/\r(?!\n)|(?<!\r)\n/.test(text);
}

/** One escape in a key of the API, as a group: `\\` for a backslash, or `\xNN` for a byte. */
export const KEY_ESCAPE = /(\\\\|\\x[0-9a-fA-F]{2})/;

/** The key of the API that has exactly these characters. */
export function escapeKey(text: string): string {
  return text.replaceAll('\\', '\\\\');
}

/** A key of the API as literal text and runs of `\xNN` in turn, beginning with text. */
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
export function plainTextOf(key: string): string | undefined {
  const [text, bytes] = splitAtBytes(key);
  return bytes === undefined ? text : undefined;
}
