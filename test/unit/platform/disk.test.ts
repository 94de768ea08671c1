/** Goal: what stands in place of a file of a role's folder is named, and nothing waits for it. Method: a folder and a pipe on disk. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { readSmallFile, writeSmallFile } from '../../../shared/journal/small-file.ts';
import { folderError } from '../../../shared/platform/disk-error.ts';
import { openFolder } from '../../../shared/platform/disk.ts';
import { holdsData, makeFolder } from '../../../shared/platform/make-folder.ts';
import { isThere } from '../../../shared/platform/whole-file.ts';
import type { Disk } from '../../../shared/ports/disk.ts';

const folder = mkdtempSync(join(tmpdir(), 'synod-disk-'));
let disk: Disk;
beforeAll(async () => {
  mkdirSync(join(folder, 'folder'));
  execFileSync('mkfifo', [join(folder, 'pipe')]);
  symlinkSync(join(folder, 'nowhere'), join(folder, 'link'));
  writeFileSync(join(folder, 'file'), 'x');
  disk = await openFolder(folder);
});
afterAll(() => {
  rmSync(folder, { recursive: true });
});

test.each(['folder', 'pipe', 'link'])(
  'a %s in place of a file is refused by its name, to be read and to be written',
  async (name) => {
    for (const mode of ['read', 'write', 'create'] as const)
      await expect(disk.open(name, mode)).rejects.toMatchObject({
        code: 'FAILED_PRECONDITION',
        message: expect.stringContaining(`${join(folder, name)} is not a file`) as unknown,
      });
  },
);

test('a broken link in place of the draft of a small file is replaced, and a folder is moved aside', async () => {
  for (const target of ['nowhere', 'small.new', 'file/x']) {
    rmSync(join(folder, 'small.new'), { force: true });
    symlinkSync(target, join(folder, 'small.new'));
    await writeSmallFile(disk, 'small', Uint8Array.of(7));
  }
  expect(await readSmallFile(disk, 'small', (record) => [...record])).toEqual([7]);
  mkdirSync(join(folder, 'other.new'));
  writeFileSync(join(folder, 'other.new', 'kept'), 'x');
  await writeSmallFile(disk, 'other', Uint8Array.of(8));
  expect(await readSmallFile(disk, 'other', (record) => [...record])).toEqual([8]);
  const moved = (await disk.list()).filter((name) => name.startsWith('other.new.moved-'));
  expect(moved.map((name) => isThere(join(folder, name, 'kept')))).toEqual([true]);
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
  expect(makeFolder(inner)).toEqual([above, inner]);
  expect([above, inner].map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o700]);
  expect(makeFolder(inner)).toEqual([]);
  expect(() => makeFolder(join(folder, 'file', 'x'))).toThrow(/ENOTDIR/);
});

test('a data folder where the system makes none is refused, and not tried for ever', async () => {
  await expect(openFolder('/proc/synod/data')).rejects.toMatchObject({
    code: 'FAILED_PRECONDITION',
    message: expect.stringContaining('the data folder /proc/synod/data cannot be made') as unknown,
  });
});

test('a shortage lets another start try again, and a folder that cannot be used does not', () => {
  const codeOf = (code: string): string => folderError('x', Object.assign(new Error(code), { code }), folder).code;
  expect(['ENOSPC', 'EMFILE', 'EROFS', 'EIO', 'EACCES', 'ENOTDIR'].map(codeOf)).toEqual([
    'RESOURCE_EXHAUSTED',
    'RESOURCE_EXHAUSTED',
    'UNAVAILABLE',
    'UNAVAILABLE',
    'FAILED_PRECONDITION',
    'FAILED_PRECONDITION',
  ]);
});
