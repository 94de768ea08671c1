/**
 * Goal: `synodctl snapshot salvage` saves only what is current, and names all that it leaves out. Method: a learner's folder made by its
 * store, with rows that are changed, removed or put back; the command as it is.
 */
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { Folder } from '../support/released.ts';
import type { Io } from '../../services/cli/io.ts';
import { superviseChild } from '../../services/cli/restore/supervise-child.ts';
import { open as openLmdb } from 'lmdb';
import { run } from '../../services/cli/program.ts';
import { appendCommands } from '../../services/cli/restore/revisions.ts';
import { withSnapshot } from '../../services/cli/store/snapshot-file.ts';
import { lockDirectory } from '#shared/process/directory-lock.ts';
import { keys, KINDS } from '#shared/replica/keys.ts';
import { openReplica } from '#shared/replica/lmdb/open.ts';
import { HEAD_KEY } from '#shared/kv/head.ts';
import { storeLog } from '#shared/kv/log.ts';
import { KIND, rowKey } from '#shared/kv/rows.ts';
import { built, main, runToEnd } from '../support/cluster.ts';
import { requestOf, TestStore, text, utf8 } from '../support/store.ts';

const made = new TestStore();
const ask = ($case: Parameters<typeof requestOf>[0], value?: object): unknown =>
  made.run(requestOf($case, value).request);
made.put('swept', 'x');
made.delete('swept');
made.put('changed', 'old');
made.put('deleted', 'old');
ask('compaction', { revision: 5n });
made.sweepAll();
made.put('changed', 'new');
made.delete('deleted');
made.grant(7, 60);
made.put('leased', 'v', { lease: 7n });
made.put('plain', 'v');
ask('roleAdd', { name: 'reader' });
for (const [user, role] of Object.entries({ ann: 'reader', root: 'root' })) {
  ask('userAdd', { name: user, options: { noPassword: true } });
  ask('userGrantRole', { user, role });
}
ask('authEnable');

const ALL = ['auth true', 'lease 7', 'role reader', 'ann: reader', 'root: root', 'changed=new', 'leased=v', 'plain=v'];
const but = (...lost: string[]): string[] => ALL.filter((each) => !lost.includes(each));
const onDisk = (row: Uint8Array): Uint8Array => keys.content(KINDS.store, 1, row);
const eventRow = (revision: number): Uint8Array =>
  rowKey(1, KIND.event, Uint8Array.fromHex(revision.toString(16).padStart(16, '0').padEnd(24, '0')));

let root: string;
let folder: string;
let file: string;
beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'synod-salvage-'));
  [folder, file] = [join(root, 'learner-1'), join(root, 'salvaged')];
  await makeFolder(made);
});
afterEach(() => {
  rmSync(root, { recursive: true, force: true });
});

async function makeFolder({ log }: TestStore): Promise<void> {
  const identity = { cluster: 'c', learner: '1', disk: 'ab'.repeat(16) };
  const store = await openReplica({ directory: folder, identity });
  appendCommands(store, storeLog(1), 0, log);
  await store.close();
}

/** Writes rows past the store; undefined removes one. */
async function write(rows: readonly (readonly [Uint8Array, Uint8Array | undefined])[]): Promise<void> {
  const db = openLmdb<Uint8Array, Uint8Array>({ path: folder, encoding: 'binary', keyEncoding: 'binary' });
  for (const [key, value] of rows) await (value === undefined ? db.remove(key) : db.put(key, value));
  await db.close();
}

/** Changes the last byte of each row. */
async function damage(rows: readonly Uint8Array[]): Promise<void> {
  const db = openLmdb<Buffer, Uint8Array>({ path: folder, encoding: 'binary', keyEncoding: 'binary' });
  for (const row of rows) {
    const value = Buffer.from(db.get(onDisk(row))!);
    await db.put(onDisk(row), value.fill(~value.at(-1)!, value.length - 1));
  }
  await db.close();
}

async function salvage(...more: string[]): Promise<{ code: number; said: string; skipped: string[] }> {
  const lines: string[] = [];
  const code = await run(['snapshot', 'salvage', folder, file, ...more], {
    out: (line) => lines.push(line),
    err: (line) => lines.push(line),
    env: {},
    input: (async function* () {})(),
    piped: true,
    listens: async () => false,
    signal: new AbortController().signal,
  });
  return { code, said: lines.join('\n'), skipped: lines.flatMap((line) => /^SKIPPED: (.*?):/.exec(line)?.[1] ?? []) };
}

