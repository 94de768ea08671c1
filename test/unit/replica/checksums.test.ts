/** Goal: the checksum of a row is zlib's CRC-32, whatever its length. */
import { crc32 } from 'node:zlib';
import { expect, test } from '@jest/globals';
import { sealed, unsealed } from '../../../shared/replica/lmdb/checksums.ts';
import { keys } from '../../../shared/replica/rows.ts';

test('a value of any length has the sum of zlib, and is not taken with a changed bit', () => {
  for (let length = 1; length < 300; length++) {
    const value = Uint8Array.from({ length }, (_, at) => at * 37 + length);
    const row = Buffer.from(sealed(keys.identity(), value));
    expect(row.readUint32BE(length)).toBe(crc32(value));
    expect(unsealed(keys.identity(), row)).toEqual(value);
    row[length >> 1]! ^= 1;
    expect(unsealed(keys.identity(), row)).toBeUndefined();
  }
});
