/** Builds the page into dist/services/console/static. Its types are checked by `npm run typecheck`. */
import { readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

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

// The licences of the bundled packages ask that their text goes with every copy.
const bundled = Object.keys(metafile.inputs).flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []);
const notices = [...new Set(bundled)].sort().map((folder) => noticeOf(resolve(PAGE, folder)));
writeFileSync(join(STATIC, 'licences.txt'), ['main.js contains these packages.\n', ...notices].join('\n'));

function noticeOf(folder) {
  const { name, version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const file = readdirSync(folder).find((each) => /^licen[cs]e/i.test(each));
  if (file === undefined) throw new Error(`${name} has no licence file, so it cannot be bundled into the page`);
  return `${name} ${version}\n\n${readFileSync(join(folder, file), 'utf8').trim()}\n`;
}
