/** Goal: periodic work wakes a process seldom, and together. Method: a clock that is moved by hand. */
import { expect, test } from '@jest/globals';
import { beatOf, everyBeat, Ticker } from '#shared/base/ticker.ts';
import { ManualClock } from '../../support/manual-clock.ts';

function ticking(isBusy: (now: number) => boolean): { clock: ManualClock; ticker: Ticker; ticks: number[] } {
  const clock = new ManualClock();
  const ticks: number[] = [];
  const ticker = new Ticker(clock, 10, 100, () => {
    ticks.push(clock.now());
    return isBusy(clock.now());
  });
  ticker.start();
  return { clock, ticker, ticks };
}

test('ticks are fast while something waits, and slow afterwards', () => {
  const { clock, ticks } = ticking((now) => now < 30);
  clock.advance(250);
  expect(ticks).toEqual([10, 20, 30, 100, 200]);
});

test('a wake brings the next tick forward, and further ones do not put it off', () => {
  const { clock, ticker, ticks } = ticking(() => false);
  for (const ms of [42, 4, 2]) {
    clock.advance(ms);
    ticker.wake();
  }
  clock.advance(60);
  expect(ticks).toEqual([10, 50, 100]);
});

test('a tick may stop its ticker, and no wake starts it again', () => {
  const { clock, ticker, ticks } = ticking(() => {
    ticker.stop();
    return true;
  });
  clock.advance(20);
  ticker.wake();
  expect([ticks, clock.waiting]).toEqual([[10], 0]);
});

test('timers that began at different times fire together', () => {
  const clock = new ManualClock();
  const ticks: number[] = [];
  for (const ms of [100, 50]) {
    clock.advance(30);
    everyBeat(clock, ms, () => ticks.push(clock.now()));
  }
  clock.advance(60);
  expect(ticks).toEqual([100, 100]);
});

test('a timer that fires a little early belongs to the beat that it was set for', () => {
  expect([98, 99.2, 100].map((now) => beatOf(now, 100))).toEqual([0, 1, 1]);
});
