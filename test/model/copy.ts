/**
 * Makes the copy of the source that the checker runs: the shipped files, transpiled, in which a private field `#x` is the plain
 * field `$x`, so that states can be read and compared; and, for a negative control, with one planted edit.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { plant, ROOT, sourcesFrom, writeCopy, type Fault, type Sources } from '../sim/sources.ts';

/** What runs in a copy. */
export const modelSources = (): Sources => sourcesFrom('test/model/run.ts');

/** Returns the folder of the copy, below `dist` so that packages resolve; `remove` it when done. Throws when the edit's text is gone. */
export function makeCopy(fault?: Fault): { readonly folder: string; readonly remove: () => void } {
  const sources = modelSources();
  const planted = new Map([...sources, ...(fault === undefined ? [] : plant(sources, fault))]);
  mkdirSync(join(ROOT, 'dist'), { recursive: true });
  const folder = mkdtempSync(join(ROOT, 'dist', 'model-'));
  writeCopy(folder, new Map([...planted].map(([file, text]) => [file, transpileOnce(text)])));
  return { folder, remove: () => rmSync(folder, { recursive: true, force: true }) };
}

/** By source text: copies differ in few files. */
const transpiled = new Map<string, string>();

function transpileOnce(text: string): string {
  const code = transpiled.get(text) ?? transpile(text);
  transpiled.set(text, code);
  return code;
}

function transpile(text: string): string {
  return ts.transpileModule(text, {
    compilerOptions: {
      target: ts.ScriptTarget.ES2025,
      module: ts.ModuleKind.ESNext,
      verbatimModuleSyntax: true,
    },
    transformers: { before: [openPrivateNames] },
  }).outputText;
}

/** `#x` → `$x`, in the syntax tree: no text in a string or a comment is touched, and nothing else changes. */
const openPrivateNames: ts.TransformerFactory<ts.SourceFile> = (context) => (file) => {
  const visit = (node: ts.Node): ts.Node =>
    ts.isPrivateIdentifier(node)
      ? context.factory.createIdentifier(`$${node.text.slice(1)}`)
      : ts.visitEachChild(node, visit, context);
  return ts.visitEachChild(file, visit, context);
};
