/**
 * Goal: `synodctl snapshot salvage` saves only what is current, and names all that it leaves out. Method: a learner's folder made by its
 * store, with rows that are changed, removed or put back; the command as it is.
 */
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { Io } from '../../services/cli/io.ts';
import { seeThrough } from '../../services/cli/restore/ended.ts';
import { open as openLmdb } from 'lmdb';
import { run } from '../../services/cli/program.ts';
import { appendCommands } from '../../services/cli/restore/revisions.ts';
import { withSnapshot } from '../../services/cli/store/snapshot-file.ts';
import { lockFolder } from '../../shared/process/folder-lock.ts';
import { sealed } from '../../shared/replica/lmdb/checksums.ts';
import { openReplica } from '../../shared/replica/lmdb/open.ts';
import { keys } from '../../shared/replica/rows.ts';
import { storeLog, withStores } from '../../shared/kv/log.ts';
import { rowKeys } from '../../shared/kv/rows.ts';
import { Request } from '../../shared/wire/gen-store/synod/store/v1/store.ts';
import { built, main, runToEnd } from '../support/cluster.ts';
import { TestStore, text, utf8 } from '../support/store.ts';

/** The older rows of two keys, as a disk that loses a write would show them. */
const older = new Map<string, Uint8Array>();
const made = new TestStore();
const ask = (request: object): unknown => made.run(Request.fromPartial({ request } as Request).request!);
made.put('swept', 'x');
made.delete('swept');
made.put('changed', 'old');
made.put('deleted', 'old');
for (const key of ['changed', 'deleted']) older.set(key, made.rows.get(rowKeys.key(utf8(key)))!);
ask({ $case: 'compaction', value: { revision: 5n } });
ask({ $case: 'sweep', value: { count: 100 } });
made.put('changed', 'new');
made.delete('deleted');
made.grant(7, 60);
made.put('leased', 'v', { lease: 7n });
made.put('plain', 'v');
ask({ $case: 'roleAdd', value: { name: 'reader' } });
for (const [user, role] of Object.entries({ ann: 'reader', root: 'root' })) {
  ask({ $case: 'userAdd', value: { name: user, options: { noPassword: true } } });
  ask({ $case: 'userGrantRole', value: { user, role } });
}
ask({ $case: 'authEnable', value: { tokenKey: new Uint8Array(32) } });

const ALL = ['auth true', 'lease 7', 'role reader', 'ann: reader', 'root: root', 'changed=new', 'leased=v', 'plain=v'];
const but = (...lost: string[]): string[] => ALL.filter((each) => !lost.includes(each));
const keyRow = (key: string): Uint8Array => rowKeys.key(utf8(key));
const eventRow = (revision: number): Uint8Array => rowKeys.event({ revision, sub: 0 });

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
  const store = await openReplica({ folder, identity, machineOf: withStores(() => undefined) });
  appendCommands(store, storeLog(1), 0, log);
  await store.close();
}

/** Writes rows past the store; undefined removes one. */
async function write(rows: readonly (readonly [Uint8Array, Uint8Array | undefined])[]): Promise<void> {
  const db = openLmdb<Uint8Array, Uint8Array>({ path: folder, encoding: 'binary', keyEncoding: 'binary' });
  for (const [key, value] of rows) await (value === undefined ? db.remove(key) : db.put(key, value));
  await db.close();
}

const damage = (rows: readonly Uint8Array[]): Promise<void> =>
  write(rows.map((row) => [keys.machine(1, row), utf8('no checksum fits')]));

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
    const request = { $case: 'install', value: { request: { id: 1n, step: { $case, value } } } };
    installed.run(Request.fromPartial({ request } as Request).request!);
  }
  rmSync(folder, { recursive: true });
  await makeFolder(installed);
  expect([(await salvage()).code, await saved()]).toEqual([0, ['auth false', 'new=']]);
  rmSync(file);
  await damage([rowKeys.head]);
  expect(await salvage()).toMatchObject({ code: 1, said: expect.stringContaining('holds two states') });
});

test.each([
  ['the head', rowKeys.head],
  ['its mark', rowKeys.mark({ revision: 5, sub: 0 })],
])('a large deletion that is not settled brings back no key, also with damage to %s', async (_, row) => {
  const marked = new TestStore({ markAbove: 0 });
  for (const key of ['a', 'b', 'c']) marked.put(key, 'old');
  marked.delete('a', 'c');
  marked.put('b', 'new');
  rmSync(folder, { recursive: true });
  await makeFolder(marked);
  await damage([row]);
  expect([(await salvage()).skipped, (await saved()).slice(1)]).toEqual([[], ['b=new', 'c=old']]);
});

