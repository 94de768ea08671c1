/** Chinese stands only in the catalogues, and every translation is used. The compiler finds the missing ones. */
import { expect, test } from '@jest/globals';
import ts from 'typescript';
import { ROOT, filesOf, isTypeScript, textOf } from '../support/source.ts';

/** Each catalogue, with the directories whose source holds its English texts. */
const CATALOGUES = [
  ['services/console/page/zh.ts', ['services/console/page']],
  ['services/console/server/zh.ts', ['services/console/server', 'shared/membership']],
  ['shared/ops/zh.ts', ['shared/ops']],
] as const;

/** This catalogue is keyed by the kinds of trace events, so the compiler checks it both ways. */
const TRACE_CATALOGUE = 'shared/ops/trace/zh.ts';

/** Han characters, and Chinese punctuation. */
const CHINESE = /[\p{Script=Han}\u3000-\u303f\uff00-\uffef]/u;

function nodesOf(path: string): ts.Node[] {
  const nodes: ts.Node[] = [];
  const visit = (node: ts.Node): void => {
    nodes.push(node);
    node.forEachChild(visit);
  };
  visit(ts.createSourceFile(path, textOf(ROOT, path), ts.ScriptTarget.Latest));
  return nodes;
}

test('no source file but the catalogues holds Chinese', () => {
  const sources = filesOf(ROOT, ['services', 'shared'], (path) => /\.(tsx?|mjs|css|html)$/.test(path));
  const withChinese = sources.filter((path) => CHINESE.test(textOf(ROOT, path)));
  expect(withChinese.sort()).toEqual([...CATALOGUES.map(([path]) => path), TRACE_CATALOGUE].sort());
});

test.each(CATALOGUES)('every translation in %s is used', (catalogue, directories) => {
  const keys = nodesOf(catalogue)
    .filter(ts.isVariableDeclaration)
    .filter(({ name }) => ts.isIdentifier(name) && name.text === 'CHINESE')
    .flatMap(
      ({ initializer }) => ((initializer as ts.AsExpression).expression as ts.ObjectLiteralExpression).properties,
    )
    .map(({ name }) => (name as ts.StringLiteral | ts.Identifier).text);
  expect(keys.length).toBeGreaterThan(100);

  const isCaller = (path: string): boolean =>
    isTypeScript(path) && path !== catalogue && directories.some((directory) => path.startsWith(`${directory}/`));
  const nodes = filesOf(ROOT, ['services', 'shared'], isCaller).flatMap(nodesOf);
  const literals = new Set(nodes.filter(ts.isStringLiteralLike).map(({ text }) => text));
  // A call may compute the part after the `|`, as in text(`{risk}|${kind}`).
  const prefixes = nodes
    .filter(ts.isTemplateExpression)
    .map(({ head }) => head.text)
    .filter((head) => head.endsWith('|'));
  expect(keys.filter((key) => !literals.has(key) && !prefixes.some((prefix) => key.startsWith(prefix)))).toEqual([]);
});
