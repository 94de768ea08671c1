/** Goal: reads of a log that does not advance keep no other log from being read (R14), and that log is noticed. Method: a clock by hand. */
import { expect, test } from '@jest/globals';
import { StuckLogs } from '../../../services/learner/grpc/stuck.ts';
import { Waiting } from '../../../services/learner/waiting.ts';
import { ManualClock } from '../../support/manual-clock.ts';

/** All three places are taken by reads of the log `stuck`. Each read ends as `applied`, or with the code of its error. */
function full() {
  const clock = new ManualClock();
  const waiting = new Waiting(clock, 3);
  const read = (log: string): Promise<string> =>
    waiting
      .within(log, () => waiting.until(log, 1, 60_000, true, true))
      .then(
        () => 'applied',
        (error: unknown) => (error as { code: string }).code,
      );
  return { clock, waiting, read, stuck: [read('stuck'), read('stuck'), read('stuck')] };
}

test('the read that has waited longest gives its place to a read of another log', async () => {
  const { clock, waiting, read, stuck } = full();
  clock.advance(100);
  const others = [read('other'), read('other')];
  waiting.applied('other', 1);
  waiting.applied('stuck', 1);
  expect(await Promise.all(others)).toEqual(['applied', 'applied']);
  expect(await Promise.all(stuck)).toEqual(['RESOURCE_EXHAUSTED', 'RESOURCE_EXHAUSTED', 'applied']);
  expect([waiting.length, waiting.refused]).toEqual([0, 2]);
});

test('it keeps its place against a read of the same log, and while it has hardly waited', async () => {
  const { clock, waiting, read, stuck } = full();
  clock.advance(99);
  expect(await read('other')).toBe('RESOURCE_EXHAUSTED');
  clock.advance(1_000);
  expect(await read('stuck')).toBe('RESOURCE_EXHAUSTED');
  waiting.applied('stuck', 1);
  expect(await Promise.all(stuck)).toEqual(['applied', 'applied', 'applied']);
});

test('a log that lacks slots and applies none is stuck while others go on; one that is idle or slow is not', () => {
  const stuck = new StuckLogs();
  const lookAt = (minute: number, applied = 5): object =>
    stuck.look(
      [
        { log: 'hangs', applied, head: 9 },
        { log: 'idle', applied: 5, head: 4 },
        { log: 'slow', applied: minute, head: 100 },
      ],
      minute * 60_000,
    );
  expect([lookAt(0), lookAt(1), lookAt(2), lookAt(3, 6)]).toEqual([
    { stalled: [], stuck: [] },
    { stalled: ['hangs'], stuck: [] },
    { stalled: ['hangs'], stuck: ['hangs'] },
    { stalled: [], stuck: [] },
  ]);
});
