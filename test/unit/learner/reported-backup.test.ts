import { expect, test } from '@jest/globals';
import { ReportedBackup } from '../../../services/learner/reported-backup.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { ClusterFacts } from '#shared/machine/cluster-facts.ts';
import { ManualClock } from '../../support/manual-clock.ts';

const report = {
  target: '/backup',
  ageMs: 2_000,
  bytes: 77,
  spans: [{ fromMs: 1, toMs: 2 }],
  failure: '',
  missing: '',
};
const expected = (): ClusterFacts => ({ backup: 'expected' });

test('a backup that says no more grows older, and its point stays', () => {
  const clock = new ManualClock();
  const backup = new ReportedBackup(clock, expected);
  const gauges = Object.values(backup.gauges(() => 1_000_000 + clock.now()));
  expect([backup.report, ...gauges.map((read) => read())]).toEqual([undefined, 1, 0, 0, 0]);
  backup.take(report);
  clock.advance(60_000);
  expect([backup.report, ...gauges.map((read) => read())]).toEqual([{ ...report, ageMs: 62_000 }, 1, 0, 998, 77]);
});

test('of two backups the newer counts, but each may correct itself', () => {
  const backup = new ReportedBackup(new ManualClock(), expected);
  const after = (target: string, ageMs: number): unknown[] => {
    backup.take({ ...report, target, ageMs });
    return [backup.report?.target, backup.report?.ageMs];
  };
  expect([after('a', 5), after('b', 9), after('a', 7), after('b', 6)].join(' ')).toBe('a,5 a,5 a,7 b,6');
});

test('a backup that has never worked has no timestamp, and one that is withdrawn is not reported', () => {
  let facts = expected();
  const backup = new ReportedBackup(new ManualClock(), () => facts);
  const gauges = Object.values(backup.gauges(() => 1_000_000));
  backup.take({ ...report, spans: [], bytes: 0, failure: 'denied' });
  expect(gauges.map((read) => read())).toEqual([1, 1, 0, 0]);
  facts = { backup: 'none' };
  expect([backup.report, ...gauges.map((read) => read())]).toEqual([undefined, 0, 0, 0, 0]);
});

test('a report is passed on while the log that says whether it is expected is stopped', () => {
  const backup = new ReportedBackup(new ManualClock(), () => {
    throw new SynodError('FAILED_PRECONDITION', 'the log is stopped');
  });
  backup.take(report);
  expect(backup.report).toEqual(report);
});
