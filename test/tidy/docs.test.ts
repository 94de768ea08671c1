/** Goal: the pages about the design name only what exists. Method: files, functions, tests and links are looked up in the repository. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { PLANTED_FAULTS } from '../sim/planted.ts';
import { brokenLinkOf, parsePage } from './markdown.ts';
import { ROOT, filesOf, isTypeScript, textOf } from './source.ts';

const sources = filesOf(ROOT, ['shared', 'services'], isTypeScript);
const pages = filesOf(ROOT, ['.'], (path) => path.endsWith('.md') && path !== 'CHANGELOG.md');

const sourcesNamed = (name: string): string[] => sources.filter((path) => `/${path}`.endsWith(`/${name}`));
const codesOf = (text: string): string[] => [...text.matchAll(/`([^`]+)`/g)].map(([, code = '']) => code);

/** What a text names that does not exist: source files, what is said to stand in the file named before it, and tests. */
function missing(text: string): string[] {
  let files: readonly string[] = [];
  return codesOf(text).filter((code) => {
    if (isTypeScript(code)) {
      files = sourcesNamed(code);
      return files.length === 0;
    }
    if (code.includes('/')) return !existsSync(join(ROOT, code)) && !existsSync(join(ROOT, `test/${code}.test.ts`));
    return !files.some((file) => textOf(ROOT, file).includes(code));
  });
}

describe('docs/rules.md', () => {
  const rules = textOf(ROOT, 'docs/rules.md')
    .split(/^## (?=R\d+ · )/m)
    .slice(1);
  const built = rules.filter((rule) => !rule.includes('**Not built yet.**'));

  test('numbers the rules without gaps, and says where each is enforced and tested', () => {
    expect(rules.map((rule) => /^R\d+/.exec(rule)?.[0])).toEqual(rules.map((_, i) => `R${i + 1}`));
    expect(built.filter((rule) => !/^- Enforced in .*`/m.test(rule) || !/^- Tested by .*`/m.test(rule))).toEqual([]);
  });

  test('names files, functions and tests that exist', () => {
    const lists = built.map((rule) => rule.slice(rule.indexOf('- Enforced in')));
    expect(lists.flatMap(missing)).toEqual([]);
  });

  test('names planted faults that exist', () => {
    const named = built.flatMap((rule) => {
      const [, faults = ''] = /Planted faults?: ([^]*)/.exec(rule) ?? [];
      return [...faults.replace(/\s+/g, ' ').matchAll(/_([^_]+)_/g)].map(([, name = '']) => name);
    });
    expect(named.length).toBeGreaterThan(20);
    expect(named.filter((name) => !PLANTED_FAULTS.some((fault) => fault.name.includes(name)))).toEqual([]);
  });

  test('negative control: a file, a function and a test that do not exist are found', () => {
    expect(missing('`paxos/learner.ts`: `#count`, `unit/paxos/learner`')).toEqual([]);
    expect(missing('`paxos/lerner.ts`, `paxos/learner.ts`: `#cuont`, `unit/paxos/lerner`')).toEqual([
      'paxos/lerner.ts',
      '#cuont',
      'unit/paxos/lerner',
    ]);
  });
});

describe('ARCHITECTURE.md', () => {
  const map = textOf(ROOT, 'ARCHITECTURE.md');

  test('lists every rule, with a file and a test that exist', () => {
    const numbers = (text: string, pattern: RegExp): (string | undefined)[] =>
      [...text.matchAll(pattern)].map(([, number]) => number);
    expect(numbers(map, /^- \*\*(R\d+)\*\* /gm)).toEqual(numbers(textOf(ROOT, 'docs/rules.md'), /^## (R\d+) · /gm));
    expect([...map.matchAll(/^- \*\*R\d+\*\* .*$/gm)].flatMap(([line]) => missing(line))).toEqual([]);
  });

  test('names paths that exist', () => {
    const roles = ['acceptor', 'proposer', 'learner'];
    const paths = parsePage(map)
      .codes.filter((code) => /^(shared|services|test|deploy|docs|proto)\//.test(code))
      .flatMap((path) => (path.includes('ROLE') ? roles.map((role) => path.replace('ROLE', role)) : [path]));
    expect(paths.length).toBeGreaterThan(20);
    expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
  });
});

describe('README files beside the code', () => {
  const readmes = pages.filter((path) => /^(shared|services)\//.test(path));

  test.each(readmes)('%s: names source files and private functions that exist', (path) => {
    const codes = codesOf(textOf(ROOT, path).replace(/^```[^]*?^```/gm, ''));
    const files = codes.filter((code) => /^[\w./-]+\.tsx?$/.test(code));
    expect(files.filter((name) => sourcesNamed(name).length === 0)).toEqual([]);
    const text = sources.map((source) => textOf(ROOT, source)).join('\n');
    expect(codes.filter((code) => /^#\w/.test(code) && !text.includes(`${code}(`))).toEqual([]);
  });
});

describe('docs/decisions', () => {
  test('the index lists every page with its title, status and date', () => {
    const listed = [
      ...textOf(ROOT, 'docs/decisions/README.md').matchAll(/^\| \[(.+)\]\((.+)\) +\| (.+?) +\| (.+?) +\|$/gm),
    ];
    const index = listed.map(([, title, file, status, date]) => [`docs/decisions/${file ?? ''}`, title, status, date]);
    const written = filesOf(ROOT, ['docs'], (path) => /^docs\/decisions\/\d{4}-.*\.md$/.test(path)).map((path) => {
      const [, title, status, date] =
        /^# (.+)\n\n\*\*Status:\*\* (.+) · \*\*Date:\*\* (.+)\n/.exec(textOf(ROOT, path)) ?? [];
      return [path, title, status, date];
    });
    expect(written.length).toBeGreaterThan(40);
    expect(index.sort()).toEqual(written);
  });
});

test.each(pages)('%s: every link leads to a file and a heading', (path) => {
  const local = parsePage(textOf(ROOT, path)).links.filter(({ target }) => !/^https?:/.test(target));
  expect(local.flatMap(({ target }) => brokenLinkOf(ROOT, path, target))).toEqual([]);
});