function saved(): Promise<string[]> {
  return withSnapshot(file, async (records) => {
    const all: string[] = [];
    for await (const { $case, value } of records) {
      if ($case === 'origin') all.push(`auth ${value.auth}`);
      if ($case === 'lease') all.push(`lease ${value.id}`);
      if ($case === 'role') all.push(`role ${text(value.name)}`);
      if ($case === 'user') all.push(`${text(value.name)}: ${value.roles.join()}`);
      if ($case === 'key') all.push(`${text(value.key)}=${text(value.value)}`);
    }
    return all;
  });
}

test('of a store with an installed state, that one is saved, and not what is left of the one before', async () => {
  const installed = new TestStore();
  const records = [
    { record: { $case: 'key', value: { key: utf8('new'), createRevision: 2n, modRevision: 2n, version: 1n } } },
  ];
  const steps = { begin: { replace: true }, part: { records }, publish: { parts: 1 } };
  installed.put('old', 'v');
  for (const [$case, value] of Object.entries(steps)) {
    installed.run(requestOf('install', { id: 1n, step: { $case, value } }).request);
  }
  rmSync(folder, { recursive: true });
  await makeFolder(installed);
  expect([(await salvage()).code, await saved()]).toEqual([0, ['auth false', 'new=']]);
  rmSync(file);
  await damage([HEAD_KEY]);
  expect(await salvage()).toMatchObject({ code: 1, said: expect.stringContaining('holds two states') });
});

test('long keys are saved, unless they are deleted', async () => {
  const long = new TestStore();
  const [kept, deleted] = ['k'.repeat(5_000), 'k'.repeat(6_000)];
  for (const key of [kept, deleted]) long.put(key, 'v');
  long.delete(deleted);
  rmSync(folder, { recursive: true });
  await makeFolder(long);
  expect([(await salvage()).skipped, (await saved()).slice(1)]).toEqual([[], [`${kept}=v`]]);
});

test('a sound store is saved whole, and its folder stays as it was', async () => {
  const before = readFileSync(join(folder, 'data.mdb'));
  const { code, said, skipped } = await salvage();
  expect({ code, skipped }).toEqual({ code: 0, skipped: [] });
  expect(said).toMatch(/learner 1 of cluster c[^]*as of revision 9,[^]*fingerprint of the store fits/);
  expect(await saved()).toEqual(ALL);
  expect(readFileSync(join(folder, 'data.mdb')).equals(before)).toBe(true);
});

test.each<[string, Uint8Array[], string[], string[]]>([
  ['an older value costs no key', [eventRow(4)], [], ALL],
  ['the head costs no key', [HEAD_KEY], [], ALL],
  ['the newest value does not bring back the older one', [eventRow(6)], ['key changed'], but('changed=new')],
  ['the only value of a key leaves it out', [eventRow(9)], ['key plain'], but('plain=v')],
  ['a deletion does not bring back the key', [eventRow(7)], ['key deleted'], ALL],
  [
    'a lease leaves out its keys, which would never end',
    [rowKey(1, KIND.leases, new Uint8Array(4))],
    ['lease ids unknown', 'key leased'],
    but('lease 7', 'leased=v'),
  ],
  ['a user leaves it out', [rowKey(1, KIND.user, utf8('ann'))], ['user ann'], but('ann: reader')],
  [
    'a role takes it from its users',
    [rowKey(1, KIND.role, utf8('reader'))],
    ['role reader', 'grant of role reader to ann'],
    but('role reader').map((each) => each.replace(' reader', ' ')),
  ],
])('damage to %s', async (_, rows, skipped, left) => {
  await damage(rows);
  expect(await salvage()).toMatchObject({ code: 1, skipped, said: expect.stringMatching(/revision 9,[^]*NOT WHOLE/) });
  expect(await saved()).toEqual(left);
});

test('a store whose rights are lost does not pass for one without users', async () => {
  await write([[onDisk(rowKey(1, KIND.login)), undefined]]);
  const { code, said } = await salvage();
  expect(code).toBe(1);
  expect(said).toMatch(/rows are missing or outdated[^]*Whether users had to log in is not known/);
  expect(await saved()).toEqual(ALL);
});

test.each([
  ['missing', undefined],
  ['overwritten', new Uint8Array(16).fill(0xff)],
])('a change whose row is %s is named by its revision, because its key cannot be told', async (_, value) => {
  await write([[onDisk(eventRow(6)), value]]);
  expect(await salvage()).toMatchObject({
    code: 1,
    skipped: ['change at revision 6'],
    said: expect.stringContaining('may be outdated or deleted'),
  });
});

