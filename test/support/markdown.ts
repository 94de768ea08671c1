/**
 * Parses Markdown pages into headings, code, links and commands, for tests that compare the docs with their
 * translations and with the programs.
 */
import { existsSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { textOf } from './source.ts';

export interface Block {
  /** The language named after the opening fence. `text` marks a diagram, which may be translated. */
  readonly language: string;
  /** The block's lines, with the fence's indentation removed. */
  readonly lines: readonly string[];
}

export interface Page {
  readonly headings: readonly { readonly level: number; readonly slug: string }[];
  readonly blocks: readonly Block[];
  /** The page's inline code spans, sorted and without duplicates. */
  readonly codes: readonly string[];
  readonly links: readonly { readonly target: string; readonly isPicture: boolean }[];
  /** `tables` has the number of rows in each table. `items` is the total number of list items. */
  readonly tables: readonly number[];
  readonly items: number;
  readonly years: readonly string[];
}

export function parsePage(text: string): Page {
  const { prose, blocks } = separate(text);
  const plain = prose.map((line) => line.replace(/`[^`]*`/g, '`'));
  const headings = prose.flatMap((line) => {
    const [, marks, title] = /^(#+) (.*)$/.exec(line) ?? [];
    return marks === undefined || title === undefined ? [] : [{ level: marks.length, slug: slugOf(title) }];
  });
  const links = plain.flatMap((line) =>
    [...line.matchAll(/(!?)\[[^\]]*\]\(([^)\s]+)\)/g)].map(([, mark, target = '']) => ({
      target,
      isPicture: mark === '!',
    })),
  );
  return {
    headings,
    blocks,
    codes: sortedOnce([...prose.join('\n').matchAll(/`([^`]+)`/g)].map(([, code = '']) => code)),
    links,
    tables: tableRows(plain),
    items: plain.filter((line) => /^ *(-|\d+\.) /.test(line)).length,
    years: sortedOnce([...plain.join('\n').matchAll(/(?<![\d.,:])(?:19|20)\d\d(?!\d|[,:]\d)/g)].map(([year]) => year)),
  };
}

/** Describes each structural difference between a page and its translation. Returns an empty list if they match. */
export function differences(page: Page, twin: Page): string[] {
  const found: string[] = [];
  const same = (what: string, a: unknown, b: unknown): void => {
    const [one, other] = [JSON.stringify(a), JSON.stringify(b)];
    if (one !== other) found.push(`${what}: ${one} here, ${other} in the twin`);
  };
  const missing = (what: string, a: readonly string[], b: readonly string[]): void => {
    for (const each of a) if (!b.includes(each)) found.push(`${what} ${each} is not in the twin`);
    for (const each of b) if (!a.includes(each)) found.push(`${what} ${each} is in the twin alone`);
  };
  const level = ({ level }: { level: number }): number => level;
  same('levels of headings', page.headings.map(level), twin.headings.map(level));
  same('rows of tables', page.tables, twin.tables);
  same('items of lists', page.items, twin.items);
  same('blocks of code', page.blocks.length, twin.blocks.length);
  page.blocks.forEach((block, i) => {
    const other = twin.blocks[i];
    if (other !== undefined) same(`block ${i + 1}`, essence(block), essence(other));
  });
  missing('code', page.codes, twin.codes);
  missing('link', targetsOf(page), targetsOf(twin));
  missing('year', page.years, twin.years);
  return found;
}

/** A shell command from a page, split into words, without any trailing comment. */
export type Command = readonly string[];

/** Returns the `npm` and `synodctl` commands in a page's code blocks and inline code. */
export function commandsOf(page: Page): Command[] {
  const lines = page.blocks.flatMap((block) => {
    if (block.language === 'console')
      return joined(block.lines)
        .filter((line) => line.startsWith('$ '))
        .map((line) => line.slice(2));
    return block.language === '' ? joined(block.lines) : [];
  });
  return [...lines, ...page.codes].flatMap(pipeline).filter(([first]) => first === 'npm' || first === 'synodctl');
}

/** Splits a shell line into the commands of its pipeline, and each command into words, respecting quotes. */
function pipeline(line: string): Command[] {
  const commands: string[][] = [[]];
  for (const [token] of line.matchAll(/(?:"[^"]*"|'[^']*'|[^\s"'])+/g)) {
    if (token.startsWith('#')) break;
    if (token === '|') commands.push([]);
    else commands[commands.length - 1]?.push(token.replace(/"([^"]*)"|'([^']*)'/g, '$1$2'));
  }
  return commands.filter((words) => words.length > 0);
}

function joined(lines: readonly string[]): string[] {
  return lines.join('\n').replace(/\\\n/g, ' ').split('\n');
}

/**
 * Checks that a link on the page `from` leads to an existing file and heading. Returns the problem, or an empty list.
 */
export function brokenLinkOf(root: string, from: string, target: string): string[] {
  const [file = '', anchor] = target.split('#');
  const path = file === '' ? from : normalize(join(dirname(from), file)).replaceAll('\\', '/');
  if (!existsSync(join(root, path))) return [`${target}: there is no ${path}`];
  if (anchor === undefined || parsePage(textOf(root, path)).headings.some(({ slug }) => slug === anchor)) return [];
  return [`${target}: ${path} has no such heading`];
}

/** The anchor that GitHub gives a heading. */
export function slugOf(title: string): string {
  return title
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .replace(/\s/g, '-');
}

function separate(text: string): { prose: string[]; blocks: Block[] } {
  const prose: string[] = [];
  const blocks: Block[] = [];
  let open: { language: string; indent: number; lines: string[] } | undefined;
  for (const line of text.split('\n')) {
    const [, indent = '', language = ''] = /^( *)```(\w*)$/.exec(line) ?? [];
    const isFence = line.trimStart().startsWith('```');
    if (open === undefined && isFence) open = { language, indent: indent.length, lines: [] };
    else if (open === undefined) prose.push(line);
    else if (isFence) {
      blocks.push({ language: open.language, lines: open.lines });
      open = undefined;
    } else open.lines.push(line.slice(open.indent));
  }
  return { prose, blocks };
}

/**
 * Returns the part of a block that a translation must preserve: a diagram's number of lines, or code without its
 * comments.
 */
function essence({ language, lines }: Block): unknown {
  if (language === 'text') return [language, lines.length];
  return [language, ...lines.map((line) => line.replace(/(^|\s+)(#|\/\/) .*$/, ''))];
}

function tableRows(lines: readonly string[]): number[] {
  const counts: number[] = [];
  let rows = 0;
  for (const line of [...lines, '']) {
    if (line.startsWith('|')) rows++;
    else if (rows > 0) {
      counts.push(rows);
      rows = 0;
    }
  }
  return counts;
}

/**
 * Returns a page's link targets in a form that is the same in every language: without anchors, and with one name for
 * both READMEs.
 */
function targetsOf(page: Page): string[] {
  return sortedOnce(page.links.map(({ target }) => target.replace(/#.*$/, '').replace('README.zh-CN.md', 'README.md')));
}

function sortedOnce(texts: readonly string[]): string[] {
  return [...new Set(texts)].sort();
}
