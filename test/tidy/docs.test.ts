/** The pages for contributors name only what exists: files, functions, tests and links are looked up. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { PLANTED_FAULTS } from '../sim/planted.ts';
import { brokenLinkOf, parsePage } from '../support/markdown.ts';
import { ROOT, filesOf, isTypeScript, textOf } from '../support/source.ts';

const sources = filesOf(ROOT, ['shared', 'services'], isTypeScript);
const pages = filesOf(ROOT, ['.'], (path) => path.endsWith('.md') && path !== 'CHANGELOG.md');

const sourcesNamed = (name: string): string[] => sources.filter((path) => `/${path}`.endsWith(`/${name}`));
const exists = (path: string): boolean => existsSync(join(ROOT, path));
const codesOf = (text: string): string[] => [...text.matchAll(/`([^`]+)`/g)].map(([, code = '']) => code);

/** What a text names that does not exist: source files, what is said to stand in the file named before it, and tests. */
function missing(text: string): string[] {
  let files: readonly string[] = [];
  return codesOf(text).filter((code) => {
    if (isTypeScript(code)) {
      files = sourcesNamed(code);
      return files.length === 0;
    }
    if (code.includes('/')) return !exists(code) && !exists(`test/${code}.test.ts`);
    return !files.some((file) =>
      textOf(ROOT, file)
        .split(/[^#\w]+/)
        .includes(code),
    );
  });
}

describe('docs/internals/rules.md', () => {
  const rules = textOf(ROOT, 'docs/internals/rules.md')
    .split(/^## (?=R\d+ · )/m)
    .slice(1);

  test('numbers the rules without gaps, and says where each is enforced and tested', () => {
    expect(rules.map((rule) => /^R\d+/.exec(rule)?.[0])).toEqual(rules.map((_, i) => `R${i + 1}`));
    expect(rules.filter((rule) => !/^- Enforced in .*`/m.test(rule) || !/^- Tested by .*`/m.test(rule))).toEqual([]);
  });

  test('names files, functions and tests that exist', () => {
    expect(rules.flatMap((rule) => missing(rule.slice(rule.indexOf('- Enforced in'))))).toEqual([]);
  });

  test('names injected bugs that exist', () => {
    const named = rules.flatMap((rule) => {
      const [, bugs = ''] = /Injected bugs?: (.*)/.exec(rule) ?? [];
      return [...bugs.matchAll(/_([^_]+)_/g)].map(([, name = '']) => name);
    });
    expect(named.length).toBeGreaterThan(20);
    expect(named.filter((name) => !PLANTED_FAULTS.some((fault) => fault.name.includes(name)))).toEqual([]);
  });
});

test('ARCHITECTURE.md: each step of a walk names files that exist, and functions that stand in them', () => {
  const steps = textOf(ROOT, 'ARCHITECTURE.md').match(/^\d+\. .*$/gm) ?? [];
  expect(steps.length).toBeGreaterThan(20);
  expect(steps.flatMap(missing)).toEqual([]);
});

test('negative control: a file, a function and a test that do not exist are found', () => {
  expect(missing('`paxos/learner.ts`: `#count`, `unit/paxos/learner`')).toEqual([]);
  expect(missing('`paxos/lerner.ts`, `paxos/learner.ts`: `#cuont`, `#coun`, `unit/paxos/lerner`')).toEqual([
    'paxos/lerner.ts',
    '#cuont',
    '#coun',
    'unit/paxos/lerner',
  ]);
});

test.each(['ARCHITECTURE.md', 'CONTRIBUTING.md', ...pages.filter((path) => path.startsWith('docs/internals/'))])(
  '%s: names paths and npm scripts that exist',
  (page) => {
    const text = textOf(ROOT, page);
    const paths = parsePage(text)
      .codes.filter((code) => /^(shared|services|test|deploy|docs|proto)\/\S*$/.test(code))
      .flatMap((path) => ['acceptor', 'proposer', 'learner'].map((role) => path.replace('ROLE', role)));
    expect(paths.filter((path) => !exists(path) && !exists(`${path}.test.ts`))).toEqual([]);
    const { scripts } = JSON.parse(textOf(ROOT, 'package.json')) as { scripts: object };
    expect([...text.matchAll(/npm run ([\w:]+)/g)].filter(([, name = '']) => !(name in scripts))).toEqual([]);
  },
);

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

test.each(pages)('%s: every link leads to a file and a heading', (path) => {
  const local = parsePage(textOf(ROOT, path)).links.filter(({ target }) => !/^https?:/.test(target));
  expect(local.flatMap(({ target }) => brokenLinkOf(ROOT, path, target))).toEqual([]);
});

describe('tables', () => {
  const cellCount = (row) => row.split(/(?<!\\)\|/).length;
  /** The rows that would not be rendered as part of a table, or that have more or fewer cells than its head. */
  const brokenRows = (text) =>
    (text.replace(/^ *```[^]*?^ *```/gm, '').match(/(^ *\|.*\n)+/gm) ?? []).flatMap((table) => {
      const rows = table.trimEnd().split('\n');
      if (!/^[ |:-]+$/.test(rows[1] ?? '')) return rows;
      return rows.filter((row) => cellCount(row) !== cellCount(rows[0]));
    });

  test('have a head, and its number of cells in every row', () => {
    expect([...pages, 'CHANGELOG.md'].flatMap((path) => brokenRows(textOf(ROOT, path)))).toEqual([]);
  });

  test('negative control: a further cell, a missing one and a row after a blank line are found', () => {
    const text = '| a | b |\n| - | - |\n| 1 | 2 | 3 |\n| 4 |\n| 5 \\| 6 | 7 |\n\n| 8 | 9 |\n';
    expect(brokenRows(text)).toEqual(['| 1 | 2 | 3 |', '| 4 |', '| 8 | 9 |']);
  });
});

test('pages for users and operators cite no rule by its number', () => {
  const forUsers = filesOf(ROOT, ['docs', 'deploy'], (path) =>
    /^(docs\/(?!internals|learn).*\.md|deploy\/monitoring\/.*\.(json|yaml))$/.test(path),
  );
  expect(forUsers).toContain('docs/reference/package.md');
  expect(['README.md', ...forUsers].filter((path) => /\bR\d{1,2}\b/.test(textOf(ROOT, path)))).toEqual([]);
});

test('no page, script or message suggests a command with which npm could fetch a package by its name', () => {
  // Synod is in no registry. Where it is not installed, npx would run a stranger's package with the operator's keys.
  const fetching =
    /\b(?:npx|npm (?:exec|x))\s+(?!--no-install\b)(?:-\S+\s+)*(?:synod|buf)\S*|\bnpm (?:i|install)\s+(?:-\S+\s+)*synod\S*|'npx'/g;
  const programs = filesOf(ROOT, ['bin', 'deploy', 'docs', 'services', 'shared'], (path) =>
    /\.(tsx?|mjs|sh|txt|yaml)$/.test(path),
  );
  const found = [...pages, 'CHANGELOG.md', ...programs].flatMap((path) =>
    (textOf(ROOT, path).match(fetching) ?? []).map((command) => `${path}: ${command}`),
  );
  expect(found).toEqual([]);
  const bad = ['npx synodctl', 'npx -y synod', 'npm exec synodctl', 'npm install -g synod'];
  expect([...bad, 'npx --no-install buf', 'npm install ./synod-*.tgz'].join('\n').match(fetching)).toEqual(bad);
});
