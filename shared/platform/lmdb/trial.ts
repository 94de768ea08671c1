/**
 * LMDB trusts its file: a damaged page can end the process without a word, at every start again. So after two such ends, a learner first checks
 * the pages, and then reads the store in another process, for a minute at most in all. A hole in the file can end it in the same way.
 */
import { spawn } from 'node:child_process';
import { appendFileSync, lstatSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import type { Log } from '../../ports/telemetry.ts';
import { StoreDamage } from '../../replica/damage.ts';
import { blamesMemory } from '../heap.ts';
import { hasEarlyHead, requireLmdbFiles, scriptFlags } from './files.ts';
import { lacksSpaceForHoles, requireSpaceToRead } from './holes.ts';
import { checkPages } from './pages.ts';
import { requireSpaceToOpen } from './rows.ts';

/** Has a byte for every start since all of the store was last known to be readable. */
const FILE = 'unread';
/** Ends without a word, after which the store is tried. Whoever kills a process does not look like damage at once. */
const ENDS = 2;

/** A start must not take much longer: who watches it would end it, and the next one would begin again. */
const TRIAL_MS_MAX = 60_000;

/**
 * Opens the store as `openLearnerStore` does.
 * Reads every value, and may write one as it is: that needs the pages that are free. It prints `<` before and `>` after: Node also aborts
 * when it gets no thread or no memory, which says nothing about the store.
 */
const READ_ALL = `
import { writeSync } from 'node:fs';
const { open } = await import(process.argv[1]);
writeSync(1, '<');
const opened = (overlappingSync) =>
  open({ path: process.argv[2], noSubdir: false, encoding: 'binary', keyEncoding: 'binary', overlappingSync, safeRestore: true });
Promise.resolve(process.argv[3] === 'true' && opened(true).close()).then(() => {
  const db = opened(false);
  let first;
  for (const row of db.getRange()) first ??= { key: Buffer.from(row.key), value: Buffer.from(row.value) };
  if (first !== undefined && process.argv[4] === 'true') db.putSync(first.key, first.value);
  writeSync(1, '>');
});
`;
/** How LMDB ends a process that reads a damaged page. */
export const ENDED_BY_LMDB: ReadonlySet<string | null> = new Set([
  'SIGABRT',
  'SIGSEGV',
  'SIGBUS',
  'SIGFPE',
  'SIGILL',
  'SIGTRAP',
]);

/**
 * Counts this start. Rejects with `StoreDamage` if the trial finds damage within a minute, and with RESOURCE_EXHAUSTED if
 * there is no space to read the store. The caller holds the folder's lock. Returns what takes the count back, for a start that is refused with a reason.
 */
export async function tryStore(folder: string, log: Log): Promise<() => void> {
  const file = join(folder, FILE);
  const found = lstatSync(file, { throwIfNoEntry: false });
  if (found?.isFile() === false) {
    // A pipe would be waited for, and the store works without the count.
    log.warn({ file }, 'starts are not counted: something that is not a file has this name');
    return () => undefined;
  }
  const before = found?.size ?? 0;
  if (before >= ENDS) {
    // The other process would end at these, too, and a sound store would count as damaged.
    requireLmdbFiles(folder);
    requireSpaceToOpen(folder);
    log.warn(
      { ends: before },
      'the process ended abnormally more than once: its store is read first, for a minute at most. If it keeps being killed by SIGSEGV, SIGABRT or SIGBUS although the disk has space, data.mdb is probably damaged: check that another learner is ready, then move the data folder away',
    );
    const until = performance.now() + TRIAL_MS_MAX;
    await checkPages(folder, TRIAL_MS_MAX / 2);
    const why = await readAll(folder, until - performance.now(), { writes: true });
    requireSpaceToRead(folder, why);
    if (why !== undefined) throw new StoreDamage(folder, why);
    storeIsReadable(folder);
  } else if (lacksSpaceForHoles(folder)) {
    // A full disk cannot count starts, so the trial above would never come.
    requireLmdbFiles(folder);
    requireSpaceToOpen(folder);
    // The pages are not checked yet, so nothing is written, and damage is left to that check.
    requireSpaceToRead(folder, await readAll(folder, TRIAL_MS_MAX / 2, { writes: false }));
  }
  try {
    appendFileSync(file, '.', { mode: 0o600 });
  } catch {
    // A full disk: this start does not count.
    return () => undefined;
  }
  return () => {
    try {
      if (before === 0) storeIsReadable(folder);
      else truncateSync(file, before);
    } catch {
      // This start stays counted. An error here would hide the reason why it ends.
    }
  };
}

/** The whole store was read, or this process ends in order. */
export function storeIsReadable(folder: string): void {
  try {
    rmSync(join(folder, FILE), { force: true });
  } catch {
    // At worst, a later start reads the store first.
  }
}

/** Why LMDB cannot read it; undefined if it can, and where the process could not do its work for another reason. */
function readAll(folder: string, msMax: number, { writes }: { readonly writes: boolean }): Promise<string | undefined> {
  const child = spawn(
    process.execPath,
    [...scriptFlags(READ_ALL), folder, String(hasEarlyHead(folder)), String(writes)],
    {
      stdio: ['ignore', 'pipe', 'pipe'],
    },
  );
  let marks = '';
  child.stdout.on('data', (text: Buffer) => (marks += text.toString()));
  let said = '';
  child.stderr.on('data', (text: Buffer) => (said = `${said}${text.toString()}`.slice(-10_000)));
  const end = (): void => {
    child.kill('SIGKILL');
  };
  const timer = setTimeout(end, msMax);
  process.once('exit', end);
  return new Promise((done) => {
    child.once('error', () => {
      done(undefined);
    });
    child.once('close', (_code, signal) => {
      clearTimeout(timer);
      process.off('exit', end);
      const line = said.split('\n').find((each) => /MDB_|Assertion/.test(each));
      const isOfLmdb = line !== undefined || (ENDED_BY_LMDB.has(signal) && !blamesMemory(said));
      const isDamaged = marks.endsWith('<') && isOfLmdb;
      done(isDamaged ? (line ?? `LMDB ends with ${String(signal)}`) : undefined);
    });
  });
}
