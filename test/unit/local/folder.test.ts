/** Goal: a folder is whose it says it is, and what a system put there by itself says nothing. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { certify } from '../../../services/local/certificates.ts';
import { claimDirectory, learnersIn } from '../../../services/local/data-directory.ts';
import type { ClaimedDirectory } from '../../../services/local/data-directory.ts';
import { openDiskIdentity } from '#shared/journal/index.ts';
import { openDirectoryDisk } from '#shared/process/disk.ts';

const SHAPE = { acceptors: 3, proposers: 2, learners: 2 };
const OWNER = { cluster: 'test', configuration: '0', role: 'acceptor', id: 1 };

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'synod-folder-'));
});
afterEach(() => {
  rmSync(folder, { recursive: true });
});

async function startAndStop(): Promise<ClaimedDirectory> {
  const claimed = await claimDirectory(folder, SHAPE, 7000);
  await claimed.release();
  return claimed;
}

const NAMES = [
  'lost+found',
  '.DS_Store',
  '.Trash-1000',
  '.snapshot',
  '.nfs000000000000001c',
  'System Volume Information',
];

test.each(NAMES)('a directory that holds only %s is empty for a cluster and for an acceptor', async (name) => {
  mkdirSync(join(folder, name));
  await startAndStop();
  mkdirSync(join(folder, 'acceptor-1', name), { recursive: true, mode: 0o700 });
  const disk = await openDirectoryDisk(join(folder, 'acceptor-1'));
  await expect(openDiskIdentity(disk, OWNER, () => '0'.repeat(32))).resolves.toMatchObject({ begun: false });
});

test('a folder gets as many learners as at its first start', async () => {
  expect([learnersIn(folder), learnersIn(join(folder, 'new'))]).toEqual([undefined, undefined]);
  await (await claimDirectory(folder, { ...SHAPE, learners: 4 }, 7000)).release();
  await startAndStop();
  expect(learnersIn(folder)).toBe(4);
});

test('negative control: a directory that holds a letter is foreign to both', async () => {
  writeFileSync(join(folder, 'letter.txt'), '');
  await expect(claimDirectory(folder, SHAPE, 7000)).rejects.toThrow(/holds other things \(letter\.txt\)/);
  await expect(openDiskIdentity(await openDirectoryDisk(folder), OWNER, () => '0'.repeat(32))).rejects.toThrow(
    /holds letter\.txt/,
  );
});

test('empty mount points are no data of members', async () => {
  mkdirSync(join(folder, 'learner-2'));
  mkdirSync(join(folder, 'acceptor-1', 'lost+found'), { recursive: true });
  expect((await startAndStop()).record.isFinished).toBeUndefined();
});

test('a folder with members but without init.json is refused with a file that mends it', async () => {
  mkdirSync(join(folder, 'acceptor-1'));
  writeFileSync(join(folder, 'acceptor-1', 'identity.json'), '{}');
  await expect(claimDirectory(folder, SHAPE, 7000)).rejects.toThrow(
    'anew: {"cluster": "ID", "isFinished": true, "local": {"acceptors": N, "learners": M}}',
  );
  const cluster = 'a'.repeat(32);
  // As an editor may save it.
  const text = `\uFEFF${JSON.stringify({ cluster, isFinished: true, local: { acceptors: 3, learners: 2 } })}\r\n`;
  writeFileSync(join(folder, 'init.json'), text);
  expect((await startAndStop()).record).toMatchObject({ cluster, isFinished: true });
});

test('a new cluster has not run until it was ready, however often its start was interrupted', async () => {
  await startAndStop();
  const { record, save } = await startAndStop();
  expect(record.isFinished).toBeUndefined();
  save({ ...record, isFinished: true });
  expect((await startAndStop()).record).toEqual({ ...record, isFinished: true });
});

test('the directory of synodctl init is not taken for that of a local cluster', async () => {
  writeFileSync(join(folder, 'init.json'), JSON.stringify({ cluster: 'a'.repeat(32) }));
  await expect(startAndStop()).rejects.toThrow('is not a local one');
});

test('a folder whose logs cannot be written is taken all the same', async () => {
  await startAndStop();
  writeFileSync(join(folder, 'logs'), '');
  await expect(startAndStop()).resolves.toBeDefined();
});

test('a cluster whose id somebody has chosen is refused for that, not for its version', async () => {
  writeFileSync(
    join(folder, 'init.json'),
    JSON.stringify({ cluster: 'second', local: { acceptors: SHAPE.acceptors } }),
  );
  await expect(claimDirectory(folder, SHAPE, 7000)).rejects.toThrow(/the cluster "second", but .* --cluster new/);
});

test.each([
  ['that is cut short is replaced', '012345678', /^[0-9a-f]{64}$/],
  ['that is partly zeros is replaced', 'a'.repeat(32) + '\0'.repeat(33), /^[0-9a-f]{64}$/],
  ['that is a list is replaced', 'a-secret-of-my-own,anybody\n', /^[0-9a-f]{64}$/],
  ['that members take is kept', 'a-secret-of-my-own\n', /^a-secret-of-my-own$/],
])('a secret %s', async (_, kept, wanted) => {
  await startAndStop();
  writeFileSync(join(folder, 'secret'), kept);
  const { secret } = await startAndStop();
  expect(secret).toMatch(wanted);
  expect(readFileSync(join(folder, 'secret'), 'utf8')).toBe(`${secret}\n`);
});

test('a note whose pid would name all processes names no owner', async () => {
  writeFileSync(join(folder, 'supervisor.lock'), '-1 ?\n');
  await expect(startAndStop()).resolves.toBeDefined();
});

test('a start whose pid cannot be seen from here keeps its folder and its lock', async () => {
  const first = await claimDirectory(folder, SHAPE, 7000);
  const lock = join(folder, 'supervisor.lock');
  // As it looks from another pid namespace.
  writeFileSync(lock, '1 7000 other\n');
  await expect(startAndStop()).rejects.toThrow('another process uses the data directory');
  expect(readFileSync(lock, 'utf8')).toBe('1 7000 other\n');
  await first.release();
  await expect(startAndStop()).resolves.toMatchObject({ record: first.record });
});

test('of two starts at the same instant one gets the directory, and the other is told who has it', async () => {
  const tried = await Promise.allSettled([claimDirectory(folder, SHAPE, 7000), claimDirectory(folder, SHAPE, 7000)]);
  for (const each of tried) if (each.status === 'fulfilled') await each.value.release();
  const refusals = tried.flatMap((each) => (each.status === 'rejected' ? String(each.reason) : []));
  expect(refusals).toEqual([expect.stringContaining('This cluster already runs')]);
});

test('a copy of the directory of a running cluster is not taken for that directory', async () => {
  const running = await claimDirectory(join(folder, 'first'), SHAPE, 7000);
  mkdirSync(join(folder, 'copy'));
  cpSync(join(folder, 'first', 'supervisor.lock'), join(folder, 'copy', 'supervisor.lock'));
  await (await claimDirectory(join(folder, 'copy'), SHAPE, 17_000)).release();
  await expect(claimDirectory(join(folder, 'first'), SHAPE, 17_000)).rejects.toThrow('already runs');
  await running.release();
});

test.each([
  [7000, 17_000],
  [17_000, 27_000],
])('beside a cluster at port base %i, a second one is advised %i', async (portBase, advised) => {
  const running = await claimDirectory(folder, SHAPE, portBase);
  await expect(claimDirectory(folder, SHAPE, 7000)).rejects.toThrow(
    new RegExp(`already runs.* --port-base ${advised}$`),
  );
  await running.release();
});

const testWithProc = existsSync('/proc/self/stat') ? test : test.skip;

testWithProc('a build that has ended holds its lock no longer, although its parent has not collected it', async () => {
  // The shell becomes a process that never collects the child, which ends only then.
  const child = 'until grep -q sleep /proc/$PPID/comm; do :; done';
  const parent = spawn('sh', ['-c', `sh -c '${child}' & echo $!; exec sleep 60`], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  try {
    const [line] = (await once(parent.stdout, 'data')) as [Buffer];
    const fieldsOf = (pid: number): string[] => readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ');
    const ended = Number(line.toString());
    while (fieldsOf(ended)[0] !== 'Z') await new Promise(setImmediate);
    expect(isHeld(`${ended} ${fieldsOf(ended)[19]!}`)).toBe(false);
    // Negative control: its parent still runs.
    expect(isHeld(`${parent.pid!} ${fieldsOf(parent.pid!)[19]!}`)).toBe(true);
  } finally {
    parent.kill('SIGKILL');
  }
});

// ── the lock of a build ──────────────────────────────────────────────────────────────────────────────────────────────────

const SCRIPTS = new URL('../../../scripts/', import.meta.url);

/** Whether a start waits for the owner that a lock names. */
function isHeld(owner: string, ageMs = 0): boolean {
  writeFileSync(join(folder, 'pid'), owner);
  const madeAt = (Date.now() - ageMs) / 1_000;
  utimesSync(folder, madeAt, madeAt);
  const script = `import(${JSON.stringify(new URL('build-lock.mjs', SCRIPTS))}).then((it) => console.log(it.isHeld(${JSON.stringify(folder)})))`;
  return execFileSync(process.execPath, ['-e', script]).toString() === 'true\n';
}

