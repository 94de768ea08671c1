import { columnsOf, showLine } from '../../../shared/ops/text.ts';

/** Lines of at most `width` columns; those after the first leave room for `indent`. Only a word that is longer than a line is cut. */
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

/** The length of the beginning that fits into so many columns. The first character always does. */
function lengthWithin(text: string, columns: number): number {
  let [length, used] = [0, 0];
  for (const character of text) {
    used += columnsOf(character);
    if (used > columns && length > 0) break;
    length += character.length;
  }
  return length;
}
