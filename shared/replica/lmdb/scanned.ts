/**
 * The rows of a store that is only read, for a restore. That store may be the only one, and one that its learner refuses. A search for the
 * logs would end at a key that has changed, and miss the logs behind it. So they are found by a scan of the whole file.
 */
import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { compareBytes } from '../../base/batch.ts';
import { SynodError } from '../../base/errors.ts';
import type { Row } from '../../machine/state-machine.ts';
import { CONTENT_KINDS, keys, KINDS, logInKey, PREFIX_BYTES } from '../rows.ts';
import type { RowSnapshot } from '../rows.ts';
import { blamesMemory } from '../../process/heap.ts';
import { DAMAGED, LmdbRows } from './rows.ts';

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
      `the process that scans the learner's store in ${folder} ran out of memory. Check the free memory and its limits (ulimit -v); then try again`,
    );
  if (status === NOT_LOADED)
    throw new SynodError(
      'UNAVAILABLE',
      `the process that scans the learner's store in ${folder} cannot load LMDB: ${stderr.toString().trim()}. Nothing was changed. Check the installation of Synod; then try again`,
    );
  // LMDB does none of these, so they say nothing about the store. Ctrl-C reaches that process, too.
  if (error !== undefined || FROM_OUTSIDE.has(signal))
    throw new SynodError(
      'UNAVAILABLE',
      `the process that scans the learner's store in ${folder} ${error === undefined ? `was killed (${String(signal)})` : `could not start: ${error.message}`}. Nothing was changed. Unless you ended it, check the memory and the limit on processes; then try again`,
    );
  const why =
    status === ENDED_EARLY
      ? 'a damaged page hides the rows behind it'
      : `the process that tried ended with ${signal ?? `code ${String(status)}`}`;
  throw new SynodError('DATA_LOSS', `the learner's store in ${folder} cannot be read as a whole: ${why}. ${remedy}`);
}

/** The script gets the URL of lmdb-js as a module: its CommonJS build does not load from a path with `#` or `%`. */
function scanFlags(): string[] {
  // Programs that embed Synod may be tested by a Jest that has no `import.meta.resolve`.
  const commonJs = pathToFileURL(createRequire(import.meta.url).resolve('lmdb'));
  return ['--input-type=module', '-e', SCAN, new URL('../node-index.js', commonJs).href];
}

export class ScannedRows extends LmdbRows {
  /** The state row of each log, by its number. */
  #states: Map<number, Row> | undefined;

  constructor(folder: string) {
    super({ folder, isReadOnly: true });
  }

  override range(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    return from[0] === KINDS.state ? this.#statesIn(from) : super.range(from, below);
  }

  override snapshot(): RowSnapshot {
    const snapshot = super.snapshot();
    return {
      ...snapshot,
      range: (from, below) => (from[0] === KINDS.state ? this.#statesIn(from) : snapshot.range(from, below)),
    };
  }

  /** State rows are asked for all at once, or for the one log that `from` names. */
  #statesIn(from: Uint8Array): Row[] {
    const states = (this.#states ??= statesOf(this.all()));
    if (from.length < PREFIX_BYTES) return [...states.values()].sort((a, b) => compareBytes(a.key, b.key));
    const state = states.get(logInKey(from));
    return state === undefined ? [] : [state];
  }
}

/** A log gets a damaged state row if it has two, or if it has other rows and none. */
function statesOf(rows: Iterable<Row>): Map<number, Row> {
  const sound = new Map<number, Uint8Array>();
  const [numbers, discarded] = [new Set<number>(), new Set<number>()];
  for (const { key, value } of rows) {
    if (key.length < PREFIX_BYTES) continue;
    const [kind = KINDS.identity] = key;
    const [number, isSound] = [logInKey(key), value.length > 0];
    if (kind === KINDS.state && isSound) sound.set(number, sound.has(number) ? DAMAGED : value);
    if (kind === KINDS.leftover && isSound) discarded.add(number);
    if (kind === KINDS.state ? key.length === PREFIX_BYTES : isSound && CONTENT_KINDS.includes(kind))
      numbers.add(number);
  }
  const logs = [...numbers].filter((number) => sound.has(number) || !discarded.has(number));
  return new Map(logs.map((number) => [number, { key: keys.state(number), value: sound.get(number) ?? DAMAGED }]));
}
