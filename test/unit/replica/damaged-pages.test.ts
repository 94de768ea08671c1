/**
 * Goal: damage to the structure of a store's file never passes for a store with fewer or other rows. Method: single flipped bits in a small
 * store, which is read in another process, because LMDB may end it.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { LmdbDisk } from '#shared/replica/lmdb/disk.ts';
import { sealed } from './support.ts';

const root = mkdtempSync(join(tmpdir(), 'synod-pages-'));
const keyOf = (at: number): Buffer => Buffer.from(`\x05${String(at).padStart(7, '0')}`);
let whole: Buffer;
/** Offsets in the file. `large` is the first row, and its value is on the page `overflow`. `list` is a row of the tree of free pages. */
let at: Record<'head' | 'branch' | 'child' | 'leaf' | 'large' | 'row' | 'overflow' | 'list', number>;

beforeAll(async () => {
  const folder = join(root, 'whole');
  const rows = new LmdbDisk({ directory: folder });
  const changes = Array.from({ length: 1_500 }, (_, row) => ({
    key: keyOf(row),
    value: Buffer.alloc(row === 0 ? 70_000 : 100),
  }));
  for (const some of [changes, changes.slice(1, 2)]) await rows.commit(sealed(some));
  await rows.close();
  whole = readFileSync(join(folder, 'data.mdb'));
  const pageSize = whole.readUInt32LE(48);
  // The head with the later transaction names the roots of both trees.
  const head = whole.readBigUInt64LE(152) >= whole.readBigUInt64LE(pageSize + 152) ? 0 : pageSize;
  const nodeOf = (begin: number, index: number): number => begin + 24 + whole.readUInt16LE(begin + 24 + 2 * index);
  const branch = whole.readUInt32LE(head + 136) * pageSize;
  const leaf = whole.readUInt32LE(nodeOf(branch, 0)) * pageSize;
  const large = nodeOf(leaf, 0);
  const overflow = whole.readUInt32LE(large + 16) * pageSize;
  const [child, row, list] = [nodeOf(branch, 1), nodeOf(leaf, 2), nodeOf(whole.readUInt32LE(head + 88) * pageSize, 0)];
  at = { head, branch, child, leaf, large, row, overflow, list };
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

const [DISK, ROWS] = ['lmdb/disk.ts', 'rows.ts'].map(
  (file) => new URL(`../../../shared/replica/${file}`, import.meta.url),
);

/** A reader that meets damage throws, gets an empty value, or is ended. */
const READ = `const { LmdbDisk } = await import(${JSON.stringify(DISK)});
  const { RowView } = await import(${JSON.stringify(ROWS)});
  try {
    const disk = new LmdbDisk({ directory: process.argv[1] });
    for (const _pause of disk.checkKeys());
    const all = [...new RowView(disk, []).range(Buffer.of(5), Buffer.of(6))];
    const isWhole = all.length === 1500 && all.every(({ key }, at) => Number(Buffer.from(key).toString("latin1", 1)) === at);
    console.log(all.some(({ value }) => value.length === 0) ? 'refused' : isWhole ? 'whole' : 'wrong');
  } catch (error) {
    console.log(error.code === 'DATA_LOSS' ? 'refused' : error.message);
  }`;

function read(folder: string): string {
  const flags = ['--input-type=module', '-e', READ, folder];
  const { stdout, signal } = spawnSync(process.execPath, flags, { cwd: folder, encoding: 'utf8' });
  return signal === null ? stdout.trim() : 'ended';
}

test('control: the sound store is read whole', () => {
  expect(read(changed(() => undefined))).toBe('whole');
});

test.each([
  ['the kind of the first page', 18, 3],
  ['the version of the file', 28, 0],
  ['the size of a page', 48, 0],
  ['the flag for encryption', 53, 5],
])('a store with a flipped bit in %s is refused before LMDB opens it', (_, offset, bit) => {
  expect(() => new LmdbDisk({ directory: flipped(offset, bit) })).toThrow('is no file of LMDB');
});

test.each<[string, keyof typeof at, number, number]>([
  ['the flags of the tree', 'head', 100, 2],
  ['the depth of the tree', 'head', 103, 0],
  ['the last page', 'head', 148, 0],
  ['the number of a page', 'leaf', 0, 0],
  ['the transaction of a page', 'leaf', 10, 0],
  ['the kind of a page', 'branch', 19, 7],
  ['the free space of a page', 'leaf', 22, 0],
  ['the offset of a row', 'leaf', 26, 0],
  ['the flags of a row', 'row', 4, 2],
  ['the length of a value', 'row', 1, 0],
  ['the length of a key', 'row', 6, 3],
  ['the child of a branch', 'child', 3, 0],
  ['the length of a large value', 'large', 3, 0],
  ['the length of its pages', 'overflow', 21, 0],
  ['the length of a list of free pages', 'list', 17, 0],
])('a store with a flipped bit in %s is read whole or not at all', (_, place, offset, bit) => {
  expect(['whole', 'refused', 'ended']).toContain(read(flipped(at[place] + offset, bit)));
});

test('a sound store passes the scan of a Synod that is installed under a path with # and %', () => {
  const link = join(root, 'c# %20');
  symlinkSync(join(import.meta.dirname, '../../..'), link);
  const module = pathToFileURL(join(link, 'shared/replica/lmdb/scannable.ts'));
  const script = `(await import(${JSON.stringify(module)})).requireScannable(process.argv[1])`;
  const flags = ['--input-type=module', '-e', script, changed(() => undefined)];
  const env = { ...process.env, NODE_OPTIONS: '--preserve-symlinks' };
  expect(spawnSync(process.execPath, flags, { env, encoding: 'utf8' })).toMatchObject({ stderr: '', status: 0 });
});

test('a scan that cannot load LMDB finds no damage', () => {
  const module = new URL('../../../shared/replica/lmdb/scannable.ts', import.meta.url);
  const script = `const { requireScannable } = await import(${JSON.stringify(module)});
    process.env.NODE_OPTIONS = '--no-addons';
    requireScannable(process.argv[1]);`;
  const flags = ['--input-type=module', '-e', script, changed(() => undefined)];
  expect(spawnSync(process.execPath, flags, { encoding: 'utf8' }).stderr).toContain("code: 'UNAVAILABLE'");
});
