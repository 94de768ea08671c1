import Table from 'cli-table3';
import { showLine } from './text.ts';

const NO_LINES = Object.fromEntries(
  'top top-mid top-left top-right bottom bottom-mid bottom-left bottom-right left left-mid mid mid-mid right right-mid'
    .split(' ')
    .map((place) => [place, '']),
);

/**
 * Formats a borderless table with columns as wide as their content. Control characters in cells are escaped, so they
 * cannot break the layout.
 */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const out = new Table({
    head: [...head],
    chars: { ...NO_LINES, middle: '  ' },
    style: { head: [], border: [], 'padding-left': 0, 'padding-right': 0 },
  });
  for (const row of rows) out.push(row.map(showLine));
  return out
    .toString()
    .split('\n')
    .map((line) => line.trimEnd());
}
