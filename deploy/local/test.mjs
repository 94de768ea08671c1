/**
 * `npm test`: installs and builds what is missing, then runs the tests that everybody runs; `--long` runs the others, `--quick` those
 * that take seconds. Whoever names files gets these, whatever they take. All other arguments go to jest.
 */
import { ROOT, become, prepare } from './prepare.mjs';

const given = process.argv.slice(2);
const kind = given[0] === '--long' ? 'long' : given[0] === '--quick' ? 'quick' : 'usual';
const args = kind === 'usual' ? given : given.slice(1);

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

/** The files of this kind, as arguments; none where the arguments name some. Says how long they take. */
async function files() {
  // Packages, so that they are there only now.
  const { buildArgv } = await import('jest-cli');
  const { testFiles, secondsOf } = await import('../../test/files.mjs');
  const { _: named, testPathPatterns = [] } = await buildArgv(args);
  if (named.length > 0 || testPathPatterns.length > 0) return [];
  const chosen = testFiles(ROOT, kind);
  const minutes = Math.ceil(chosen.reduce((sum, file) => sum + secondsOf(file), 0) / 60 / 2);
  process.stderr.write(
    `${chosen.length} test files, about ${minutes} minute${minutes === 1 ? '' : 's'} on two cores that do nothing else …\n`,
  );
  return ['--runTestsByPath', ...chosen];
}
