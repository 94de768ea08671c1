/** Goal: a log that does not advance is noticed. Method: times by hand. */
import { expect, test } from '@jest/globals';
import { StuckLogs } from '../../../services/learner/readiness.ts';

test('a log that lacks slots and applies none is stuck while others go on; one that is idle or slow is not', () => {
  const stuck = new StuckLogs();
  const lookAt = (minute: number, applied = 5): object =>
    stuck.update(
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
