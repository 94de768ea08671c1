/** Goal: a few changes wait for the interval, and neither many changes nor a sweep do. Method: a replica that counts. */
import { expect, test } from '@jest/globals';
import { Saving } from '../../../services/learner/apply/disk.ts';

/** The times of the saves within a second, with a tick every 100 ms and an interval of 500. */
async function savesOf(unsavedBytes: number, sweeps: number): Promise<number[]> {
  const times: number[] = [];
  let [now, left] = [0, sweeps];
  const replica = { unsavedBytes, sweep: () => left-- > 0, save: () => Promise.resolve(times.push(now)) };
  const saving = new Saving(
    { replica, retention: { boundMachineLogs: () => undefined } } as never,
    { now: () => now } as never,
    500,
    () => undefined,
  );
  for (now = 100; now <= 1_000; now += 100) {
    expect(saving.tick()).toBe(unsavedBytes > 0);
    await Promise.resolve();
  }
  return times;
}

test.each([
  ['nothing', 0, 0, []],
  ['a few changes', 1_000, 0, [500, 1_000]],
  ['many changes', 1_000_000, 0, [100, 200, 300, 400, 500, 600, 700, 800, 900, 1_000]],
  ['rows to remove', 1_000, 2, [500, 600, 700, 1_000]],
])('the saves for %s', async (_what, bytes, sweeps, expected) => {
  expect(await savesOf(bytes, sweeps)).toEqual(expected);
});
