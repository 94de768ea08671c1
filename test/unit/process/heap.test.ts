/** Goal: work gives way only when it really fills the heap, and forced collections stay rare. */
import { expect, test } from '@jest/globals';
import { heapGuard, youngSpaceAdvice } from '../../../shared/process/heap.ts';

/** Returns what the guard does with a heap of 100 that holds so much. */
function guarded(): (now: { work?: number; others?: number; garbage?: number }) => string[] {
  const heap = { work: 0, others: 0, garbage: 0 };
  const done: string[] = [];
  const guard = heapGuard({
    limit: 100,
    size: () => heap.work + heap.others + heap.garbage,
    collect: () => {
      done.push('collect');
      heap.garbage = 0;
    },
  });
  return (now) => {
    Object.assign(heap, now);
    guard(() => {
      done.push('free');
      Object.assign(heap, { garbage: heap.work, work: 0 });
    });
    return done.splice(0);
  };
}

const GIVES_WAY = ['collect', 'free', 'collect'];

test('work gives way each time that it fills three quarters of the heap, and not for garbage', () => {
  const at = guarded();
  expect([at({ work: 74 }), at({ work: 30, garbage: 50 })]).toEqual([[], ['collect']]);
  expect([at({ work: 75 }), at({ work: 75 })]).toEqual([GIVES_WAY, GIVES_WAY]);
});

test('small work goes on in a heap that others have filled, until the work grows or the heap has been empty', () => {
  const at = guarded();
  expect([at({ others: 80, work: 1 }), at({ work: 2 }), at({ work: 4 })]).toEqual([GIVES_WAY, [], GIVES_WAY]);
  expect(at({ work: 1, garbage: 5 })).toEqual(['collect']);
  expect([at({ others: 0 }), at({ work: 75 })]).toEqual([[], GIVES_WAY]);
});

test('operators are told if full collections would follow one another before the heap counts as full', () => {
  const advice = (limit: number, total: number): string | undefined =>
    youngSpaceAdvice(limit * 2 ** 20, total * 2 ** 20);
  // As Node has it without a limit for its memory.
  expect(advice(192, 288)).toMatch(/^once the heap holds 128 of 192 MiB.*--max-semi-space-size=16/);
  // As in Compose, under systemd, and without the flag.
  expect([advice(320, 368), advice(640, 832), advice(4_288, 4_288)]).toEqual([undefined, undefined, undefined]);
});
