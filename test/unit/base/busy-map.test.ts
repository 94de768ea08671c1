/** Goal: a `BusyMap` does what a `Map` does. Method: the same random operations on both. What it saves is measured by the benchmark. */
import { expect, test } from '@jest/globals';
import { BusyMap } from '#shared/base/busy-map.ts';
import { Prng } from '../../support/prng.ts';

test('it has the entries that a Map has, in the same order', () => {
  const prng = new Prng(1);
  const [busy, plain] = [new BusyMap<number>(), new Map<number, number>()];
  for (let step = 0; step < 300; step++) {
    const key = prng.below(12);
    if (plain.has(key) || prng.chance(0.2)) expect(busy.delete(key)).toBe(plain.delete(key));
    else {
      busy.add(key, step);
      plain.set(key, step);
    }
    expect([busy.size, busy.has(key), busy.get(key)]).toEqual([plain.size, plain.has(key), plain.get(key)]);
    expect([...busy]).toEqual([...plain]);
  }
});

test('a loop skips what is deleted meanwhile, and reaches what is added', () => {
  const map = new BusyMap<string>();
  for (const [key, value] of ['a', 'b', 'c'].entries()) map.add(key, value);
  const seen: string[] = [];
  for (const value of map.values()) {
    seen.push(value);
    if (value !== 'a') continue;
    map.delete(0);
    map.delete(1);
    map.add(3, 'd');
  }
  expect(seen).toEqual(['a', 'c', 'd']);
});