test('packages that lack the compiler are installed again, with those for development', () => {
  const script = join(folder, 'scripts', 'prepare.mjs');
  cpSync(SCRIPTS, join(folder, 'scripts'), { recursive: true });
  mkdirSync(join(folder, 'node_modules'));
  for (const file of ['package-lock.json', 'node_modules/.package-lock.json']) writeFileSync(join(folder, file), '{}');
  // It stands in for npm.
  writeFileSync(join(folder, 'npm.js'), 'console.log(process.argv.slice(2).join(" ")); process.exit(1);');
  const run = `import(${JSON.stringify(pathToFileURL(script))}).then((it) => it.prepare())`;
  const env = { ...process.env, npm_execpath: join(folder, 'npm.js') };
  expect(spawnSync(process.execPath, ['-e', run], { env }).stderr.toString()).toMatch(/^ci --include=dev /m);
});

test('another process that has the pid of the owner now does not hold its lock', () => {
  const file = `/proc/${process.pid}/stat`;
  const start = existsSync(file)
    ? readFileSync(file, 'utf8')
        .replace(/^.*\) /, '')
        .split(' ')[19]
    : '?';
  expect([isHeld(`${process.pid} ${start}`), isHeld(`${process.pid} 1`)]).toEqual([true, false]);
});

