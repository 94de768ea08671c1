/** Goal: watches leave a connection whose learner is silent, but not one that is merely slow. */
import { expect, test } from '@jest/globals';
import { ClientError } from '#shared/client/errors.ts';
import { Silence, SILENT_MS, SLOW_FOR_MS } from '#shared/client/store/silence.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { ManualClock } from '../../support/manual-clock.ts';

function rig() {
  const clock = new ManualClock();
  const silence = new Silence(new AbortController().signal, clock);
  const calls: { answer: (response: unknown) => void; fail: (error: Error) => void }[] = [];
  const unary = (): Promise<unknown> => new Promise((answer, fail) => calls.push({ answer, fail }));
  const connection = { unary } as Pick<Connection, 'unary'>;
  const check = (): Promise<boolean> => silence.check(connection);
  const leavesAfterSilence = (): Promise<boolean> => {
    const leaves = check();
    clock.advance(SILENT_MS);
    return leaves;
  };
  return { clock, calls, check, leavesAfterSilence };
}

test('watches share one call, and stay if it is answered in time', async () => {
  const { clock, calls, check, leavesAfterSilence } = rig();
  const checks = [check(), check()];
  clock.advance(SILENT_MS - 1);
  expect(calls).toHaveLength(1);
  calls[0]!.answer({});
  expect(await Promise.all(checks)).toEqual([false, false]);
  expect(await leavesAfterSilence()).toBe(true);
});

test('they leave one silent connection after the other', async () => {
  const { calls, leavesAfterSilence } = rig();
  expect(await leavesAfterSilence()).toBe(true);
  calls[0]!.fail(new ClientError('UNAVAILABLE', 'the connection ended', 'unknown'));
  await new Promise(setImmediate);
  expect(await leavesAfterSilence()).toBe(true);
});

test('after a late answer they stay for a while, so that a large revision can cross a slow link', async () => {
  const { clock, calls, leavesAfterSilence } = rig();
  expect(await leavesAfterSilence()).toBe(true);
  calls[0]!.answer({});
  await new Promise(setImmediate);
  expect(await leavesAfterSilence()).toBe(false);
  clock.advance(SLOW_FOR_MS);
  expect(await leavesAfterSilence()).toBe(true);
});
