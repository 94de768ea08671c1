/**
 * Goal: every rule in docs/learn links to the few lines that keep it, also after the code has changed.
 * Method: the links of each page are compared with what `npm run links` would write now.
 */
import { describe, expect, test } from '@jest/globals';
import { PLACES, linesOf, withLinks, type Read } from '../../scripts/links.ts';
import { ROOT, filesOf, textOf } from '../support/source.ts';

const read: Read = (path) => textOf(ROOT, path);
const pages = filesOf(ROOT, ['docs'], (path) => /^docs\/learn\/(en|zh-CN)\/.*\.md$/.test(path));
const labelsOf = (path: string): string[] =>
  [...read(path).matchAll(/^\[([\w-]+)\]: /gm)].map(([, label = '']) => label).sort();

describe('links from docs/learn to the code', () => {
  test.each(pages)('%s has the present line numbers (if not: npm run links)', (path) => {
    expect(read(path)).toBe(withLinks(read(path), read));
  });

  test('both languages link to the same places, and every place is linked to', () => {
    const english = pages.filter((path) => path.includes('/en/'));
    for (const path of english)
      expect([path, labelsOf(path.replace('/en/', '/zh-CN/'))]).toEqual([path, labelsOf(path)]);
    expect([...new Set(english.flatMap(labelsOf))].sort()).toEqual(Object.keys(PLACES).sort());
  });

  test.each(Object.entries(PLACES))('the lines of %s hold its texts', (_, place) => {
    const [file, firstText, lastText = '}'] = place;
    const [first, last] = linesOf(place, read);
    const lines = read(file)
      .split('\n')
      .slice(first - 1, last);
    expect(lines.join('\n')).toContain(firstText);
    expect(lines.at(-1)).toContain(lastText);
  });

  test('a rule becomes a link to its function with the comment, but not in code, links or headings', () => {
    const source = ['class J {', '  /** Why. */', '  #fail(cause: unknown) {', '    if (x) {', '    }', '  }', '}'];
    const others = '## R1\n\n`R2`, [rule R3](a.md), [R5](b.md)\n\n```\nR6\n```\n';
    const linked = withLinks(`${others}See R4.\n`, () => source.join('\n'));
    expect(linked.startsWith(`${others}See [R4].\n`)).toBe(true);
    expect(linked.match(/^\[.*\]: .*/gm)).toEqual(['[R4]: ../../../shared/journal/journal.ts#L2-L6']);
  });

  test('negative control: code that moves, is renamed or is there twice, and a label that is unknown, are found', () => {
    const page = read('docs/learn/en/04-safety.md');
    expect(withLinks(page, (path) => `\n${read(path)}`)).not.toBe(page);
    expect(() => withLinks(page, (path) => read(path).replaceAll('judgeTail', 'judgeEnd'))).toThrow('judgeTail');
    expect(() => withLinks(page, (path) => read(path).repeat(2))).toThrow('exactly one line');
    expect(() => withLinks('[words][nothing]\n', read)).toThrow('the label nothing');
  });
});
