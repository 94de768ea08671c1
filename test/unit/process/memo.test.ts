/** Goal: work is shared while it is under way and while its answer is young, and no longer. Method: a clock that the test moves. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { memo } from '#shared/process/memo.ts';

afterEach(() => {
  jest.restoreAllMocks();
});

test('calls share the work under way, and then its answer until that is too old', async () => {
  const now = jest.spyOn(performance, 'now').mockReturnValue(0);
  let runs = 0;
  const ask = memo(() => ++runs, 100);
  expect(await Promise.all([ask(), ask()])).toEqual([1, 1]);
  now.mockReturnValue(99);
  expect(await ask()).toBe(1);
  now.mockReturnValue(100);
  expect(await ask()).toBe(2);
});

test('work that throws rejects, and is tried again', async () => {
  let runs = 0;
  const ask = memo(() => {
    if (++runs === 1) throw new Error('not yet');
    return runs;
  });
  await expect(ask()).rejects.toThrow('not yet');
  expect(await ask()).toBe(2);
});
