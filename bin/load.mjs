/** How the commands find their compiled code. */
import { existsSync } from 'node:fs';

/** Imports a file below `dist`. In the repository, it is built first if it is missing. */
export async function load(file) {
  const built = new URL(`../dist/${file}`, import.meta.url);
  if (!existsSync(built)) await build(file);
  return import(built.href);
}

async function build(file) {
  const builder = new URL('../scripts/prepare.mjs', import.meta.url);
  if (!existsSync(builder)) {
    process.stderr.write(
      `This copy of Synod has no dist/${file}, and nothing was started. The container image runs single roles only. ` +
        'The package is built by its prepare script: pack it, or install it from git, without --ignore-scripts.\n',
    );
    process.exit(1);
  }
  const { prepare } = await import(builder.href);
  await prepare();
}
