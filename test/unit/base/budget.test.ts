import { expect, test } from '@jest/globals';
import { Budget, memoryOf } from '#shared/base/budget.ts';
import { ManualClock } from '../../support/manual-clock.ts';

function budgetOf(max: number) {
  const lines: string[] = [];
  const say = (_: object, message: string) => void lines.push(message);
  const log = { debug: say, info: say, warn: say, error: say, fatal: say };
  const clock = new ManualClock();
  return { budget: new Budget('requests', max, log, clock), lines, log, clock };
}

test('the shares of a process add up, and no more can be given away', () => {
  const { log, clock } = budgetOf(0);
  const { all, state } = memoryOf(1024, log, clock);
  state.share('votes', 500);
  expect(all.shares.reduce((sum, { max }) => sum + max, all.max)).toBe(1024);
  expect(() => state.share('more', 13)).toThrow('12 bytes left');
});

test('an unused budget takes one item of any size, and a permit is given back once', () => {
  const { budget } = budgetOf(10);
  const large = budget.tryTake(100)!;
  expect(budget.tryTake(1)).toBeUndefined();
  large.release();
  large.release();
  expect(budget.used).toBe(0);
});

test('waiting clients are served round robin, and one that gave up is skipped', () => {
  const { budget } = budgetOf(10);
  const all = budget.tryTake(10)!;
  const served: string[] = [];
  const wait = (name: string) =>
    budget.take(name.charAt(0), 10, (permit) => {
      served.push(name);
      permit.release();
    });
  ['a1', 'a2', 'a3'].forEach(wait);
  wait('c1')();
  wait('b1');
  all.release();
  expect(served).toEqual(['a1', 'b1', 'a2', 'a3']);
});

test('a shortage is one warning, and one line after it has ended', () => {
  const { budget, lines, clock } = budgetOf(10);
  for (let round = 0; round < 5; round++) {
    const all = budget.tryTake(10)!;
    budget.tryTake(1);
    all.release();
    clock.advance(2_000);
  }
  expect(lines).toEqual(['out of memory for requests']);
  clock.advance(3_000);
  expect(lines).toEqual(['out of memory for requests', 'no longer out of memory for requests']);
});
