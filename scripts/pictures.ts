/**
 * `npm run pictures [-- DIRECTORY]` runs the demonstrations on temporary clusters and writes their SVG diagrams for
 * docs/learn. Every run gives a different diagram, so look at each before committing it.
 */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = join(import.meta.dirname, '..');

/**
 * The acceptable number of rows in a diagram. Races between members change the number, so a demonstration is repeated
 * until it fits.
 */
const ROWS = { min: 15, max: 20 };
const TRIES_MAX = 8;

const directory = process.argv[2] ?? join(ROOT, 'docs', 'learn', 'pictures');
for (const name of ['basic', 'multi', 'partition', 'learner', 'fast']) {
  const file = join(directory, `${name}.svg`);
  for (let tries = 1; ; tries++) {
    const code = await play([join(ROOT, 'scripts', 'demo.ts'), name, '--svg', file, '--alone', '--fast']);
    if (code !== 0) fail(`${file} is not fit to be committed: the demonstration ended with ${code}`);
    const rows = readFileSync(file, 'utf8').split('<g ').length - 1;
    if (rows >= ROWS.min && rows <= ROWS.max) break;
    if (tries === TRIES_MAX) fail(`${file} has ${rows} rows, not ${ROWS.min} to ${ROWS.max}, after ${tries} runs`);
  }
  process.stdout.write(`${file}\n`);
}

function fail(line: string): never {
  process.stderr.write(`${line}\n`);
  process.exit(1);
}

function play(args: readonly string[]): Promise<number> {
  return new Promise((resolve) => {
    const child = spawn(process.execPath, args, { cwd: ROOT, stdio: ['ignore', 'ignore', 'inherit'] });
    child.on('error', () => resolve(1));
    child.on('exit', (code) => resolve(code ?? 1));
  });
}
