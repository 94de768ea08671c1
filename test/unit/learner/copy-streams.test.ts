/** Goal: a learner that does not read or send its copies keeps no other from getting one. Method: streams that stand still, in fake time. */
import { Writable } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { CopyStreams, inTime } from '../../../services/learner/copies.ts';
import { messageOf } from '../../../shared/base/errors.ts';
import type { SynodError } from '../../../shared/base/errors.ts';
import { ManualClock } from '../../support/manual-clock.ts';

test('one learner gets six of the places for copies, and loses those that it does not read for a minute', async () => {
  let serving = 0;
  async function* partsInTurn(): AsyncGenerator<object> {
    serving++;
    try {
      yield {};
    } finally {
      serving--;
    }
  }
  const clock = new ManualClock();
  const copies = new CopyStreams({ copies: { partsInTurn, requirePace: () => undefined } } as never, clock);
  const ask = (learner: number, reads: boolean): Promise<string> => {
    const stream = new Writable({ objectMode: true, write: (_, __, done) => (reads ? done() : undefined) });
    return copies.serve(learner, {} as never, stream as never).then(() => 'copied', messageOf);
  };
  const unread = Array.from({ length: 6 }, () => ask(2, false));
  expect(await ask(2, true)).toContain('learner 2 is copying 6 logs from here');
  expect(await ask(3, true)).toBe('copied');
  await nextTurn();
  expect(serving).toBe(6);
  clock.advance(60_000);
  expect(await Promise.all(unread)).toEqual(Array<string>(6).fill('nothing of the copy was read for 60 s'));
  expect(serving).toBe(0);
  expect(await ask(2, true)).toBe('copied');
});

test('a copy that is not read is ended as soon as it costs too much space', async () => {
  let [isOpen, isTooSlow] = [true, false];
  async function* partsInTurn(): AsyncGenerator<object> {
    try {
      yield {};
    } finally {
      isOpen = false;
    }
  }
  const requirePace = (): void => {
    if (isTooSlow) throw new Error('too slow');
  };
  const clock = new ManualClock();
  const stream = new Writable({ objectMode: true, write: () => undefined });
  const copies = new CopyStreams({ copies: { partsInTurn, requirePace } } as never, clock);
  const outcome = copies.serve(2, {} as never, stream as never).catch(messageOf);
  await nextTurn();
  clock.advance(20_000);
  await nextTurn();
  expect(isOpen).toBe(true);
  isTooSlow = true;
  clock.advance(1_000);
  expect([await outcome, isOpen]).toEqual(['too slow', false]);
});

test.each([
  ['is given up if nothing comes', 41_000, 1_000_000, 0],
  ['is given up if it only trickles', 15_000, 10, 2],
  ['goes on while enough comes (control)', 15_000, 1_000_000, 5],
])('a copy %s', async (_, gapMs, bytes, expected) => {
  const clock = new ManualClock();
  async function* slowly(): AsyncGenerator<Buffer> {
    for (let part = 0; part < 5; part++) {
      await nextTurn();
      clock.advance(gapMs);
      await nextTurn();
      yield Buffer.alloc(bytes);
    }
  }
  let parts = 0;
  const read = async (): Promise<void> => {
    for await (const part of inTime(slowly(), 'learner-3:7301', clock)) parts += part.length / bytes;
  };
  const code = await read().catch((error: unknown) => (error as SynodError).code);
  expect([parts, code]).toEqual([expected, expected < 5 ? 'DEADLINE_EXCEEDED' : undefined]);
});
