/** The one retry loop: when it stops, and what it then says of the outcome (R15). The clock jumps over each wait. */
import { expect, test } from '@jest/globals';
import { Backoff } from '#shared/base/backoff.ts';
import { SynodError } from '#shared/base/errors.ts';
import { retry } from '#shared/base/retry.ts';
import type { RetryOptions } from '#shared/base/retry.ts';

const DOWN = new SynodError('UNAVAILABLE', 'down');
const LOST = new SynodError('UNAVAILABLE', 'lost', 'unknown');
const REFUSED = new SynodError('FAILED_PRECONDITION', 'refused').because('log-stopped');

/** Attempts that throw these, and then succeed. */
async function run(errors: readonly Error[], options: Partial<RetryOptions> = {}) {
  let now = 0;
  const after = (ms: number, callback: () => void): (() => void) => {
    now += ms;
    queueMicrotask(callback);
    return () => undefined;
  };
  const times: number[] = [];
  const backoff = new Backoff(20, 80, { next: () => 0.5 });
  const end = await retry({ clock: { now: () => now, after }, backoff, effect: 'repeatable', ...options }, () => {
    const error = errors[times.push(now) - 1];
    return error === undefined ? Promise.resolve('done') : Promise.reject(error);
  }).catch((error: unknown) => error);
  return { end, times };
}

test('waits grow up to their bound, unless the caller wants the next attempt now', async () => {
  expect(await run([DOWN, DOWN, DOWN, DOWN])).toEqual({ end: 'done', times: [0, 10, 30, 70, 110] });
  expect(await run([DOWN, DOWN], { next: () => 'now' })).toEqual({ end: 'done', times: [0, 0, 0] });
});

test('no attempt begins after the deadline, or within the reserve before it', async () => {
  const errors = Array<Error>(9).fill(DOWN);
  expect(await run(errors, { timeoutMs: 70 })).toEqual({ end: DOWN, times: [0, 10, 30] });
  expect(await run(errors, { timeoutMs: 70, reserveMs: () => 40 })).toEqual({ end: DOWN, times: [0, 10] });
});

test.each([
  ['none', 'none', 2, 'log-stopped'],
  ['repeatable', 'unknown', 2, 'log-stopped'],
  ['once', 'unknown', 1, 'unavailable'],
] as const)('after a lost attempt, a call with effect %s has outcome %s', async (effect, outcome, attempts, reason) => {
  const { end, times } = await run([LOST, REFUSED], { effect });
  expect(end).toMatchObject({ outcome, reason });
  expect(times).toHaveLength(attempts);
});

test('an abort ends it, with the outcome so far', async () => {
  const abort = new AbortController();
  const next = (): 'later' => {
    abort.abort();
    return 'later';
  };
  const { signal } = abort;
  expect(await run([LOST], { signal, next })).toMatchObject({ end: { code: 'CANCELLED', outcome: 'unknown' } });
  expect(await run([], { signal })).toMatchObject({ end: { code: 'CANCELLED', outcome: 'none' }, times: [] });
});

test('a bug is not retried', async () => {
  const bug = new TypeError('a bug');
  expect(await run([bug])).toEqual({ end: bug, times: [0] });
});
