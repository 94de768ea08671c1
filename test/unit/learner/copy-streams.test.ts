/** Goal: a learner that does not read or send its copies keeps no other from getting one. Method: streams that stand still, in fake time. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { inTime, serveCopy } from '../../../services/learner/grpc/copies.ts';
import { messageOf } from '#shared/base/errors.ts';
import type { SynodError } from '#shared/base/errors.ts';
import { MemoryStream } from '../../support/calls.ts';
import { ManualClock } from '../../support/manual-clock.ts';

test('a learner loses the places of copies that it does not read for a minute', async () => {
  let serving = 0;
  function* parts(): Generator<object> {
    serving++;
    try {
      yield {};
    } finally {
      serving--;
    }
  }
  const clock = new ManualClock();
  const node = { copies: { prepare: () => Promise.resolve(), parts, requireSpace: () => undefined } } as never;
  const ask = (reads: boolean): Promise<string> => {
    const stream = new MemoryStream({ isReading: reads });
    return serveCopy(node, {} as never, stream, clock).then(() => 'copied', messageOf);
  };
  const unread = Array.from({ length: 6 }, () => ask(false));
  expect(await ask(true)).toBe('copied');
  await nextTurn();
  expect(serving).toBe(6);
  clock.advance(60_000);
  expect(await Promise.all(unread)).toEqual(Array<string>(6).fill('nothing of the copy was read for 60 s'));
  expect(serving).toBe(0);
  expect(await ask(true)).toBe('copied');
});

test('a copy that is not read is ended as soon as it costs too much space', async () => {
  let [isOpen, isTooCostly] = [true, false];
  function* parts(): Generator<object> {
    try {
      yield {};
    } finally {
      isOpen = false;
    }
  }
  const requireSpace = (): void => {
    if (isTooCostly) throw new Error('too costly');
  };
  const clock = new ManualClock();
  const stream = new MemoryStream({ isReading: false });
  const node = { copies: { prepare: () => Promise.resolve(), parts, requireSpace } } as never;
  const outcome = serveCopy(node, {} as never, stream, clock).catch(messageOf);
  await nextTurn();
  clock.advance(20_000);
  await nextTurn();
  expect(isOpen).toBe(true);
  isTooCostly = true;
  clock.advance(1_000);
  expect([await outcome, isOpen]).toEqual(['too costly', false]);
});

test.each([
  ['is given up if nothing comes', 41_000, 0],
  ['goes on while parts come (control)', 15_000, 5],
])('a copy %s', async (_, gapMs, expected) => {
  const clock = new ManualClock();
  async function* slowly(): AsyncGenerator<Buffer> {
    for (let part = 0; part < 5; part++) {
      await nextTurn();
      clock.advance(gapMs);
      await nextTurn();
      yield Buffer.alloc(1);
    }
  }
  let parts = 0;
  const read = async (): Promise<void> => {
    for await (const part of inTime(slowly(), 'learner-3:7301', clock)) parts += part.length;
  };
  const code = await read().catch((error: unknown) => (error as SynodError).code);
  expect([parts, code]).toEqual([expected, expected < 5 ? 'DEADLINE_EXCEEDED' : undefined]);
});
