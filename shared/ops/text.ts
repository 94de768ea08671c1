/** Text that somebody else chose, such as the name of a log, on a terminal. */

/** What a terminal would not show but do, and what turns a line round. */
const CONTROL = /[\p{Cc}\p{Cf}\u2028\u2029]/gu;

/**
 * A text on one line: as it is, or in quotes and with control characters written out, so that it can neither break a
 * table nor move a terminal's cursor. What would be taken for something else without quotes gets them, too.
 */
export function showText(text: string): string {
  return text.search(CONTROL) >= 0 || text.startsWith('"') || text.startsWith('base64:') ? quoted(text) : text;
}

/** As `showText`. A name with a space at either end gets quotes, too: in a table it would look like another one. */
export function showName(name: string): string {
  return name === name.trim() ? showText(name) : quoted(name);
}

/**
 * The name of a log in an argument. Only a name that `needsQuotes` is read from its quoted form. Any other text stands for itself. So only a
 * log whose own name is such a form needs care: without further quotes, it leads to the log inside them.
 */
export function readName(shown: string): string {
  try {
    const name: unknown = JSON.parse(shown);
    return typeof name === 'string' && quoted(name) === shown && needsQuotes(name) ? name : shown;
  } catch {
    return shown;
  }
}

/** The name of a log in a command that people paste into a shell; `readName` takes it. */
export function shellName(name: string): string {
  return shellText(needsQuotes(name) ? quoted(name) : name);
}

/** No argument can hold a NUL, and a quoted form would be taken for the name in it. */
function needsQuotes(name: string): boolean {
  return name.search(CONTROL) >= 0 || readName(name) !== name;
}

function quoted(text: string): string {
  return showLine(JSON.stringify(text));
}

/** A line or a cell that is made already: control characters that are left in it are written out. */
export function showLine(line: string): string {
  return line.replaceAll(CONTROL, escaped);
}

/** One word of a command that people paste into a shell: as it is, or in quotes within which the shell runs and expands nothing. */
export function shellText(word: string): string {
  return /^(?!=)[\w.,:=+/@%-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;
}

/** As in JSON: a character above U+FFFF takes two escapes. */
function escaped(character: string): string {
  return character.replaceAll(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Characters that take two columns of a terminal, and those that take none. */
const WIDE =
  /[\u1100-\u115F\u2E80-\u303E\u3041-\uA4CF\uAC00-\uD7A3\uF900-\uFAFF\uFE30-\uFE6F\uFF00-\uFF60\uFFE0-\uFFE6\u{20000}-\u{3FFFD}]|\p{Emoji_Presentation}/u;
const ZERO = /\p{Mn}|\p{Me}/u;

/** Columns of a terminal that a line takes. */
export function columnsOf(line: string): number {
  let columns = 0;
  for (const character of line) columns += columnsOfOne(character);
  return columns;
}

/** At most so many columns; where something is left out, an ellipsis says so. */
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

/** `1 key`, `2 keys`. */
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
