/** Goal: keys of any length behave as short ones do, and long deletions pause. Method: a store in memory, compared with a sorted map. */
import { expect, test } from '@jest/globals';
import { Prng } from '../../support/prng.ts';
import { requestOf, TestStore, utf8 } from '../../support/store.ts';

test.each([1, 2, 3])('keys with a long common beginning stay in order, also after a start (seed %i)', (seed) => {
  const prng = new Prng(seed);
  const draw = (): string =>
    'k'.repeat(prng.pick([1, 1_891, 1_892, 4_000, 4_097, 70_000])) + 'abz'.charAt(prng.below(4));
  const [store, expected] = [new TestStore(), new Map<string, string>()];
  for (let step = 0; step < 150; step++) {
    const [from, below] = [draw(), draw()];
    if (prng.chance(0.8)) {
      store.put(from, String(step));
      expected.set(from, String(step));
    } else {
      store.delete(from, below);
      for (const key of expected.keys()) if (key >= from && key < below) expected.delete(key);
    }
    if (prng.chance(0.1)) store.restart();
    const wanted = [...expected.keys()].sort().map((key) => `${key}=${expected.get(key)}`);
    expect(store.all().join() === wanted.join()).toBe(true);
  }
});

test.each([
  ['as a range', { requests: [requestOf('deleteRange', { key: utf8('1'), rangeEnd: utf8('2') })] }],
  ['with their lease', { requests: [requestOf('leaseRevoke', { ID: 1n })] }],
  ['when their lease is over', { clock: 1n, elapsedMs: 1_000n }],
])('long keys are deleted %s at one revision, with a pause for each mebibyte', (_, command) => {
  const store = new TestStore();
  store.apply({ elapsedMs: 1n, requests: [requestOf('leaseGrant', { ID: 1n, TTL: 1n })] });
  for (let at = 0; at < 40; at++) store.put(String(1_000 + at).padEnd(2 ** 18), '', { lease: 1n });
  expect(store.countPauses(command)).toBeGreaterThanOrEqual(10);
  expect([store.all(), store.head.revision]).toEqual([[], 42]);
});
