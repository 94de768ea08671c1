/** Builds the page into dist/services/console/static. Its types are checked by `npm run typecheck`. */
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { licencesOf } from '../licences.mjs';

const PAGE = fileURLToPath(new URL('page', import.meta.url));
const STATIC = resolve(PAGE, '../../../dist/services/console/static');

const { metafile } = await build({
  absWorkingDir: PAGE,
  entryPoints: ['main.tsx', 'main.css', 'index.html', 'icon.svg'],
  loader: { '.html': 'copy', '.svg': 'copy' },
  outdir: STATIC,
  bundle: true,
  format: 'esm',
  target: 'es2022',
  minify: true,
  charset: 'utf8',
  logLevel: 'warning',
  metafile: true,
});

writeFileSync(join(STATIC, 'licences.txt'), licencesOf('main.js', metafile, PAGE));
