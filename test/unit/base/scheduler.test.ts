import { expect, test } from '@jest/globals';
import { Scheduler } from '#shared/base/scheduler.ts';
import { clientOf } from '#shared/base/tenant-queue.ts';

/** Each piece of work takes 4 ms, so three fill a slice. */
function setUp() {
  let now = 0;
  const planned: (() => void)[] = [];
  const done: string[] = [];
  const scheduler = new Scheduler({ now: () => now, nextTick: (callback) => planned.push(callback) });
  const work = (name: string) => () => {
    now += 4;
    done.push(name);
  };
  function* steps(name: string, count: number) {
    for (let step = 0; step < count; step++) yield work(name)();
    return count;
  }
  const tick = () => {
    done.length = 0;
    planned.shift()?.();
    return done.join(' ');
  };
  return { scheduler, work, steps, tick, done, planned };
}

test('work is done at once until the slice is used up; then members go first, and no lane starves', () => {
  const { scheduler, work, tick, done } = setUp();
  for (const name of ['a1', 'a2', 'a3', 'a4', 'a5', 'b1']) scheduler.do('client', name.charAt(0), work(name));
  scheduler.do('background', '', work('sweep'));
  for (const name of ['m1', 'm2', 'm3', 'm4']) scheduler.do('member', '', work(name));
  expect(done).toEqual(['a1', 'a2', 'a3']);
  expect([tick(), tick()]).toEqual(['m1 m2 m3 a4 sweep', 'm4 b1 a5']);
});

test('long work of two clients alternates, and an idle scheduler plans nothing', async () => {
  const { scheduler, steps, tick, planned } = setUp();
  const results = [scheduler.run('client', 'a', steps('a', 5)), scheduler.run('client', 'b', steps('b', 2))];
  expect([tick(), tick()]).toEqual(['a b a', 'b']);
  expect(await Promise.all(results)).toEqual([5, 2]);
  tick();
  expect(planned).toEqual([]);
});

test('what long work throws rejects it', async () => {
  function* broken() {
    yield;
    throw new Error('broken');
  }
  await expect(setUp().scheduler.run('client', 'a', broken())).rejects.toThrow('broken');
});

test('a tenant with many clients gets no more turns than one with a single client', () => {
  const { scheduler, work, tick } = setUp();
  for (let client = 0; client < 10; client++)
    scheduler.do('client', clientOf('flood', `${client}`), work(`f${client}`));
  for (const name of ['q1', 'q2', 'q3']) scheduler.do('client', clientOf('quiet', ''), work(name));
  expect([tick(), tick()]).toEqual(['f4 q2 f5', 'q3 f6 f7']);
});

test('a tenant with nothing waiting goes first once in a tick, and only a few of many do', () => {
  const { scheduler, work, done } = setUp();
  for (const name of ['a', 'b', 'c', 'waits']) scheduler.do('client', '', work(name));
  for (let tenant = 0; tenant < 20; tenant++)
    for (const name of ['first', 'second']) scheduler.do('client', clientOf(`${tenant}`, ''), work(name));
  expect(done).toEqual(['a', 'b', 'c', ...Array(8).fill('first')]);
});

test('what is to be done soon does not wait for the next slice', () => {
  const { scheduler, work, tick } = setUp();
  scheduler.soon(work('earlier'));
  tick();
  for (const name of ['a', 'b', 'c', 'waits']) scheduler.do('client', '', work(name));
  scheduler.soon(work('soon'));
  expect([tick(), tick()]).toEqual(['soon', 'waits']);
});
