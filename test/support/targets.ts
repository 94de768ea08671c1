/** The contract tests that every backup target must pass, and helpers for comparing file contents. */
import { createHash, randomBytes } from 'node:crypto';
import { expect, test } from '@jest/globals';
import type { Target } from '#shared/backup/target.ts';

export async function bytesOf(content: AsyncIterable<Uint8Array>): Promise<Buffer> {
  return Buffer.concat(await Array.fromAsync(content));
}

/** Hashes bytes for comparison, because jest compares large buffers very slowly. */
export const sumOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

/**
 * Defines the tests. `open` returns an empty target. `pieceBytes` is the file size from which the target transfers a
 * file in several pieces.
 */
export function testTarget(open: () => Promise<Target>, pieceBytes: number): void {
  const namesIn = async (target: Target): Promise<string[]> => (await target.list()).map(({ name }) => name);

  test('lists, replaces and removes files', async () => {
    const target = await open();
    expect(await target.list()).toEqual([]);
    for (const name of ['b.log', 'a-2.log', 'a-10.log', 'b.log']) await target.put(name, [Buffer.from(name)]);
    await target.put('b.log', [Buffer.from('ne'), Buffer.alloc(0), Buffer.from('w')]);
    expect(await namesIn(target)).toEqual(['a-10.log', 'a-2.log', 'b.log']);
    expect(String(await bytesOf(target.get('b.log')))).toBe('new');
    for (const name of ['b.log', 'never.log']) await target.remove(name);
    expect(await namesIn(target)).toEqual(['a-10.log', 'a-2.log']);
    expect([await target.has('a-2.log'), await target.has('b.log')]).toEqual([true, false]);
    await expect(bytesOf(target.get('b.log'))).rejects.toMatchObject({
      code: 'NOT_FOUND',
      message: `${target.where}/b.log is missing`,
    });
  });

  test.each([0, pieceBytes - 1, pieceBytes, 2 * pieceBytes + 1])('gives back a file of %i bytes', async (size) => {
    const target = await open();
    const bytes = randomBytes(size);
    await target.put('file.log', [bytes.subarray(0, 7), bytes.subarray(7)]);
    expect(sumOf(await bytesOf(target.get('file.log')))).toBe(sumOf(bytes));
    expect((await target.list())[0]!.bytes).toBeGreaterThanOrEqual(size);
  });

  test('shows nothing of a file that is under way, and keeps the old one if its content fails', async () => {
    const target = await open();
    await target.put('file.log', [Buffer.from('old')]);
    const failure = new Error('the learner is gone');
    const seen: unknown[] = [];
    const look = async (): Promise<void> =>
      void seen.push([...(await namesIn(target)), String(await bytesOf(target.get('file.log')))]);
    async function* failing(): AsyncIterable<Uint8Array> {
      yield Buffer.alloc(pieceBytes + 1);
      await look();
      throw failure;
    }
    await expect(target.put('file.log', failing())).rejects.toBe(failure);
    await look();
    expect(seen).toEqual([
      ['file.log', 'old'],
      ['file.log', 'old'],
    ]);
  });
}