test('a lock that a crash left empty is not held for long', () => {
  expect([isHeld(''), isHeld('', 60_000)]).toEqual([true, false]);
});

describe('the certificates of a local cluster', () => {
  const file = (name: string): string => join(folder, 'tls', name);
  /** Whether the learner has another certificate after this harm and the next start. */
  async function isRenewedAfter(harm: () => void): Promise<boolean> {
    const start = (): Promise<unknown> => certify(folder, 'test', [{ role: 'learner', id: 1 }]);
    await start();
    const before = readFileSync(file('learner-1/tls.crt'), 'utf8');
    harm();
    await start();
    const after = readFileSync(file('learner-1/tls.crt'), 'utf8');
    expect(after).toContain('BEGIN CERTIFICATE');
    return after !== before;
  }
  const remove =
    (...names: string[]) =>
    () => {
      for (const name of names) rmSync(file(name));
    };

  test.each([
    ['an empty certificate', true, () => writeFileSync(file('learner-1/tls.crt'), '')],
    ['a lost key', true, remove('learner-1/tls.key')],
    ['the key of another', true, () => writeFileSync(file('learner-1/tls.key'), readFileSync(file('client/tls.key')))],
    ['a lost authority', false, remove('ca.crt', 'ca.key')],
    ['a lost key of the authority', false, remove('ca.key')],
  ])('are renewed after %s: %s', async (_, isRenewed, harm) => {
    expect(await isRenewedAfter(harm)).toBe(isRenewed);
  });

  test('that cannot be issued say what to do', async () => {
    await expect(isRenewedAfter(remove('ca.key', 'learner-1/tls.key'))).rejects.toThrow(
      /ca\.key\. Repair that, or move /,
    );
  });
});
