/** A backup in a directory, in the clear and with a key. S3 is tried in test/backup/nightly. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from '@jest/globals';
import { openTarget } from '#shared/backup/target.ts';
import { CHUNK_BYTES, HEADER_BYTES, TAG_BYTES } from '#shared/backup/targets/encrypted.ts';
import { bytesOf, testTarget } from '../../support/targets.ts';
import { NO_UTF8, ORDINARY, OTHER_ENCODINGS } from '../../support/saved.ts';

const root = mkdtempSync(join(tmpdir(), 'synod-targets-'));
afterAll(() => rmSync(root, { recursive: true, force: true }));

let count = 0;
const newPath = (): string => join(root, String(++count));

function fileWith(text: string | Buffer): string {
  const path = newPath();
  writeFileSync(path, text);
  return path;
}

const DIGITS = '0123456789abcdef'.repeat(4);
const keyFile = fileWith(`${DIGITS}\n`);
const error = (code: string, text: string): object => ({ code, message: expect.stringContaining(text) });

describe('a directory', () => {
  testTarget(() => openTarget(newPath()), 1024 * 1024);

  test('and its files are private', async () => {
    const folder = join(newPath(), 'below');
    await (await openTarget(folder)).put('file', []);
    expect([folder, join(folder, 'file')].map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o600]);
  });

  test('loses the drafts of a crash at the next write, and nothing else', async () => {
    const folder = newPath();
    mkdirSync(join(folder, 'lost+found'), { recursive: true });
    for (const name of ['.synod-draft.old', '.other']) writeFileSync(join(folder, name), 'x');
    const target = await openTarget(folder);
    expect([await target.list(), readdirSync(folder).length]).toEqual([[], 3]);
    await target.put('new', []);
    expect(readdirSync(folder).sort()).toEqual(['.other', 'lost+found', 'new']);
  });

  test('that cannot be made is named, and is tried again', async () => {
    const path = fileWith('no folder');
    const target = await openTarget(path);
    await expect(target.put('file', [])).rejects.toMatchObject(error('FAILED_PRECONDITION', `cannot write ${path}`));
    rmSync(path);
    await target.put('file', []);
    expect(await target.list()).toEqual([{ name: 'file', bytes: 0 }]);
  });

  test.each(['', 's3:/bucket', 's3:bucket', 'S3://bucket', 's3://', 's3://host:9000/bucket', 'gs://bucket'])(
    'is not what %j means',
    async (where) => {
      await expect(openTarget(where)).rejects.toMatchObject(error('INVALID_ARGUMENT', 's3://BUCKET/PREFIX'));
    },
  );
});

describe('with a key', () => {
  testTarget(() => openTarget(newPath(), { keyFile }), CHUNK_BYTES);

  const SEALED = CHUNK_BYTES + TAG_BYTES;
  const plain = Buffer.alloc(2 * CHUNK_BYTES + 100, 'secret');

  async function written(content = plain): Promise<{ folder: string; stored: Buffer }> {
    const folder = newPath();
    await (await openTarget(folder, { keyFile })).put('file', [content]);
    return { folder, stored: readFileSync(join(folder, 'file')) };
  }

  async function read(folder: string, key: string | undefined, name = 'file'): Promise<Buffer> {
    return bytesOf((await openTarget(folder, { keyFile: key })).get(name));
  }

  test('nothing is stored in the clear, and no chunk twice in the same way', async () => {
    const [first, second] = [await written(), await written()];
    expect(first.stored.includes('secret')).toBe(false);
    expect(first.stored.includes(second.stored.subarray(HEADER_BYTES, HEADER_BYTES + 16))).toBe(false);
  });

  test('every changed byte and every cut of a small file is damage', async () => {
    const { folder, stored } = await written(Buffer.from('secret'));
    for (let at = 0; at < stored.length; at++)
      for (const bytes of [stored.subarray(0, at), stored.map((byte, index) => (index === at ? byte ^ 1 : byte))]) {
        writeFileSync(join(folder, 'file'), bytes);
        await expect(read(folder, keyFile)).rejects.toMatchObject(error('DATA_LOSS', join(folder, 'file')));
      }
  });

  test.each([
    ['cut after a chunk', [0, 1]],
    ['without a chunk', [0, 2]],
    ['with chunks in another order', [1, 0, 2]],
    ['with more at its end', [0, 1, 2, 2]],
  ])('a file %s is damaged', async (_, order) => {
    const { folder, stored } = await written();
    const chunks = order.map((at) => stored.subarray(HEADER_BYTES + at * SEALED, HEADER_BYTES + (at + 1) * SEALED));
    writeFileSync(join(folder, 'file'), Buffer.concat([stored.subarray(0, HEADER_BYTES), ...chunks]));
    await expect(read(folder, keyFile)).rejects.toMatchObject(error('DATA_LOSS', join(folder, 'file')));
  });

  test('a file whose first block is lost is damaged, and not taken for one in the clear', async () => {
    const { folder, stored } = await written();
    writeFileSync(join(folder, 'file'), stored.fill(0, 0, 4096));
    await expect(read(folder, keyFile)).rejects.toMatchObject(error('DATA_LOSS', 'its header is damaged'));
  });

  test('a file under another name is noticed', async () => {
    const { folder, stored } = await written();
    writeFileSync(join(folder, 'other'), stored);
    await expect(read(folder, keyFile, 'other')).rejects.toMatchObject(error('DATA_LOSS', 'renamed'));
  });

  test('a key that is wrong, missing or not needed is not taken for damage', async () => {
    const { folder } = await written();
    const other = fileWith(randomBytes(32).toString('hex'));
    await expect(read(folder, other)).rejects.toMatchObject(
      error('FAILED_PRECONDITION', `another key than the one in ${other}`),
    );
    await expect(read(folder, undefined)).rejects.toMatchObject(error('FAILED_PRECONDITION', 'is encrypted: give'));
    expect((await read(folder, fileWith(DIGITS.toUpperCase()))).equals(plain)).toBe(true);
    writeFileSync(join(folder, 'file'), 'in the clear');
    await expect(read(folder, keyFile)).rejects.toMatchObject(error('FAILED_PRECONDITION', 'is not encrypted'));
  });

  test.each(ORDINARY)('a key with %s is the same key', async (_, save) => {
    const { folder } = await written();
    expect((await read(folder, fileWith(save(`${DIGITS}\n`)))).equals(plain)).toBe(true);
  });

  test.each(OTHER_ENCODINGS)('a key in %s is refused for that', async (_, save) => {
    await expect(openTarget(newPath(), { keyFile: fileWith(save(DIGITS)) })).rejects.toThrow(NO_UTF8);
  });

  test('a file without a key is refused, and not quoted', async () => {
    const password = fileWith('hunter2');
    await expect(openTarget(newPath(), { keyFile: password })).rejects.toMatchObject({
      message: `${password} is no key for a backup: it must hold 64 hexadecimal digits, as from openssl rand -hex 32`,
    });
    await expect(openTarget(newPath(), { keyFile: newPath() })).rejects.toMatchObject(
      error('FAILED_PRECONDITION', 'ENOENT'),
    );
  });
});
