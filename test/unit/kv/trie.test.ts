/** Goal: keys of any length keep their order, leave no rows behind, and do not fill memory or the head. Method: rows in memory, beside a map. */
import { expect, test } from '@jest/globals';
import { pageOfKeys } from '../../../shared/kv/reading.ts';
import { liveRows } from '../../../shared/kv/banks.ts';
import { isSwept } from '../../../shared/kv/compaction.ts';
import { KIND, rowKeys } from '../../../shared/kv/rows.ts';
import { readableWithTrie, writableWithTrie } from '../../../shared/kv/trie.ts';
import { KEY_BYTES_MAX } from '../../../shared/machine/state-machine.ts';
import { Prng } from '../../support/prng.ts';
import { MemoryRows, TestStore, text, utf8 } from '../../support/store.ts';

test('rows with long keys are found, counted and removed as those of a sorted map', () => {
  const prng = new Prng(1);
  const stored = new MemoryRows();
  const rows = writableWithTrie(stored, { hasTrie: false });
  const { pass } = readableWithTrie({
    get: (key) => stored.get(key),
    range: (from, below) => stored.range(from, below),
    pass: (from, below) => ({ count: [...stored.range(from, below)].length, next: undefined }),
  });
  const model = new Map<string, string>();
  const key = (): string =>
    prng.pick(['a', 'b']).repeat(prng.pick([1, 1_799, 1_899, 3_599, 5_400])) +
    prng.pick(['', 'a', 'b', 'a\0', 'aa', '\0']);
  for (let step = 0; step < 1_000; step++) {
    const [changed, from, below] = [key(), key(), key()];
    if (prng.chance(0.5)) {
      rows.set(utf8(changed), utf8(String(step)));
      model.set(changed, String(step));
    } else {
      rows.delete(utf8(changed));
      model.delete(changed);
    }
    const wanted = [...model].filter(([each]) => each >= from && each < below).sort(([a], [b]) => (a < b ? -1 : 1));
    expect([...rows.range(utf8(from), utf8(below))].map((row) => [text(row.key), text(row.value)])).toEqual(wanted);
    expect(text(rows.get(utf8(from)) ?? utf8(''))).toBe(model.get(from) ?? '');
    let count = 0;
    for (let next: Uint8Array | undefined = utf8(from); next !== undefined;) {
      const passed = pass!(next, utf8(below), 100);
      count += passed.count;
      next = passed.next;
    }
    expect(count).toBe(wanted.length);
  }
  expect([...stored.range(new Uint8Array(0))].every((row) => row.key.length <= KEY_BYTES_MAX)).toBe(true);
  for (const each of model.keys()) rows.delete(utf8(each));
  expect(stored.count()).toBe(0);
});

const huge = (name: string): string => name.padEnd(500_000, '.');

test('a page has few huge keys, their deletion a short mark, and a compaction removes all their rows', () => {
  const store = new TestStore();
  store.grant(1, 100);
  for (const name of ['a', 'b', 'c', 'd']) store.put(huge(name), name, { lease: name === 'd' ? 1n : 0n });
  expect(pageOfKeys(liveRows(store.rows), { from: utf8('a'), below: undefined }).items).toHaveLength(2);
  store.delete('b', 'd');
  store.run({ $case: 'leaseRevoke', value: { ID: 1n } });
  expect(store.head.marks).toHaveLength(2);
  expect(store.rows.get(rowKeys.head)?.length).toBeLessThan(20_000);
  expect(store.range('a', '\0').kvs.map(({ value }) => text(value))).toEqual(['a']);
  store.delete(huge('a'));
  store.put('short', '');
  store.run({ $case: 'compaction', value: { revision: BigInt(store.head.revision), physical: false } });
  while (!isSwept(store.head)) store.run({ $case: 'sweep', value: { events: 1_000 } });
  expect([store.all(), store.rows.count(KIND.trie), store.head.bytes]).toEqual([['short='], 0, 5]);
});

test('a mark with long bounds spares the keys beside them, and too many such bounds make deletions wait', () => {
  const store = new TestStore();
  const keyOf = (i: number): string => huge('') + String(10 + i);
  for (let i = 0; i < 8; i++) store.put(keyOf(i), String(i));
  for (const i of [1, 2, 3, 5, 6]) store.delete(keyOf(i), keyOf(i + 1));
  expect(store.range('.', '\0').kvs.map(({ value }) => text(value))).toEqual(['0', '4', '7']);
  expect(() => store.delete(keyOf(7), keyOf(8))).toThrow('too many requests');
});

test('a sweep takes only a few marks with long bounds into memory', () => {
  const store = new TestStore();
  const sweep = (): unknown => store.run({ $case: 'sweep', value: { events: 1_000 } });
  for (let i = 0; i < 6; i++) {
    store.put(huge('a'), '');
    store.delete(huge('a'), `${huge('a')}/`);
    while (!isSwept(store.head)) sweep();
  }
  store.put('short', '');
  store.run({ $case: 'compaction', value: { revision: BigInt(store.head.revision), physical: false } });
  expect(store.rows.count(KIND.mark)).toBe(6);
  sweep();
  expect(store.rows.count(KIND.mark)).toBe(1);
  while (!isSwept(store.head)) sweep();
  expect([store.rows.count(KIND.mark), store.rows.count(KIND.trie), store.head.bytes]).toEqual([0, 0, 5]);
});
