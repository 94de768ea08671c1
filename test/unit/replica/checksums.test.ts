/** Goal: the checksum of a row is zlib's CRC-32, whatever its length. */
import { crc32 } from 'node:zlib';
import { expect, test } from '@jest/globals';
import { isIntact, seal, unseal } from '#shared/replica/checksums.ts';
import { keys } from '#shared/replica/keys.ts';

test('a value of any length has the sum of zlib, and is not taken with a changed bit', () => {
  for (let length = 1; length < 300; length++) {
    const value = Uint8Array.from({ length }, (_, at) => at * 37 + length);
    const row = Buffer.from(seal(keys.identity(), value));
    expect(row.readUint32BE(length)).toBe(crc32(value));
    expect([isIntact(keys.identity(), row), unseal(row)]).toEqual([true, value]);
    row[length >> 1]! ^= 1;
    expect(isIntact(keys.identity(), row)).toBe(false);
  }
});
