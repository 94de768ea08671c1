/** Goal: every number that is stored can be read back, whatever a peer sent. */
import { expect, test } from '@jest/globals';
import { ByteReader, ByteWriter, varintSize } from '#shared/machine/bytes.ts';
import { Session } from '#shared/machine/session.ts';

const MAX = Number.MAX_SAFE_INTEGER;

test.each([0, 127, 128, 2 ** 31, 2 ** 49, MAX])('%d is read back', (n) => {
  const bytes = new ByteWriter().varint(n).done();
  expect([new ByteReader(bytes, 'it').varint(), bytes.length]).toEqual([n, varintSize(n)]);
});

test.each([-1, 0.5, NaN, 2 ** 53, 2 ** 64])('%d is not written', (n) => {
  expect(() => new ByteWriter().varint(n)).toThrow('has no varint');
  expect(() => varintSize(n)).toThrow('has no varint');
});

test.each([
  ['was opened before slot 0', [5, MAX, 0, 0]],
  ['has a command before slot 0', [5, 0, 0, 1, 1, MAX]],
  ['has a sequence number that is not exact', [5, 0, MAX, 1, MAX, 0]],
])('a session that %s is not read, because it could not be written again', (_, numbers) => {
  const to = new ByteWriter().raw(new Uint8Array(16));
  for (const n of numbers) to.varint(n);
  expect(() => Session.read(new ByteReader(to.done(), 'it'), 1_024)).toThrow('it holds a session');
});
