/**
 * `npm test`: installs and builds what is missing, then runs the tests of one tier, which is the quick one unless `--long`, `--alone` or
 * `--nightly` comes first. Whoever names files gets these, of any tier. All other arguments go to jest.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, become, prepare } from './prepare.mjs';

/** These need nothing but Node. */
const QUICK_FOLDERS = ['linear', 'tidy', 'trace', 'unit'];

const given = process.argv.slice(2);
const tier = { '--long': 'long', '--alone': 'alone', '--nightly': 'nightly' }[given[0]] ?? 'quick';
const args = tier === 'quick' ? given : given.slice(1);

await prepare();
become([
  // Fewer collections of young objects.
  '--max-semi-space-size=64',
  '--experimental-vm-modules',
  '--disable-warning=ExperimentalWarning',
  'node_modules/jest/bin/jest.js',
  ...args,
  ...(await files()),
]);

/** The files of the tier, as arguments; none where the arguments name some. */
async function files() {
  // A package, so it is there only now.
  const { buildArgv } = await import('jest-cli');
  const { _: named, testPathPatterns = [] } = await buildArgv(args);
  if (named.length > 0 || testPathPatterns.length > 0) return [];
  const chosen = readdirSync(join(ROOT, 'test'), { recursive: true }).filter(
    (path) => path.endsWith('.test.ts') && tierOf(path) === tier,
  );
  return ['--runTestsByPath', ...chosen.map((path) => join('test', path))];
}

/** The folder alone decides. `path` is below test/. */
function tierOf(path) {
  const folders = path.split(/[/\\]/).slice(0, -1);
  if (folders.includes('nightly')) return 'nightly';
  if (folders.includes('alone')) return 'alone';
  return QUICK_FOLDERS.includes(folders[0]) ? 'quick' : 'long';
}
