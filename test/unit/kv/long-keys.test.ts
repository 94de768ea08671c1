/** Goal: what one command deletes is bounded in bytes, and older logs keep their results. Method: a store in memory with the longest keys. */
import { expect, test } from '@jest/globals';
import { KIND } from '../../../shared/kv/rows.ts';
import { Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { TestStore, utf8 } from '../../support/store.ts';

const keyOf = (i: number, bytes = 1_891): Uint8Array => utf8(String(10_000 + i).padEnd(bytes));
const put = (key: Uint8Array): Request => Request.fromPartial({ request: { $case: 'put', value: { key, lease: 1n } } });
const REVOKE = Request.fromPartial({ request: { $case: 'leaseRevoke', value: { ID: 1n } } });
const ALL = { key: utf8('1'), rangeEnd: utf8('2') };

/** One key more than a command may delete. */
function filled(version: number): TestStore {
  const store = new TestStore({ version });
  store.grant(1, 1);
  store.apply({ version, requests: Array.from({ length: 2_501 }, (_, i) => put(keyOf(i))) });
  return store;
}

const left = ({ rows }: TestStore): number =>
  [...rows.range(Uint8Array.of(KIND.attached), Uint8Array.of(KIND.attached + 1))].length;

test.each([
  [6, 1],
  [5, 0],
])('of long keys that were put at version %i, a revocation leaves %i for the next command', (version, rest) => {
  const store = filled(version);
  store.apply({ version: 3, requests: [REVOKE] });
  expect(left(store)).toBe(rest);
  store.advance(1);
  expect(left(store)).toBe(0);
});

test('up to version 8, too many long keys are not deleted at once, neither as a range, nor by a transaction, nor when their lease is over', () => {
  const store = filled(6);
  const success = [{ request: { $case: 'requestDeleteRange', value: ALL } } as const];
  const requests = [
    Request.fromPartial({ request: { $case: 'deleteRange', value: ALL } }),
    Request.fromPartial({ request: { $case: 'txn', value: { success } } }),
  ];
  for (const { error } of store.apply({ version: 3, requests })) expect(error).toBe('request is too large');
  store.advance(1_000);
  store.advance(1_000);
  expect(left(store)).toBe(1);
});

test('a deletion of a few hundred long keys leaves a mark, and changes none of their rows', () => {
  const store = new TestStore();
  store.grant(1, 1);
  store.apply({ requests: Array.from({ length: 126 }, (_, i) => put(keyOf(i))) });
  store.apply({ requests: [REVOKE] });
  expect([store.all(), store.head.marks.length, left(store)]).toEqual([[], 1, 126]);
});
