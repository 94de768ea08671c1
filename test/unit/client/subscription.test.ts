/** Goal: a subscription that no learner serves slows down, and says why. Method: its pauses, with a clock that the test sets. */
import { expect, test } from '@jest/globals';
import { ClientError } from '#shared/client/errors.ts';
import { Pauses } from '#shared/client/subscription.ts';

const REFUSAL = new ClientError('UNAVAILABLE', 'the log is stopped', 'none', { address: '127.0.0.1:1' });

/** Simulates twenty streams, each of which is refused `ms` milliseconds after its response headers. */
function refusedAfter(ms: number): { readonly notified: ClientError[]; readonly lastPauseMs: number } {
  let now = 0;
  const notified: ClientError[] = [];
  const pauses = new Pauses((error) => notified.push(error), { now: () => now }, { next: () => 0.5 });
  let lastPauseMs = 0;
  for (let i = 0; i < 20; i++) {
    pauses.opened();
    now += ms;
    pauses.failed(REFUSAL);
    lastPauseMs = pauses.next();
    now += lastPauseMs;
  }
  return { notified, lastPauseMs };
}

test('a subscription that is refused right after the headers pauses ever longer, and its reader is notified once', () => {
  const { notified, lastPauseMs } = refusedAfter(500);
  expect(notified).toEqual([REFUSAL]);
  expect(lastPauseMs).toBe(500);
});

test('negative control: one that was served for a while goes on at once, and silently', () => {
  const { notified, lastPauseMs } = refusedAfter(60_000);
  expect(notified).toEqual([]);
  expect(lastPauseMs).toBe(5);
});
