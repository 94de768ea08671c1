/** Formats untrusted text, such as log names, safely for a terminal. Also formats times, sizes and counts. */

/** Characters that a terminal would act on instead of showing, and those that reverse the text direction. */
const CONTROL = /[\p{Cc}\p{Cf}\u2028\u2029]/gu;

/**
 * Formats text for one line. Text with control characters is quoted and escaped, so that it cannot break a table or
 * move the cursor. Text that starts with `"` or `base64:` is quoted too, because it would otherwise be ambiguous.
 */
export function showText(text: string): string {
  return text.search(CONTROL) >= 0 || text.startsWith('"') || text.startsWith('base64:') ? quoted(text) : text;
}

/** Like `showText`, but also quotes a name with leading or trailing space, which would be invisible in a table. */
export function showName(name: string): string {
  return name === name.trim() ? showText(name) : quoted(name);
}

/**
 * Parses a log name given as an argument. It is unquoted only if it is exactly the quoted form of a name that
 * `needsQuotes`; any other text is taken literally. So to address a log whose real name looks like such a form, quote
 * it once more.
 */
export function readName(shown: string): string {
  try {
    const name: unknown = JSON.parse(shown);
    return typeof name === 'string' && quoted(name) === shown && needsQuotes(name) ? name : shown;
  } catch {
    return shown;
  }
}

/** Formats a log name for a command that users paste into a shell. `readName` parses the result. */
export function shellName(name: string): string {
  return shellText(needsQuotes(name) ? quoted(name) : name);
}

/**
 * Whether a name must be quoted as an argument: it has control characters (an argument cannot hold a NUL), or it would
 * itself be read as a quoted name.
 */
function needsQuotes(name: string): boolean {
  return name.search(CONTROL) >= 0 || readName(name) !== name;
}

function quoted(text: string): string {
  return showLine(JSON.stringify(text));
}

/** Escapes any control characters in an already formatted line or cell. */
export function showLine(line: string): string {
  return line.replaceAll(CONTROL, escaped);
}

/**
 * Quotes one word of a command that users paste into a shell, if needed, so that the shell neither expands nor executes
 * any of it.
 */
export function shellText(word: string): string {
  return /^(?!=)[\w.,:=+/@%-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;
}

/** Escapes a character as JSON does, with two `\u` escapes for one above U+FFFF. */
function escaped(character: string): string {
  return character.replaceAll(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Characters that are two terminal columns wide (`WIDE`), and those without width (`ZERO`). */
const WIDE =
  /[\u1100-\u115F\u2E80-\u303E\u3041-\uA4CF\uAC00-\uD7A3\uF900-\uFAFF\uFE30-\uFE6F\uFF00-\uFF60\uFFE0-\uFFE6\u{20000}-\u{3FFFD}]|\p{Emoji_Presentation}/u;
const ZERO = /\p{Mn}|\p{Me}/u;

/** Returns the width of a line in terminal columns. */
export function columnsOf(line: string): number {
  let columns = 0;
  for (const character of line) columns += columnsOfOne(character);
  return columns;
}

/** Truncates a line to at most `columns` terminal columns, ending it with an ellipsis if it was cut. */
export function cutTo(line: string, columns: number): string {
  if (columnsOf(line) <= columns) return line;
  let kept = '';
  let used = 1;
  for (const character of line) {
    used += columnsOfOne(character);
    if (used > columns) break;
    kept += character;
  }
  return `${kept}…`;
}

function columnsOfOne(character: string): number {
  if (ZERO.test(character)) return 0;
  return WIDE.test(character) ? 2 : 1;
}

/** `2026-12-17 16:20:01`, in this machine's time zone. */
export function timeText(at: number, millis = false): string {
  const time = new Date(at);
  const two = (n: number): string => String(n).padStart(2, '0');
  const day = [time.getFullYear(), time.getMonth() + 1, time.getDate()].map(two).join('-');
  const text = [time.getHours(), time.getMinutes(), time.getSeconds()].map(two).join(':');
  return `${day} ${text}${millis ? `.${String(time.getMilliseconds()).padStart(3, '0')}` : ''}`;
}

/** Formats a count with its noun: `1 key`, `2 keys`. */
export function countText(count: number | bigint, noun: string): string {
  return `${count} ${noun}${Number(count) === 1 ? '' : 's'}`;
}

/** `3.2 MiB` */
export function bytesText(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let at = 0;
  let value = bytes;
  for (; value >= 1024 && at < units.length - 1; at++) value /= 1024;
  return `${at === 0 ? String(value) : value.toFixed(1)} ${units[at] ?? ''}`;
}

/** `4d 3h`, `12m 5s`, `850ms` */
export function ageText(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)}ms`;
  const seconds = Math.floor(ms / 1_000);
  const parts: readonly (readonly [number, string])[] = [
    [Math.floor(seconds / 86_400), 'd'],
    [Math.floor(seconds / 3_600) % 24, 'h'],
    [Math.floor(seconds / 60) % 60, 'm'],
    [seconds % 60, 's'],
  ];
  const first = parts.findIndex(([count]) => count > 0);
  return parts
    .slice(first, first + 2)
    .filter(([count], at) => at === 0 || count > 0)
    .map(([count, unit]) => `${count}${unit}`)
    .join(' ');
}
