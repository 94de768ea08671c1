import { expect, test } from '@jest/globals';
import { BoundedMap } from '#shared/base/bounded-map.ts';

test('evicts the oldest entry, also if it was set again, and only above the limit', () => {
  const evicted: number[] = [];
  const map = new BoundedMap<string, number>(2, (value) => evicted.push(value));
  map.set('a', 1).set('b', 2).set('a', 3);
  expect(evicted).toEqual([]);
  map.set('c', 4);
  expect([[...map.keys()], evicted]).toEqual([['b', 'c'], [3]]);
});
