/** Goal: the index never confuses two keys, whatever its hints say. Method: random claims and deletions, compared with a Map. */
import { expect, test } from '@jest/globals';
import { KeyIndex } from '#shared/kv/key-index.ts';
import { Prng } from '../../support/prng.ts';

test.each([1, 2, 3])('it agrees with a Map while it grows and reuses entries (seed %i)', (seed) => {
  const prng = new Prng(seed);
  const index = new KeyIndex();
  const model = new Map<string, number>();
  for (let revision = 1; revision <= 5_000; revision++) {
    const key = `key/${prng.below(1 + (revision >> 3))}`;
    expect([key, index.get(key)?.revision]).toEqual([key, model.get(key)]);
    if (prng.below(3) === 0) {
      index.delete(key);
      model.delete(key);
    } else {
      const entry = prng.below(2) === 0 ? index.claim(key) : index.claimNew(key);
      expect(index.stateOf(entry).revision).toBe(model.get(key) ?? 0);
      index.write(entry, { revision, sub: 0, create: 1, version: 1, lease: 0n, size: 0 });
      model.set(key, revision);
    }
  }
});
