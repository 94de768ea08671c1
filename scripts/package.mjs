/**
 * npm's `prepare` script, which makes sure that the build is current before the package is packed. A `prepack` script
 * would not do, because npm skips those when it installs from a git URL. npm also runs `prepare` after an install in
 * the repository.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, prepare } from './prepare.mjs';

// npx runs this script on every call in the repository, and hides its output. Skip the build: the programs in bin/
// build what is missing.
if (process.env.npm_command === 'exec') process.exit(0);
// Only `npm pack` and `npm publish` may need to install dependencies, in a fresh clone. In other cases npm has just
// installed what the user asked for, which may exclude the compiler (`--omit=dev`).
const mayInstall = ['pack', 'publish'].includes(process.env.npm_command);
if (!mayInstall && !existsSync(join(ROOT, 'node_modules', 'typescript'))) process.exit(0);
await prepare({ mayInstall });
