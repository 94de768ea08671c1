/** Goal: folders are made for their owner, and a failure names its path and cause. Method: a folder on disk. */
import { mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { directoryError } from '#shared/process/disk-error.ts';
import { openDirectoryDisk } from '#shared/process/disk.ts';
import { holdsData, isThere, makeDirectory } from '#shared/process/files.ts';
import type { Disk } from '#shared/base/disk.ts';

const folder = mkdtempSync(join(tmpdir(), 'synod-disk-'));
let disk: Disk;
beforeAll(async () => {
  mkdirSync(join(folder, 'folder'));
  writeFileSync(join(folder, 'file'), 'x');
  disk = await openDirectoryDisk(folder);
});
afterAll(() => {
  rmSync(folder, { recursive: true });
});

test('an error names the file, also that of a call with a descriptor', async () => {
  const named = { code: 'EISDIR', message: expect.stringContaining(join(folder, 'folder')) as unknown };
  await expect(disk.open('folder', 'write')).rejects.toMatchObject(named);
  const file = await disk.open('folder', 'read');
  await expect(file.read(0, 1)).rejects.toMatchObject(named);
  await file.close();
});

test('a name that the system cannot look up is not taken for missing', () => {
  expect([isThere(join(folder, 'file')), isThere(join(folder, 'nowhere'))]).toEqual([true, false]);
  symlinkSync('loop', join(folder, 'loop'));
  expect(() => isThere(join(folder, 'loop', 'x'))).toThrow('ELOOP');
  expect(() => holdsData(join(folder, 'loop'))).toThrow('ELOOP');
});

test('a file is opened', async () => {
  const file = await disk.open('file', 'write');
  expect(await file.size()).toBe(1);
  await file.close();
});

test('a folder is made with those above it, for its owner alone', () => {
  const [above, inner] = [join(folder, 'made'), join(folder, 'made', 'inner')];
  expect(makeDirectory(inner)).toEqual([above, inner]);
  expect([above, inner].map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o700]);
  expect(makeDirectory(inner)).toEqual([]);
  expect(() => makeDirectory(join(folder, 'file', 'x'))).toThrow(/ENOTDIR/);
});

test('a data directory where the system makes none is refused, and not tried for ever', async () => {
  await expect(openDirectoryDisk('/proc/synod/data')).rejects.toMatchObject({
    code: 'FAILED_PRECONDITION',
    message: expect.stringContaining('the data directory /proc/synod/data cannot be made') as unknown,
  });
});

test('a shortage lets another start try again, and a directory that cannot be used does not', () => {
  const codeOf = (code: string): string => directoryError('x', Object.assign(new Error(code), { code }), folder).code;
  expect(['ENOSPC', 'EMFILE', 'EROFS', 'EIO', 'EACCES', 'ENOTDIR'].map(codeOf)).toEqual([
    'RESOURCE_EXHAUSTED',
    'RESOURCE_EXHAUSTED',
    'UNAVAILABLE',
    'UNAVAILABLE',
    'FAILED_PRECONDITION',
    'FAILED_PRECONDITION',
  ]);
});
