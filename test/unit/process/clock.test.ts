/** Goal: a time that is longer than a timer of Node can wait is a long time. Method: what the timer is told. */
import { Metadata } from '@grpc/grpc-js';
import { afterEach, expect, jest, test } from '@jest/globals';
import { realClock } from '../../../shared/process/clock.ts';
import { CallContext } from '../../../shared/rpc/context.ts';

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

test('a call whose deadline is in a month has 24 days, which any timer can wait', () => {
  const { timeoutMs } = new CallContext(
    { getPeer: () => '', metadata: new Metadata(), cancelled: false, once: jest.fn(), off: jest.fn() },
    Date.now() + MONTH_MS,
  );
  expect(timeoutMs).toBe(LONGEST_MS);
});
