/**
 * Makes the copy of the source that the checker runs. Files are transpiled so that each private field `#x` becomes a
 * public `$x`, which lets the checker read and compare states. The copy may also contain one injected bug.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { plant, ROOT, sourcesFrom, writeCopy, type Fault, type Sources } from '../sim/sources.ts';

/** Returns the source files that a copy of the checker needs. */
export const modelSources = (): Sources => sourcesFrom('test/model/run.ts');

/**
 * Writes a copy into a directory under `dist`, where its imports find node_modules. Call `remove` when done. Throws if
 * the bug's edit does not match the source.
 */
export function makeCopy(fault?: Fault): { readonly directory: string; readonly remove: () => void } {
  const sources = modelSources();
  const planted = new Map([...sources, ...(fault === undefined ? [] : plant(sources, fault))]);
  mkdirSync(join(ROOT, 'dist'), { recursive: true });
  const directory = mkdtempSync(join(ROOT, 'dist', 'model-'));
  writeCopy(directory, new Map([...planted].map(([file, text]) => [file, transpileOnce(text)])));
  return { directory, remove: () => rmSync(directory, { recursive: true, force: true }) };
}

/** Cache of transpiled code by source text, because copies differ in only a few files. */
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

/** Renames `#x` to `$x` in the syntax tree, so that strings and comments are not touched. */
const openPrivateNames: ts.TransformerFactory<ts.SourceFile> = (context) => (file) => {
  const visit = (node: ts.Node): ts.Node =>
    ts.isPrivateIdentifier(node)
      ? context.factory.createIdentifier(`$${node.text.slice(1)}`)
      : ts.visitEachChild(node, visit, context);
  return ts.visitEachChild(file, visit, context);
};
