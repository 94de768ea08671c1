/**
 * Goal: damage to the structure of a store's file is refused before LMDB meets it, and no sound store is. Method: single flipped bits in
 * a small store; and a store that LMDB changes in many ways, as a control.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { currentHead } from '../../../shared/platform/lmdb/files.ts';
import { openLearnerStore } from '../../../shared/platform/lmdb/open.ts';
import { checkPages } from '../../../shared/platform/lmdb/pages.ts';
import { LmdbRows } from '../../../shared/platform/lmdb/rows.ts';
import { tryStore } from '../../../shared/platform/lmdb/trial.ts';
import type { RowSnapshot } from '../../../shared/replica/rows.ts';
import { silentLog } from '../../support/silent-log.ts';
import { IDENTITY } from './support.ts';

const root = mkdtempSync(join(tmpdir(), 'synod-pages-'));
const keyOf = (at: number): Buffer => Buffer.from(`\x05${String(at).padStart(7, '0')}`);
let whole: Buffer;
/** Offsets in the file. `large` is the first row, and its value is on the page `overflow`. `later` is the second leaf. `list` is a row of the tree of free pages. */
let at: Record<
  'first' | 'head' | 'branch' | 'child' | 'leaf' | 'large' | 'row' | 'overflow' | 'list' | 'later',
  number
>;

beforeAll(async () => {
  const folder = join(root, 'whole');
  const rows = new LmdbRows({ folder });
  const changes = Array.from({ length: 1_500 }, (_, row) => ({
    key: keyOf(row),
    value: Buffer.alloc(row === 0 ? 70_000 : 100),
  }));
  for (const some of [changes, changes.slice(1, 2)]) await rows.commit(some);
  await rows.close();
  whole = readFileSync(join(folder, 'data.mdb'));
  const { page, pageSize, free, rows: tree } = currentHead(folder)!;
  const nodeOf = (begin: number, index: number): number => begin + 24 + whole.readUInt16LE(begin + 24 + 2 * index);
  const branch = tree.root! * pageSize;
  const leaf = whole.readUInt32LE(nodeOf(branch, 0)) * pageSize;
  const large = nodeOf(leaf, 0);
  const overflow = whole.readUInt32LE(large + 16) * pageSize;
  const [child, row, list] = [nodeOf(branch, 1), nodeOf(leaf, 2), nodeOf(free.root! * pageSize, 0)];
  const later = whole.readUInt32LE(child) * pageSize;
  at = { later, first: 0, head: page * pageSize, branch, child, leaf, large, row, overflow, list };
});
afterAll(() => {
  rmSync(root, { recursive: true });
});

function changed(change: (bytes: Buffer) => void): string {
  const folder = mkdtempSync(join(root, 'copy-'));
  const bytes = Buffer.from(whole);
  change(bytes);
  writeFileSync(join(folder, 'data.mdb'), bytes);
  return folder;
}

const flipped = (offset: number, bit: number): string => changed((bytes) => (bytes[offset]! ^= 1 << bit));

test.each<[string, keyof typeof at, number, number, string]>([
  ['the kind of the first page', 'first', 18, 3, 'is no file of LMDB'],
  ['the version of the file', 'first', 28, 0, 'is no file of LMDB'],
  ['the size of a page', 'first', 48, 0, 'is no file of LMDB'],
  ['the flag for encryption', 'first', 53, 5, 'is no file of LMDB'],
  ['the flags of the tree', 'head', 100, 2, 'has wrong flags'],
  ['the depth of the tree', 'head', 103, 0, 'names a wrong depth'],
  ['the last page', 'head', 148, 0, 'names a wrong last page'],
  ['the number of a page', 'leaf', 0, 0, 'has a wrong header'],
  ['the transaction of a page', 'leaf', 10, 0, 'has a wrong header'],
  ['the kind of a page', 'branch', 19, 7, 'has a wrong header'],
  ['the free space of a page', 'leaf', 22, 0, 'has wrong bounds'],
  ['the offset of a row', 'leaf', 26, 0, 'has a row in a wrong place'],
  ['the flags of a row', 'row', 4, 2, 'has a row with a wrong header'],
  ['the length of a value', 'row', 1, 0, 'has rows that overlap'],
  ['the length of a key', 'row', 6, 3, 'has a key of a wrong length'],
  ['the child of a branch', 'child', 3, 0, 'names a page that does not exist'],
  ['the length of a large value', 'large', 3, 0, 'has a large row with a wrong header'],
  ['the length of its pages', 'overflow', 21, 0, 'begins a value of another length'],
  ['the length of a list of free pages', 'list', 17, 0, 'has a list of free pages with a wrong length'],
])('a store with a flipped bit in %s is refused, and stays as it is', async (_, place, offset, bit, why) => {
  const folder = flipped(at[place] + offset, bit);
  const before = readFileSync(join(folder, 'data.mdb'));
  const refused = { code: 'DATA_LOSS', message: expect.stringContaining(why) as unknown };
  await expect(openLearnerStore({ folder, identity: IDENTITY })).rejects.toMatchObject(refused);
  expect(readFileSync(join(folder, 'data.mdb')).equals(before)).toBe(true);
});

