/** Goal: operators hear of heap settings that would make a member slow. */
import { expect, test } from '@jest/globals';
import { youngSpaceAdvice } from '#shared/process/heap.ts';

test('operators are told if full collections would follow one another before the heap counts as full', () => {
  const advice = (limit: number, total: number): string | undefined =>
    youngSpaceAdvice(limit * 2 ** 20, total * 2 ** 20);
  // As Node has it without a limit for its memory.
  expect(advice(192, 288)).toMatch(/^once the heap holds 128 of 192 MiB.*--max-semi-space-size=16/);
  // As in Compose, under systemd, and without the flag.
  expect([advice(320, 368), advice(640, 832), advice(4_288, 4_288)]).toEqual([undefined, undefined, undefined]);
});
