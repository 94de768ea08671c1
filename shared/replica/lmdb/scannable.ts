/**
 * Tests whether a possibly damaged file can be read from end to end. LMDB crashes on a corrupt page, so a child process
 * tries first.
 */
import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { SynodError } from '#shared/base/errors.ts';
import { blamesMemory } from '#shared/process/heap.ts';

/** The `--without` value that skips the scan. No log has the number 0. */
export const UNSCANNED = '#0';

export const WITHOUT_SCAN =
  `Restore from another learner. Or take only the logs that a search finds, and check that none is missing: --without '${UNSCANNED}'. ` +
  'The log with the damaged page must be left out, too';

/** The exit code of a scan that ended early, because lmdb-js treats a key of length 0 as the end of the data. */
const ENDED_EARLY = 65;
/** The exit code of a scan that could not load lmdb-js. */
const NOT_LOADED = 69;

const FROM_OUTSIDE: ReadonlySet<string | null> = new Set(['SIGKILL', 'SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT']);

const SCAN = `
const { open } = await import(process.argv[1]).catch((error) => {
  console.error(error.message);
  process.exit(${NOT_LOADED});
});
const db = open({ path: process.argv[2], readOnly: true, noSubdir: false, encoding: 'binary', keyEncoding: 'binary', overlappingSync: false });
let first, last;
for (const { key } of db.getRange({ start: Buffer.of(0) })) [first, last] = [first ?? key, key];
const isOutermost = (key, reverse) => [...db.getKeys({ start: undefined, end: undefined, reverse, limit: 1 })][0]?.toString('hex') === key?.toString('hex');
if (!isOutermost(first, false) || !isOutermost(last, true) || (first === undefined && db.getStats().entryCount > 0)) process.exitCode = ${ENDED_EARLY};
`;

/**
 * Scans the file in a child process, because LMDB crashes on any corrupt page, even one of a log that the caller leaves
 * out. Throws DATA_LOSS if the scan fails, and UNAVAILABLE or RESOURCE_EXHAUSTED if the child could not run it.
 */
export function requireScannable(directory: string, remedy = WITHOUT_SCAN): void {
  const { status, signal, error, stderr } = spawnSync(process.execPath, [...scanFlags(), directory], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  if (status === 0) return;
  if (error === undefined && blamesMemory(stderr.toString()))
    throw new SynodError(
      'RESOURCE_EXHAUSTED',
      `the process that scans the learner's replica in ${directory} ran out of memory. Check the free memory and its limits (ulimit -v); then try again`,
    );
  if (status === NOT_LOADED)
    throw new SynodError(
      'UNAVAILABLE',
      `the process that scans the learner's replica in ${directory} cannot load LMDB: ${stderr.toString().trim()}. Nothing was changed. Check the installation of Synod; then try again`,
    );
  // LMDB causes neither a failed spawn nor these signals, so they are no evidence of damage. Ctrl-C reaches the child
  // too.
  if (error !== undefined || FROM_OUTSIDE.has(signal))
    throw new SynodError(
      'UNAVAILABLE',
      `the process that scans the learner's replica in ${directory} ${error === undefined ? `was killed (${String(signal)})` : `could not start: ${error.message}`}. Nothing was changed. Unless you ended it, check the memory and the limit on processes; then try again`,
    );
  const why =
    status === ENDED_EARLY
      ? 'a damaged page hides the rows behind it'
      : `the process that tried ended with ${signal ?? `code ${String(status)}`}`;
  throw new SynodError(
    'DATA_LOSS',
    `the learner's replica in ${directory} cannot be read as a whole: ${why}. ${remedy}`,
  );
}

/**
 * Returns Node's arguments for the scan. They name the ES module build of lmdb-js, because the CommonJS build does not
 * load from a path with `#` or `%`.
 */
function scanFlags(): string[] {
  // Avoid `import.meta.resolve`: programs that embed Synod may be tested with a Jest that lacks it.
  const commonJs = pathToFileURL(createRequire(import.meta.url).resolve('lmdb'));
  return ['--input-type=module', '-e', SCAN, new URL('../node-index.js', commonJs).href];
}