test('a head that names pages of no size is refused', async () => {
  const folder = changed((bytes) => {
    bytes.copy(bytes, whole.readUInt32LE(48), at.head, at.head + 168);
    bytes.writeUInt32LE(0, whole.readUInt32LE(48) + 48);
    bytes.writeBigUInt64LE(0n, 152);
  });
  await expect(checkPages(folder, Infinity)).rejects.toThrow('a wrong size of pages');
});

test('a page with rows that is listed as free is refused: the next write would overwrite them', async () => {
  const folder = changed((bytes) => bytes.copy(bytes, at.list + 24, at.leaf, at.leaf + 8));
  await expect(checkPages(folder, Infinity)).rejects.toThrow('names a page that is used twice');
});

test('the trial after two silent ends finds damage that no read and no write of the first row meets', async () => {
  const folder = flipped(at.later + 10, 0);
  writeFileSync(join(folder, 'unread'), '..');
  await expect(tryStore(folder, silentLog)).rejects.toThrow('has a wrong header');
});

test('negative control: without the check, a page of a later transaction is read, and a write to it ends the process', () => {
  const built = new URL('../../../dist/shared/platform/lmdb/rows.js', import.meta.url);
  const script = `const rows = new (await import(${JSON.stringify(built)})).LmdbRows({ folder: process.argv[1] });
    const all = [...rows.range(Buffer.of(0), Buffer.of(9))];
    console.log(all.length);
    await rows.commit([{ key: all[2].key, value: undefined }]);`;
  const run = (folder: string): unknown =>
    spawnSync(process.execPath, ['--input-type=module', '-e', script, folder], { cwd: folder, encoding: 'utf8' });
  expect(run(changed(() => undefined))).toMatchObject({ stdout: '1500\n', status: 0 });
  expect(run(flipped(at.leaf + 10, 0))).toMatchObject({ stdout: '1500\n', status: null });
});

test('a sound store passes the scan of a Synod that is installed under a path with # and %', () => {
  const link = join(root, 'c# %20');
  symlinkSync(join(import.meta.dirname, '../../..'), link);
  const built = pathToFileURL(join(link, 'dist/shared/platform/lmdb/scanned.js'));
  const script = `(await import(${JSON.stringify(built)})).requireScannable(process.argv[1])`;
  const flags = ['--input-type=module', '-e', script, changed(() => undefined)];
  const env = { ...process.env, NODE_OPTIONS: '--preserve-symlinks' };
  expect(spawnSync(process.execPath, flags, { env, encoding: 'utf8' })).toMatchObject({ stderr: '', status: 0 });
});

test('a scan that cannot load LMDB finds no damage', () => {
  const built = new URL('../../../dist/shared/platform/lmdb/scanned.js', import.meta.url);
  const script = `const { requireScannable } = await import(${JSON.stringify(built)});
    process.env.NODE_OPTIONS = '--no-addons';
    requireScannable(process.argv[1]);`;
  const flags = ['--input-type=module', '-e', script, changed(() => undefined)];
  expect(spawnSync(process.execPath, flags, { encoding: 'utf8' }).stderr).toContain("code: 'UNAVAILABLE'");
});

test('a value that seems shorter than it was is left to the checksum of its row', async () => {
  const folder = changed((bytes) => bytes.writeUInt32LE(40, at.row));
  await expect(checkPages(folder, Infinity)).resolves.toBeUndefined();
});

test('a store passes after each of many transactions, with large values, removals and an open snapshot', async () => {
  const folder = join(root, 'sound');
  mkdirSync(folder);
  const rows = new LmdbRows({ folder });
  let snapshot: RowSnapshot | undefined;
  for (let turn = 0; turn < 40; turn++) {
    const changes = Array.from({ length: turn % 3 === 0 ? 1_000 : 7 }, (_, row) => ({
      key: keyOf((turn * 131 + row * (1 + (turn % 5))) % 1_000),
      value: turn % 4 === 3 ? undefined : Buffer.alloc(row % 50 === 0 ? 1_000 * turn : row % 200),
    }));
    await rows.commit(changes);
    if (turn === 10) snapshot = rows.snapshot();
    if (turn === 20) snapshot?.close();
    await expect(checkPages(folder, Infinity)).resolves.toBeUndefined();
  }
  await rows.close();
});
