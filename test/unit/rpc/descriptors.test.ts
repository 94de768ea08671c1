/** Goal: connections never take all descriptors of a role, whatever its limit is. */
import { expect, test } from '@jest/globals';
import { connectionsMaxOf, descriptorsIn } from '#shared/rpc/descriptors.ts';

test.each([256, 1_024, 4_096, 20_000])('with %i descriptors, clients and members leave a third of them free', (all) => {
  expect(2 * connectionsMaxOf(10_000, all)).toBeLessThan((2 * all) / 3);
});

test('the setting holds where there are enough descriptors, or their limit is not known', () => {
  const limits = 'Max processes   100   100   processes\nMax open files   65536   524288   files\n';
  expect([descriptorsIn(limits), descriptorsIn('')]).toEqual([65_536, Infinity]);
  for (const all of [65_536, Infinity]) expect(connectionsMaxOf(10_000, all)).toBe(10_000);
});
