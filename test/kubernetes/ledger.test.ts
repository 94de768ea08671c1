import { expect, test } from '@jest/globals';
import { faultsOf, longestGap } from './ledger.ts';
import type { Answer, Held } from './ledger.ts';

const answers: Answer[] = [
  { client: 'grpc', value: 'a', at: 0, place: 0 },
  { client: 'grpc', value: 'b', at: 900, place: 1 },
  { client: 'grpc', value: 'refused', at: 1_000, error: 'no quorum', outcome: 'none' },
  { client: 'etcd', value: 'c', at: 1_100, place: 7 },
  { client: 'grpc', value: 'unknown', at: 1_200, error: 'too late', outcome: 'unknown' },
  { client: 'grpc', value: 'd', at: 1_400, place: 3 },
];
const held = (places: Record<string, number>): Held[] =>
  Object.entries(places).map(([value, place]) => ({ client: 'grpc', value, place }));
const right = { a: 0, b: 1, c: 7, d: 3 };

test('a write whose outcome is unknown may be there or not', () => {
  expect(faultsOf(answers, held(right))).toEqual([]);
  expect(faultsOf(answers, held({ ...right, unknown: 2 }))).toEqual([]);
});

test.each([
  ['lost', held({ b: 1, c: 7, d: 3 }), 'a was acknowledged at 0, and is lost'],
  ['moved', held({ ...right, c: 8 }), 'c was acknowledged at 7, and is at 8'],
  ['there twice', [...held(right), ...held({ b: 4 })], 'b is at 1 and 4'],
  ['there although refused', held({ ...right, refused: 2 }), 'refused was refused without effect, and is at 2'],
])('a write that is %s is found', (_, found, fault) => {
  expect(faultsOf(answers, found)).toEqual([fault]);
});

test("a gap spans failures and the other client's writes, and may begin before the scenario", () => {
  expect(longestGap(answers, 'grpc', 0)).toBe(900);
  expect(longestGap(answers, 'grpc', 2)).toBe(500);
});
