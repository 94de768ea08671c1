/** Goal: a time that is longer than a timer of Node can wait is a long time. Method: what the timer is told. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { realClock } from '#shared/process/clock.ts';

const MONTH_MS = 30 * 24 * 3_600_000;
/** 24 days. */
const LONGEST_MS = 2 ** 31 - 1;

afterEach(() => {
  jest.restoreAllMocks();
});

test('what is to happen in a month does not happen at once', () => {
  const timer = jest.spyOn(globalThis, 'setTimeout');
  const cancel = realClock.after(MONTH_MS, () => undefined);
  cancel();
  expect(timer).toHaveBeenCalledWith(expect.anything(), LONGEST_MS);
});
