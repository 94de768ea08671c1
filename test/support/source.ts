/** Lists and reads this repository's files, for tests that check the source itself. */
import { readFileSync, readdirSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import ts from 'typescript';

export const ROOT = resolve(import.meta.dirname, '..', '..');

/** Directories that contain only generated or installed files. */
const SKIPPED = new Set(['node_modules', 'dist', 'data', 'coverage', 'results', '.git', '.venv', 'gen', 'gen-store']);

/**
 * Lists the wanted files in the given directories, as sorted paths relative to `root`. Generated and installed files
 * are skipped.
 */
export function filesOf(root: string, directories: readonly string[], wanted: (path: string) => boolean): string[] {
  const found: string[] = [];
  const walk = (directory: string): void => {
    for (const entry of readdirSync(directory, { withFileTypes: true })) {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) {
        if (!SKIPPED.has(entry.name)) walk(path);
      } else if (entry.isFile()) {
        const name = relative(root, path).replaceAll('\\', '/');
        if (wanted(name)) found.push(name);
      }
    }
  };
  const there = new Set(readdirSync(root));
  for (const directory of directories) if (directory === '.' || there.has(directory)) walk(join(root, directory));
  return found.sort();
}

/** Whether a path is a TypeScript file, including the .tsx files of the console's page. */
export const isTypeScript = (path: string): boolean => /\.tsx?$/.test(path);

export function textOf(root: string, path: string): string {
  return readFileSync(join(root, path), 'utf8');
}

export interface Import {
  readonly from: string;
  /** A path below the root for a file of this repository, otherwise the name of the package or Node module. */
  readonly to: string;
  readonly local: boolean;
}

/** Everything that a file imports or re-exports, types included. */
export function importsOf(root: string, path: string): Import[] {
  const specifiers = ts.preProcessFile(textOf(root, path), true, true).importedFiles.map((file) => file.fileName);
  return specifiers.map((specifier) => {
    if (specifier.startsWith('#')) return { from: path, to: specifier.slice(1), local: true };
    const local = specifier.startsWith('.');
    const to = local ? relative(root, resolve(root, dirname(path), specifier)).replaceAll('\\', '/') : specifier;
    return { from: path, to, local };
  });
}
