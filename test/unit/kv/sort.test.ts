/** Goal: sorting by value lets others have their turn, and gives the order of a plain sort. Method: the steps of a Range are counted. */
import { expect, test } from '@jest/globals';
import { Answer } from '#shared/kv/answer.ts';
import { Reader } from '#shared/kv/reader.ts';
import {
  RangeRequest,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import { TestStore, text, utf8 } from '../../support/store.ts';

/** Values in mixed order, many of them equal, after a common beginning of `common` bytes. */
function filled(count: number, common: number): { store: TestStore; pairs: { key: string; value: string }[] } {
  const store = new TestStore();
  const pairs = Array.from({ length: count }, (_, at) => ({
    key: `k${String(at).padStart(3, '0')}`,
    value: 'x'.repeat(common) + String((at * 37) % 23),
  }));
  for (const { key, value } of pairs) store.put(key, value);
  return { store, pairs };
}

function pauses(store: TestStore, limit: bigint): number {
  const sorting = { sortTarget: Target.VALUE, sortOrder: Order.ASCEND, keysOnly: true, limit };
  const request = RangeRequest.fromPartial({ key: utf8('k'), rangeEnd: utf8('l'), ...sorting });
  return [...new Answer().range(Reader.at(store.state), request)].length;
}

test('a sort of long values pauses while it compares, and has less to do for a small limit', () => {
  // Reading these 4 MiB takes 4 pauses.
  const { store } = filled(64, 65_536);
  expect(pauses(store, 0n)).toBeGreaterThan(16);
  expect(pauses(store, 1n)).toBeLessThan(10);
});

test('control: a sort of a few short values pauses only once, between finding them and answering', () => {
  expect(pauses(filled(64, 0).store, 0n)).toBe(1);
});

test.each([0, 1, 2, 7, 64, 101])('%i values come in order, and equal ones in the order of their keys', (count) => {
  const { store, pairs } = filled(count, 0);
  for (const sortOrder of [Order.ASCEND, Order.DESCEND]) {
    const sign = sortOrder === Order.ASCEND ? 1 : -1;
    const sorted = [...pairs].sort((a, b) => sign * (Number(a.value > b.value) - Number(a.value < b.value)));
    for (const limit of [0, 1, 5, 64, 200]) {
      const { kvs, more } = store.range('k', 'l', { sortTarget: Target.VALUE, sortOrder, limit: BigInt(limit) });
      const wanted = limit === 0 ? sorted : sorted.slice(0, limit);
      expect(kvs.map(({ key }) => text(key))).toEqual(wanted.map(({ key }) => key));
      expect(more).toBe(wanted.length < count);
    }
  }
});
