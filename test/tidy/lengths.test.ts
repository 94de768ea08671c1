/**
 * A function does one thing, and a file is about one thing. Counted in statements, so that nobody gains by packing lines: a long literal
 * or a comment costs nothing. What is above the limits is named here, and may only get smaller.
 */
import { describe, expect, test } from '@jest/globals';
import ts from 'typescript';
import { ROOT, filesOf, textOf } from './source.ts';

const FUNCTION_MAX = 45;
const FILE_MAX = 280;

/** Statements that are allowed to a file above the limit: each is one side of a conversation, and reads best in one place. */
const ALLOWED: Readonly<Record<string, number>> = {
  'shared/paxos/acceptor/acceptor.ts': 400,
};

interface Length {
  readonly what: string;
  readonly statements: number;
}

/** The statements of a file, and of each of its functions. A function inside another counts in both; a block is no statement of its own. */
function lengthsOf(path: string, text: string): { readonly file: Length; readonly functions: Length[] } {
  const source = ts.createSourceFile(path, text, ts.ScriptTarget.ES2022, true);
  const functions: Length[] = [];
  const count = (node: ts.Node): number => {
    let statements = ts.isStatement(node) && !ts.isBlock(node) ? 1 : 0;
    ts.forEachChild(node, (child) => {
      statements += count(child);
    });
    if (ts.isFunctionLike(node) && 'body' in node && node.body !== undefined)
      functions.push({ what: `${path} ${nameOf(node, source)}`, statements });
    return statements;
  };
  return { file: { what: path, statements: count(source) }, functions };
}

function nameOf(node: ts.SignatureDeclaration, source: ts.SourceFile): string {
  if (node.name !== undefined) return node.name.getText(source);
  if (ts.isConstructorDeclaration(node)) return 'constructor';
  return ts.isVariableDeclaration(node.parent) ? node.parent.name.getText(source) : '(unnamed)';
}

function tooLong(lengths: readonly Length[], max: number, allowed = ALLOWED): string[] {
  return lengths
    .filter(({ what, statements }) => statements > (allowed[what] ?? max))
    .map(({ what, statements }) => `${what}: ${statements} statements`);
}

const paths = filesOf(ROOT, ['shared', 'services', 'deploy', 'bin'], (path) => /\.(tsx?|mjs)$/.test(path));
const all = paths.map((path) => lengthsOf(path, textOf(ROOT, path)));

describe('lengths', () => {
  test(`no function has more than ${FUNCTION_MAX} statements`, () => {
    expect(
      tooLong(
        all.flatMap(({ functions }) => functions),
        FUNCTION_MAX,
      ),
    ).toEqual([]);
  });

  test(`no file has more than ${FILE_MAX} statements`, () => {
    expect(
      tooLong(
        all.map(({ file }) => file),
        FILE_MAX,
      ),
    ).toEqual([]);
  });

  test('what is back within the limits has no allowance any more', () => {
    const long = all.filter(({ file }) => file.statements > FILE_MAX).map(({ file }) => file.what);
    expect(Object.keys(ALLOWED).filter((what) => !long.includes(what))).toEqual([]);
  });

  test('the page of the console is counted, with the functions inside its JSX', () => {
    expect(paths).toContain('services/console/page/main.tsx');
    const { functions } = lengthsOf('x.tsx', `const a = <p onClick={() => { ${'b(); '.repeat(46)} }}>it's</p>;`);
    expect(tooLong(functions, FUNCTION_MAX)).toEqual(['x.tsx (unnamed): 46 statements']);
  });

  test('a planted function of 46 statements is found, by its name', () => {
    const body = 'if (a) { b(); }\n'.repeat(23);
    const { functions } = lengthsOf('x.ts', `class A {\n  long() {\n${body}  }\n  short() {}\n}\n`);
    expect(tooLong(functions, FUNCTION_MAX)).toEqual(['x.ts long: 46 statements']);
    expect(tooLong(functions, FUNCTION_MAX, { 'x.ts long': 46 })).toEqual([]);
  });
});
