/** Goal: `store set --rate` lets so many writes a second through, and the counts that people see are right. */
import { expect, test } from '@jest/globals';
import { Traffic } from '../../../../services/learner/etcd/traffic.ts';

function traffic() {
  const clock = { ms: 0, now: () => clock.ms };
  const counted = new Traffic(clock);
  const admitted = (tries: number, rate?: number): number => {
    const before = counted.totals.writes;
    for (let i = 0; i < tries; i++)
      try {
        counted.admitWrite(rate);
      } catch (error) {
        expect(String(error)).toContain('too many requests');
      }
    return counted.totals.writes - before;
  };
  return { clock, counted, admitted };
}

test('a pause saves up the writes of one second, and no more', () => {
  const { clock, admitted } = traffic();
  expect(admitted(30, 10)).toBe(10);
  clock.ms += 250;
  expect(admitted(30, 10)).toBe(2);
  clock.ms += 60_000;
  expect(admitted(30, 10)).toBe(10);
  expect(admitted(30)).toBe(30);
});

test('a client that tries all the time gets the rate, and its refusals are counted apart', () => {
  const { clock, counted, admitted } = traffic();
  admitted(4, 4);
  for (let step = 0; step < 80; step++) {
    if (step % 8 === 0) counted.sample();
    clock.ms += 125;
    admitted(1, 4);
  }
  expect([counted.perSecond('writes'), counted.perSecond('refused'), counted.perSecond('reads')]).toEqual([4, 4, 0]);
});
