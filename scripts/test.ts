/**
 * `npm test`: runs the tests of one tier, which is the quick one unless `--long`, `--alone` or `--nightly` comes first.
 * Files that the arguments name are run whatever their tier. All other arguments go to jest.
 */
import { buildArgv } from 'jest';

/** The tests in these directories need nothing but Node. */
const QUICK = '**/test/{cli,linear,tidy,trace,unit}/**/*.test.ts';
const [ALONE, NIGHTLY] = ['**/test/**/alone/**/*.test.ts', '**/test/**/nightly/**/*.test.ts'];
const TIERS: Readonly<Record<string, readonly string[]>> = {
  '--quick': [QUICK, `!${ALONE}`, `!${NIGHTLY}`],
  '--long': ['**/*.test.ts', `!${QUICK}`, `!${ALONE}`, `!${NIGHTLY}`],
  '--alone': [ALONE, `!${NIGHTLY}`],
  '--nightly': [NIGHTLY],
};

const args = process.argv.slice(2);
const tier = Object.hasOwn(TIERS, args[0] ?? '') ? args.shift() : '--quick';
const { _: named, testPathPatterns = [] } = await buildArgv(args);
const namesFiles = named.length > 0 || testPathPatterns.length > 0;

process.execve?.(process.execPath, [
  process.execPath,
  // A larger young generation is collected less often.
  '--max-semi-space-size=64',
  '--experimental-vm-modules',
  '--disable-warning=ExperimentalWarning',
  'node_modules/jest/bin/jest.js',
  ...args,
  ...(namesFiles ? [] : ['--testMatch', ...(TIERS[tier ?? ''] ?? [])]),
]);
