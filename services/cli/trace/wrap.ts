import { columnsOf, showLine } from '#shared/ops/text.ts';

/**
 * Wraps text into lines of at most `width` columns. Lines after the first are shorter by `indent`. A word is split only
 * if it is longer than a line.
 */
export function wrapWords(text: string, width: number, indent = 0): string[] {
  const lines: string[] = [];
  let rest = showLine(text);
  for (let room = width; ; room = width - indent) {
    const fitting = lengthWithin(rest, room);
    if (fitting === rest.length) return [...lines, rest];
    const space = rest.lastIndexOf(' ', fitting);
    const end = space > 0 ? space : fitting;
    lines.push(rest.slice(0, end));
    rest = rest.slice(end).trimStart();
  }
}

/** Returns the length of the longest prefix that fits in `columns`. The prefix always includes the first character. */
function lengthWithin(text: string, columns: number): number {
  let [length, used] = [0, 0];
  for (const character of text) {
    used += columnsOf(character);
    if (used > columns && length > 0) break;
    length += character.length;
  }
  return length;
}
