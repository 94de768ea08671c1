/** How the commands find their built code. */
import { existsSync } from 'node:fs';

/** Only a checkout has this file. */
const PREPARE = new URL('../scripts/prepare.mjs', import.meta.url);

/** Imports a file below `dist`. In a checkout, it is built first if it is missing. */
export async function load(file) {
  const built = new URL(`../dist/${file}`, import.meta.url);
  if (!existsSync(built)) await build(file);
  return import(built.href);
}

/** In a checkout whose source was edited, this keeps a command from running the old build. */
export async function refresh() {
  if (existsSync(PREPARE)) await (await import(PREPARE.href)).rebuildIfEdited();
}

async function build(file) {
  if (!existsSync(PREPARE)) {
    process.stderr.write(
      `This copy of Synod has no dist/${file}, and nothing was started. The container image runs single roles only. ` +
        'The package is built by its prepare script: pack it, or install it from git, without --ignore-scripts.\n',
    );
    process.exit(1);
  }
  await (await import(PREPARE.href)).prepare();
}
