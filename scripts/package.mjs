/**
 * npm's `prepare` script: a current build to pack. It is no `prepack` script, because npm does not run those when it installs from a git
 * URL. npm also runs it after an install in the repository.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, prepare } from './prepare.mjs';

// npx runs this script whenever it is called in the repository, and hides its output. bin/ builds what is missing.
if (process.env.npm_command === 'exec') process.exit(0);
// Only a pack may find a fresh clone. Otherwise npm has just installed the packages that it was asked for, perhaps without the compiler.
const mayInstall = ['pack', 'publish'].includes(process.env.npm_command);
if (!mayInstall && !existsSync(join(ROOT, 'node_modules', 'typescript'))) process.exit(0);
await prepare({ mayInstall });
