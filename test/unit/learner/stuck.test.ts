/** Goal: the alert for a stuck learner sees one log among many. Method: the progress of logs, by hand. */
import { expect, test } from '@jest/globals';
import { StuckLogs } from '../../../services/learner/stuck.ts';

test('a log that lacks slots and applies none is stuck while others go on; one that is idle or slow is not', () => {
  const stuck = new StuckLogs();
  const countAt = (minute: number, applied = 5): number =>
    stuck.count(
      [
        { log: 'hangs', applied, head: 9 },
        { log: 'idle', applied: 5, head: 4 },
        { log: 'slow', applied: minute, head: 100 },
      ],
      minute * 60_000,
    );
  expect([countAt(0), countAt(1), countAt(2), countAt(3, 6)]).toEqual([0, 0, 1, 0]);
});
