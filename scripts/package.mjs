/**
 * npm's `prepare` script: a current build to pack. It is no `prepack` script, because npm does not run those when it installs from a git
 * URL. npm also runs it after an install in the repository.
 */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, prepare } from './prepare.mjs';

// npx runs this script whenever it is called in the repository, and hides its output. bin/ builds what is missing.
if (process.env.npm_command === 'exec') process.exit(0);
// Only a pack may find a fresh clone. Otherwise npm has just installed the packages that it was asked for, perhaps without the compiler.
const mayInstall = ['pack', 'publish'].includes(process.env.npm_command);
if (!mayInstall && !existsSync(join(ROOT, 'node_modules', 'typescript'))) process.exit(0);
await prepare({ mayInstall });

// The compiler leaves behind what it once made of sources that are gone.
const COMPILED = /\.(js|js\.map|d\.ts)$/;
// Only in what is packed: tests keep copies elsewhere in dist while they run.
const packed = ['shared', 'services'].flatMap((folder) =>
  readdirSync(join(ROOT, 'dist', folder), { recursive: true }).map((file) => join(folder, file)),
);
// These are bundled, not compiled file by file.
const BUNDLED = [join('services', 'console', 'static'), join('services', 'cli', 'parts')];
for (const file of packed.filter((each) => !BUNDLED.some((folder) => each.startsWith(folder))))
  if (COMPILED.test(file) && !existsSync(join(ROOT, file.replace(COMPILED, '.ts')))) rmSync(join(ROOT, 'dist', file));