test('keys that are too long for one row are saved, unless they are deleted', async () => {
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
  ['the head costs no key', [rowKeys.head], [], ALL],
  ['the newest value does not bring back the older one', [eventRow(6)], ['key changed'], but('changed=new')],
  ['the row of a key leaves it out', [keyRow('plain')], ['key plain'], but('plain=v')],
  ['a deletion does not bring back the key', [eventRow(7)], [], ALL],
  [
    'all traces of a deletion does not bring back the key',
    [eventRow(7), rowKeys.deleted(utf8('deleted'))],
    ['key deleted'],
    ALL,
  ],
  [
    'a lease leaves out its keys, which would never end',
    [rowKeys.lease(7n)],
    ['lease 0000000000000007', 'key leased'],
    but('lease 7', 'leased=v'),
  ],
  ['a user leaves it out', [rowKeys.user('ann')], ['user ann'], but('ann: reader')],
  [
    'a role takes it from its users',
    [rowKeys.role('reader')],
    ['role reader', 'grant of role reader to ann'],
    but('role reader').map((each) => each.replace(' reader', ' ')),
  ],
])('damage to %s', async (_, rows, skipped, left) => {
  await damage(rows);
  expect(await salvage()).toMatchObject({ code: 1, skipped, said: expect.stringMatching(/revision 9,[^]*NOT WHOLE/) });
  expect(await saved()).toEqual(left);
});

test('a store whose rights are lost does not pass for one without users', async () => {
  await write([[keys.machine(1, rowKeys.rights), undefined]]);
  const { code, said } = await salvage();
  expect(code).toBe(1);
  expect(said).toMatch(/rows are missing or outdated[^]*Whether users had to log in is not known/);
  expect(await saved()).toEqual(ALL);
});

test('older rows with a sound checksum bring back neither a value nor a deleted key', async () => {
  const rows = [...older].map(([key, value]) => [keys.machine(1, keyRow(key)), value] as const);
  await write(rows.map(([key, value]) => [key, sealed(key, value)]));
  await damage([eventRow(7)]);
  expect(await salvage()).toMatchObject({ code: 1, skipped: ['key changed', 'key deleted'] });
  expect(await saved()).toEqual(but('changed=new'));
});

test.each([4, 5, 7])('the key of event %i, changed on disk, hides no sound row', async (revision) => {
  const path = join(folder, 'data.mdb');
  const [bytes, key] = [readFileSync(path), keys.machine(1, eventRow(revision))];
  for (let at = bytes.indexOf(key); at >= 0; at = bytes.indexOf(key)) bytes[at] = 0x7f;
  writeFileSync(path, bytes);
  expect(await salvage()).toMatchObject({ code: 1, skipped: [] });
  expect(await saved()).toEqual(ALL);
});

test('a key of length 0, at which a scan ends, does not pass for the end of the store', async () => {
  const path = join(folder, 'data.mdb');
  const [bytes, key] = [readFileSync(path), keys.machine(1, eventRow(6))];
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
  const lock = await lockFolder(folder);
  expect((await salvage().finally(() => lock.release())).code).toBe(1);
  expect((await salvage('--store-number', '2')).said).toContain('The numbers of its other stores: 1');
  await write([[keys.state(1), utf8('no checksum fits')]]);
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
  const child = Promise.resolve({ end: 'SIGABRT', said, made: [] } as const);
  await expect(seeThrough(child, io, { folder, remedy: '', undo: () => undefined })).rejects.toThrow(why);
});

test('a heap that is too small is named, with the setting to raise, and no file is left', async () => {
  await built();
  const state = made.rows.get(keyRow('plain'))!;
  const db = openLmdb<Uint8Array, Uint8Array>({ path: folder, encoding: 'binary', keyEncoding: 'binary' });
  db.transactionSync(() => {
    // 90 MB of names.
    for (let i = 0; i < 60_000; i++) {
      const key = keys.machine(1, keyRow(String(i).padEnd(1_500, 'k')));
      db.putSync(key, sealed(key, state));
    }
  });
  await db.close();
  const { code, err } = await runToEnd(['--max-old-space-size=64', main('cli'), 'snapshot', 'salvage', folder, file]);
  const why = /^synodctl: the heap of 64 MiB is too small.*NODE_OPTIONS=--max-old-space-size=.*outcome none.*\n$/;
  expect([code, err]).toEqual([1, expect.stringMatching(why)]);
  expect(readdirSync(root)).toEqual(['learner-1']);
});
