export function code(text: string): string {
  return `\`${text}\``;
}

/** Formats a Markdown table. Cells are not padded, so that editing one cell changes only one line. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (row: readonly string[]): string => `| ${row.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [head, head.map(() => '-'), ...rows].map(line).join('\n');
}

/** Formats a generated page. A notice at its top names `source` as the place to edit. */
export function page(title: string, source: string, paragraphs: readonly string[]): string {
  const notice = `<!-- Made by \`npm run reference\` from ${source}. -->`;
  return `${[`# ${title}`, notice, ...paragraphs].filter((each) => each !== '').join('\n\n')}\n`;
}

/** Groups items by key, in the order in which the keys first appear. */
export function grouped<T>(items: Iterable<T>, keyOf: (item: T) => string): Map<string, [T, ...T[]]> {
  const groups = new Map<string, [T, ...T[]]>();
  for (const item of items) {
    const group = groups.get(keyOf(item));
    if (group === undefined) groups.set(keyOf(item), [item]);
    else group.push(item);
  }
  return groups;
}
