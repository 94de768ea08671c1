/** Which characters of a key or a value a reader cannot see. */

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
