/** Goal: the values of transactions that are under way never share memory, and a later transaction uses it again. */
import { expect, test } from '@jest/globals';
import { Room } from '../../../shared/replica/lmdb/room.ts';

test('what rooms give out is apart until it is released', () => {
  const rooms = [new Room(), new Room()];
  const taken = [1, 700_000, 700_000, 2_000_000, 5].flatMap((length) => rooms.map((room) => room.take(length)));
  for (const [at, bytes] of taken.entries()) bytes.fill(at);
  expect(taken.map((bytes) => [bytes[0], bytes.at(-1)])).toEqual(taken.map((_, at) => [at, at]));
  rooms[0]!.release();
  const { buffer } = new Room().take(1);
  expect(taken.findIndex((bytes) => bytes.buffer === buffer) % 2).toBe(0);
});
