/** Builds the roles from the current sources with small edits, to imitate earlier or later releases. */
import { symlinkSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { build } from 'esbuild';
import type { Plugin } from 'esbuild';
import { ROOT } from '../support/cluster.ts';

/** A replacement in one source file. */
export type Edit = readonly [file: string, from: RegExp, to: string];

/** Like the release 0.3.0, a build with these edits states no protocol number and checks none. */
export const UNNUMBERED: readonly Edit[] = [
  ['shared/wire/protocol.ts', /PROTOCOL = \d+/, 'PROTOCOL = undefined'],
  ['shared/wire/protocol.ts', /protocol === PROTOCOL/, 'true'],
];

/**
 * Writes `services/ROLE/main.mjs` into the given directory, for each role. Throws if an edit finds nothing to replace.
 */
export async function buildWith(directory: string, roles: readonly string[], edits: readonly Edit[]): Promise<void> {
  const unused = new Set(edits);
  const editing: Plugin = {
    name: 'edits',
    setup(builder) {
      builder.onLoad({ filter: /\.ts$/ }, async ({ path }) => {
        let contents = await readFile(path, 'utf8');
        for (const edit of edits) {
          const [file, from, to] = edit;
          if (file !== relative(ROOT, path) || !from.test(contents)) continue;
          contents = contents.replace(from, to);
          unused.delete(edit);
        }
        return { contents, loader: 'ts' };
      });
    },
  };
  await build({
    absWorkingDir: ROOT,
    entryPoints: roles.map((role) => `services/${role}/main.ts`),
    outbase: '.',
    outdir: directory,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    plugins: [editing],
  });
  if (unused.size > 0)
    throw new Error(`the sources have changed, and these edits no longer apply: ${[...unused].join('; ')}`);
  // A role finds the files of the package, such as the descriptors for reflection, through its package.json.
  for (const name of ['node_modules', 'package.json']) symlinkSync(join(ROOT, name), join(directory, name));
}
