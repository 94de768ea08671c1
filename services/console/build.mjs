/** Builds the page into dist/services/console/static. Its types are checked by `npm run typecheck`. */
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

await build({
  absWorkingDir: fileURLToPath(new URL('page', import.meta.url)),
  entryPoints: ['main.tsx', 'main.css', 'index.html', 'icon.svg'],
  loader: { '.html': 'copy', '.svg': 'copy' },
  outdir: '../../../dist/services/console/static',
  bundle: true,
  format: 'esm',
  target: 'es2022',
  minify: true,
  charset: 'utf8',
  logLevel: 'warning',
});
