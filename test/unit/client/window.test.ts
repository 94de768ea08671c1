/**
 * Goal: a client sends large values a few at a time, so that each arrives in time, and aborted calls leak no memory.
 */
import { describe, expect, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Permit } from '#shared/base/budget.ts';
import { Session } from '#shared/client/session.ts';
import { Deadline } from '#shared/client/waiting.ts';
import { Window } from '#shared/client/window.ts';
import { collectGarbage } from '../../support/garbage.ts';

const MIB = 1024 * 1024;

function rig() {
  const window = new Window(2_000);
  const sent: { log: string; permit: Permit }[] = [];
  const offer = (log: string, bytes: number, timeoutMs = Infinity, signal?: AbortSignal): Promise<unknown> =>
    window.take(log, bytes, new Deadline(timeoutMs, 'timeoutMs', signal).limit(String)).then(
      (permit) => sent.push({ log, permit }),
      (error: unknown) => error,
    );
  const logs = async (): Promise<string> => {
    await nextTurn();
    return sent.map(({ log }) => log).join('');
  };
  return { sent, offer, logs };
}

test('4 MiB are under way at once, and logs get what becomes free round robin', async () => {
  const { sent, offer, logs } = rig();
  for (const log of 'aaaaaaaaaaaab') void offer(log, MIB);
  expect(await logs()).toBe('aaaa');
  for (const { permit } of sent.slice(0, 2)) permit.release();
  expect(await logs()).toBe('aaaaab');
});

test('a value whose time ends or whose caller gives up while it waits is never sent, and takes no permit', async () => {
  const { sent, offer, logs } = rig();
  const abort = new AbortController();
  void offer('a', 4 * MIB);
  const [late, aborted] = [offer('b', 4 * MIB, 0), offer('c', 4 * MIB, Infinity, abort.signal)];
  void offer('d', MIB);
  abort.abort();
  expect(await late).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'none' });
  expect(await aborted).toMatchObject({ code: 'CANCELLED', outcome: 'none' });
  expect(await logs()).toBe('a');
  sent[0]?.permit.release();
  expect(await logs()).toBe('ad');
});

describe('calls that have given up do not pile up', () => {
  const FOR_EVER = new Deadline(Infinity, 'timeoutMs');

  /** Whether anything still holds the signal of a call that was aborted while it waited. */
  async function isKept(wait: (deadline: Deadline) => Promise<unknown>): Promise<boolean> {
    const signal = await (async () => {
      const abort = new AbortController();
      const failed = wait(new Deadline(Infinity, 'timeoutMs', abort.signal)).catch(() => undefined);
      abort.abort();
      await failed;
      return new WeakRef(abort.signal);
    })();
    await nextTurn();
    collectGarbage();
    return signal.deref() !== undefined;
  }

  test('in a session whose oldest proposal has no answer', async () => {
    const session = new Session(Buffer.alloc(16), 10);
    await session.opened(() => Promise.resolve({ session: 0, window: 1 }), FOR_EVER);
    const oldest = session.tryBegin()!;
    const staying = session.begin(FOR_EVER);
    expect(await isKept((deadline) => session.begin(deadline))).toBe(false);
    session.end(oldest);
    expect(await staying).toBe(2);
  });

  test('at the opening of a session that takes long', async () => {
    const session = new Session(Buffer.alloc(16), 10);
    let answer: (opened: { session: number; window: number }) => void;
    const open = () => new Promise<{ session: number; window: number }>((resolve) => (answer = resolve));
    const staying = session.opened(open, FOR_EVER);
    expect(await isKept((deadline) => session.opened(open, deadline))).toBe(false);
    answer!({ session: 7, window: 1 });
    expect(await staying).toBe(7);
  });
});
