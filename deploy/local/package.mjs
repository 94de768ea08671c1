/** The first half of `npm run package`: a current build to pack. It cannot be a `prepack` script, because .npmrc turns those off. */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, prepare } from './prepare.mjs';

await prepare();
// The compiler leaves behind what it once made of sources that are gone.
const COMPILED = /\.(js|js\.map|d\.ts)$/;
// Only in what is packed: tests keep copies elsewhere in dist while they run.
const packed = ['shared', 'services'].flatMap((folder) =>
  readdirSync(join(ROOT, 'dist', folder), { recursive: true }).map((file) => join(folder, file)),
);
// The page of the console is bundled, not compiled file by file.
const PAGE = join('services', 'console', 'static');
for (const file of packed.filter((each) => !each.startsWith(PAGE)))
  if (COMPILED.test(file) && !existsSync(join(ROOT, file.replace(COMPILED, '.ts')))) rmSync(join(ROOT, 'dist', file));
