import { showLine } from '../../../shared/view/text.ts';

/** Lines of at most `width` characters; those after the first leave room for `indent`. Only a word that is longer than a line is cut. */
export function wrapWords(text: string, width: number, indent = 0): string[] {
  const lines: string[] = [];
  let rest = showLine(text);
  for (let room = width; rest.length > room; room = width - indent) {
    const space = rest.lastIndexOf(' ', room);
    const end = space > 0 ? space : room;
    lines.push(rest.slice(0, end));
    rest = rest.slice(end).trimStart();
  }
  return [...lines, rest];
}
