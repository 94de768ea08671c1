import { expect, test } from '@jest/globals';
import { ReportedBackup } from '../../../services/learner/reported-backup.ts';
import { ManualClock } from '../../support/manual-clock.ts';

const report = { target: '/backup', ageMs: 2_000, bytes: 77, spans: [{ fromMs: 1, toMs: 2 }] };

test('a backup that says no more grows older, and its point stays', () => {
  const clock = new ManualClock();
  const backup = new ReportedBackup(clock);
  const gauges = Object.values(backup.gauges(() => 1_000_000 + clock.now()));
  expect([backup.report, ...gauges.map((read) => read())]).toEqual([undefined, 0, 0]);
  backup.take(report);
  clock.advance(60_000);
  expect([backup.report, ...gauges.map((read) => read())]).toEqual([{ ...report, ageMs: 62_000 }, 998, 77]);
});

test('of two backups the newer counts, but each may correct itself', () => {
  const backup = new ReportedBackup(new ManualClock());
  const after = (target: string, ageMs: number): unknown[] => {
    backup.take({ ...report, target, ageMs });
    return [backup.report?.target, backup.report?.ageMs];
  };
  expect([after('a', 5), after('b', 9), after('a', 7), after('b', 6)].join(' ')).toBe('a,5 a,5 a,7 b,6');
});
