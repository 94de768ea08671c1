/** Goal: no pattern of changed bits leaves the fingerprint of rows as it is, and no function that files depend on changes (R16). */
import { expect, test } from '@jest/globals';
import { sha256 } from '#shared/base/sha256.ts';
import { halfSipHash } from '#shared/machine/half-sip-hash.ts';
import { RowSum } from '#shared/machine/row-sum.ts';
import type { SumVersion } from '#shared/machine/row-sum.ts';

function sumOf(version: SumVersion, key: Uint8Array, value: Uint8Array): string {
  const sum = new RowSum(version);
  sum.add({ key, value });
  return `${sum.high} ${sum.low}`;
}

const counting = (from: number, to: number): Uint8Array => Uint8Array.from({ length: to - from }, (_, at) => from + at);

test.each([
  [4, 4, 'd5e78a175be52ea1'],
  [4, 7, 'ff202728b07bc684'],
  [8, 9, '5b51cccc13888307'],
  [8, 14, '3bb1a870eae8e658'],
  [12, 16, '7336aad25f7bf3b5'],
])('HalfSipHash has its published values (cut at %d of %d bytes)', (cut, length, expected) => {
  const out = new Int32Array(2);
  halfSipHash(0x03020100, counting(0, cut), 4, counting(cut, length), out);
  const bytes = Buffer.alloc(8);
  for (const [at, word] of out.entries()) bytes.writeInt32LE(word, 4 * at);
  expect(bytes.toString('hex')).toBe(expected);
});

test.each([
  [2, true],
  [1, false],
] as const)('version %d tells apart all rows that have one or two bits changed: %s', (version, isDistinct) => {
  const row = counting(0, 24);
  const sums: string[] = [];
  for (let one = 0; one < 8 * row.length; one++)
    for (let other = 0; other <= one; other++) {
      const changed = row.slice();
      for (const bit of new Set([one, other])) changed[bit >> 3]! ^= 1 << (bit % 8);
      sums.push(sumOf(version, changed.subarray(0, 9), changed.subarray(9)));
    }
  expect(new Set(sums).size === sums.length).toBe(isDistinct);
});

test('bytes cannot move between key and value, and zeros at their ends count', () => {
  const sums = [0, 1, 2, 3, 4, 5].flatMap((key) =>
    [1, 2, 3, 4, 5].map((value) => sumOf(2, new Uint8Array(key), new Uint8Array(value))),
  );
  expect(new Set(sums).size).toBe(30);
});

test('a long value is hashed to its last byte, and is not taken for its own SHA-256', () => {
  const [key, value] = [Buffer.from('key'), Buffer.alloc(4_096)];
  const sums = [value, Buffer.from(value).fill(1, 4_095), sha256(value)].map((each) => sumOf(2, key, each));
  expect(new Set(sums).size).toBe(3);
});

test('the functions never change, because files hold their sums', () => {
  const sums = ([1, 2] as const).map((version) => sumOf(version, Buffer.from('key'), Buffer.from('value')));
  expect(sums).toEqual(['1725647472 2530262980', '1827296137 3524164608']);
});
