/**
 * Goal: old commands leave exactly the rows that the release 0.3.0 left, because learners compare them. Method: seeded streams of
 * commands, whose sums were computed by the code of commit 2e55b298. A change of these sums is always a bug.
 */
import { expect, test } from '@jest/globals';
import { RowSum } from '#shared/machine/row-sum.ts';
import { OldCommands } from './old-commands.ts';
import { OldTestStore } from './old-store.ts';

test.each([
  ['version 9', [9], '2e773dfc4419075a'],
  ['all versions', [1, 2, 3, 4, 5, 6, 7, 8, 9], 'e872e545e5032516'],
])('commands of %s leave the rows that they always did', (_, versions, expected) => {
  const [store, commands, sum] = [new OldTestStore(), new OldCommands(91, versions), new RowSum(2)];
  for (let step = 1; step <= 1_000; step++) {
    store.step(commands);
    // Sweeps and installs remove old rows, so the sum also covers the states on the way.
    if (step % 50 === 0) for (const row of store.rows.range(new Uint8Array(0))) sum.add(row);
  }
  expect(sum.bytes().toHex()).toBe(expected);
});