test('a store that 0.3.0 wrote is saved whole', async () => {
  const released = new Folder('0.3.0-killed.tgz');
  folder = join(released.data, 'learner-1');
  const { code, skipped } = await salvage().finally(() => released.remove());
  expect({ code, skipped }).toEqual({ code: 0, skipped: [] });
  expect(await saved()).toEqual(expect.arrayContaining(['greeting=hallo', 'config/a=1']));
});

test.each([4, 5])('the key of event %i, changed on disk, hides no sound row', async (revision) => {
  const path = join(folder, 'data.mdb');
  const [bytes, key] = [readFileSync(path), onDisk(eventRow(revision))];
  for (let at = bytes.indexOf(key); at >= 0; at = bytes.indexOf(key)) bytes[at] = 0x7f;
  writeFileSync(path, bytes);
  expect(await salvage()).toMatchObject({ code: 1, skipped: [] });
  expect(await saved()).toEqual(ALL);
});

test('a key of length 0, at which a scan ends, does not pass for the end of the store', async () => {
  const path = join(folder, 'data.mdb');
  const [bytes, key] = [readFileSync(path), onDisk(eventRow(6))];
  // The length of a key stands just before it.
  for (let at = bytes.indexOf(key); at >= 0; at = bytes.indexOf(key, at + 1)) bytes[at - 2] = 0;
  writeFileSync(path, bytes);
  expect(await salvage()).toMatchObject({ code: 1, said: expect.stringContaining('hides the rows behind it') });
  expect(existsSync(file)).toBe(false);
});

test('a folder without checksums is refused, because its damage would pass for values', async () => {
  rmSync(join(folder, 'data.mdb'));
  await write([[keys.identity(), utf8('{"format":1,"cluster":"c"}')]]);
  expect(await salvage()).toMatchObject({ code: 1, said: expect.stringContaining('without checksums') });
  expect(existsSync(file)).toBe(false);
});

test('a store that cannot be looked at is not called absent', async () => {
  const path = join(folder, 'data.mdb');
  rmSync(path);
  expect((await salvage()).said).toContain('there is no data.mdb');
  // A loop stops root, too, unlike missing rights.
  symlinkSync(path, path);
  expect((await salvage()).said).toMatch(/cannot be read: .*ELOOP/);
});

test('nothing is written while the learner runs, for another store, without its progress, or over a file', async () => {
  const lock = await lockDirectory(folder);
  expect((await salvage().finally(() => lock.release())).code).toBe(1);
  expect((await salvage('--store-number', '2')).said).toContain('The numbers of its other stores: 1');
  await write([[keys.progress(1), utf8('no checksum fits')]]);
  expect((await salvage()).said).toContain('its progress is damaged');
  expect(existsSync(file)).toBe(false);
  writeFileSync(file, 'the last snapshot');
  expect((await salvage()).code).toBe(2);
  expect(readFileSync(file, 'utf8')).toBe('the last snapshot');
});

test.each([
  ['terminate called after throwing an instance of std::bad_alloc', 'ran out of memory'],
  ['# Fatal process OOM in CodeRange setup: allocate virtual memory', 'ran out of memory'],
  ['Committing semi space failed. Allocation failed - JavaScript heap out of memory', 'ran out of memory'],
  ['Reached heap limit Allocation failed - JavaScript heap out of memory', 'is too small'],
  ["mdb.c: Assertion 'IS_BRANCH(mp)' failed", 'has a damaged page'],
])('a child that aborts with "%s" is explained by "%s"', async (said, why) => {
  const io = { signal: new AbortController().signal } as Io;
  const child = Promise.resolve({ end: 'SIGABRT', stderr: said, made: [] } as const);
  await expect(superviseChild(child, io, { directories: [folder], remedy: '', undo: () => undefined })).rejects.toThrow(
    why,
  );
});

test('a heap that is too small is named, with the setting to raise, and no file is left', async () => {
  await built();
  const large = new TestStore();
  // These are 90 MB of names.
  for (let first = 0; first < 60_000; first += 500) {
    const names = Array.from({ length: 500 }, (_, at) => utf8(String(first + at).padEnd(1_500, 'k')));
    large.apply({ requests: names.map((key) => requestOf('put', { key })) });
  }
  rmSync(folder, { recursive: true });
  await makeFolder(large);
  const { code, err } = await runToEnd(['--max-old-space-size=64', main('cli'), 'snapshot', 'salvage', folder, file]);
  const why = /^synodctl: the heap of 64 MiB is too small.*NODE_OPTIONS=--max-old-space-size=.*outcome none.*\n$/;
  expect([code, err]).toEqual([1, expect.stringMatching(why)]);
  expect(readdirSync(root)).toEqual(['learner-1']);
});
