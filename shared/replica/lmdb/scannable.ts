/** Whether a damaged file can be read from end to end. LMDB ends the process that reads a damaged page, so another one tries first. */
import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { SynodError } from '../../base/errors.ts';
import { blamesMemory } from '../../process/heap.ts';

/** No log has this number. To leave it out is to do without the scan. */
export const UNSCANNED = '#0';

export const WITHOUT_SCAN =
  `Restore from another learner. Or take only the logs that a search finds, and check that none is missing: --without '${UNSCANNED}'. ` +
  'The log with the damaged page must be left out, too';

/** The exit code of a scan that has missed rows: lmdb-js takes a key of length 0 for the end. */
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
 * Scans the file in another process: LMDB ends whoever reads a damaged page, also one of a log that is left out. Throws DATA_LOSS if that
 * happens, and UNAVAILABLE if the process could not try.
 */
export function requireScannable(folder: string, remedy = WITHOUT_SCAN): void {
  const { status, signal, error, stderr } = spawnSync(process.execPath, [...scanFlags(), folder], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  if (status === 0) return;
  if (error === undefined && blamesMemory(stderr.toString()))
    throw new SynodError(
      'RESOURCE_EXHAUSTED',
      `the process that scans the learner's replica in ${folder} ran out of memory. Check the free memory and its limits (ulimit -v); then try again`,
    );
  if (status === NOT_LOADED)
    throw new SynodError(
      'UNAVAILABLE',
      `the process that scans the learner's replica in ${folder} cannot load LMDB: ${stderr.toString().trim()}. Nothing was changed. Check the installation of Synod; then try again`,
    );
  // LMDB does none of these, so they say nothing about the store. Ctrl-C reaches that process, too.
  if (error !== undefined || FROM_OUTSIDE.has(signal))
    throw new SynodError(
      'UNAVAILABLE',
      `the process that scans the learner's replica in ${folder} ${error === undefined ? `was killed (${String(signal)})` : `could not start: ${error.message}`}. Nothing was changed. Unless you ended it, check the memory and the limit on processes; then try again`,
    );
  const why =
    status === ENDED_EARLY
      ? 'a damaged page hides the rows behind it'
      : `the process that tried ended with ${signal ?? `code ${String(status)}`}`;
  throw new SynodError('DATA_LOSS', `the learner's replica in ${folder} cannot be read as a whole: ${why}. ${remedy}`);
}

/** The script gets the URL of lmdb-js as a module: its CommonJS build does not load from a path with `#` or `%`. */
function scanFlags(): string[] {
  // Programs that embed Synod may be tested by a Jest that has no `import.meta.resolve`.
  const commonJs = pathToFileURL(createRequire(import.meta.url).resolve('lmdb'));
  return ['--input-type=module', '-e', SCAN, new URL('../node-index.js', commonJs).href];
}
