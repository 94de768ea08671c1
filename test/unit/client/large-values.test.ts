/** A client sends large values a few at a time, so that each arrives in time. Calls that wait in its lines leave nothing behind. */
import { describe, expect, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Line, Lines } from '../../../shared/client/large-values.ts';
import { Opening } from '../../../shared/client/opening.ts';
import { Session } from '../../../shared/client/session.ts';
import { waitWithin } from '../../../shared/client/waiters.ts';
import { collectGarbage } from '../../support/garbage.ts';

const MIB = 1024 * 1024;

function rig() {
  const large = new Line();
  const sent: { name: string; fail: () => void }[] = [];
  const offer = (name: string, bytes: number, timeoutMs = Infinity, signal?: AbortSignal): Promise<unknown> =>
    large
      .inTurn(bytes, { timeoutMs, wholeMs: timeoutMs, timeoutName: 'timeoutMs', signal }, () => {
        return new Promise((_, reject) => {
          const fail = (): void => {
            reject(new Error('refused'));
          };
          sent.push({ name, fail });
        });
      })
      .catch((error: unknown) => error);
  const names = async (): Promise<string> => {
    await nextTurn();
    return sent.map(({ name }) => name).join('');
  };
  return { sent, offer, names };
}

test('8 MiB are under way at once, and the next value leaves when one has ended, however it did', async () => {
  const { sent, offer, names } = rig();
  for (const name of 'abcdefghij') void offer(name, MIB);
  expect(await names()).toBe('abcdefgh');
  sent[3]?.fail();
  expect(await names()).toBe('abcdefghi');
});

test('the calls to a log that takes nothing leave room for other logs', async () => {
  const lines = new Lines();
  const patience = { timeoutMs: Infinity, wholeMs: Infinity, timeoutName: 'timeoutMs', signal: undefined };
  const sent: string[] = [];
  for (const log of [...Array<string>(20).fill('stuck'), 'good'])
    void lines.inTurn(log, MIB, patience, () => new Promise(() => sent.push(log)));
  await nextTurn();
  expect(sent).toEqual(['stuck', 'stuck', 'stuck', 'stuck', 'good']);
});

test('a value whose time ends or whose caller gives up before its turn is never sent, and takes no room', async () => {
  const { sent, offer, names } = rig();
  const abort = new AbortController();
  void offer('a', 8 * MIB);
  const [late, aborted] = [offer('b', 8 * MIB, 0), offer('c', 8 * MIB, Infinity, abort.signal)];
  void offer('d', MIB);
  abort.abort();
  expect(await late).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'none' });
  expect(await aborted).toMatchObject({ code: 'CANCELLED', outcome: 'none' });
  expect(await names()).toBe('a');
  sent[0]?.fail();
  expect(await names()).toBe('ad');
});

test('a value that gives way waits behind the others, and takes no room if it gives up there', async () => {
  const [line, abort] = [new Line(), new AbortController()];
  const patience = { timeoutMs: Infinity, wholeMs: Infinity, timeoutName: 'timeoutMs', signal: abort.signal };
  const hasTurnAgain = line.inTurn(8 * MIB, patience, async (_, giveWay) => giveWay?.());
  const other = line.lineUp(8 * MIB);
  await other.turn;
  abort.abort();
  expect(await hasTurnAgain).toBe(false);
  other.leave();
  await line.lineUp(8 * MIB).turn;
});

describe('calls that have given up do not pile up', () => {
  /** The error of a call that is aborted while it waits. */
  async function givenUp(wait: (signal: AbortSignal) => Promise<unknown>): Promise<WeakRef<object>> {
    const abort = new AbortController();
    const failed = wait(abort.signal).catch((error: unknown) => new WeakRef(error as object));
    abort.abort();
    return (await failed) as WeakRef<object>;
  }

  test('in a session whose oldest proposal has no answer', async () => {
    const session = new Session(0, Buffer.alloc(16), 1, 10);
    const oldest = session.tryBegin()!;
    const errors = [];
    const staying = session.begin(new Promise(() => undefined));
    for (let i = 0; i < 10; i++)
      errors.push(await givenUp((signal) => waitWithin({ signal }, (over) => session.begin(over))));
    await nextTurn();
    collectGarbage();
    expect(errors.filter((error) => error.deref() !== undefined).length).toBeLessThanOrEqual(1);
    session.end(oldest);
    expect(await staying).toBe(2);
  });

  test('at the opening of a session that takes long', async () => {
    const [opening, session] = [new Opening(Buffer.alloc(16)), new Session(0, Buffer.alloc(16), 1, 10)];
    let answer: (session: Session) => void;
    const open = (): Promise<Session> => new Promise((resolve) => (answer = resolve));
    const patience = { timeoutMs: Infinity, wholeMs: Infinity, timeoutName: 'timeoutMs' };
    const staying = opening.wait(open, { ...patience, signal: undefined });
    const error = await givenUp((signal) => opening.wait(open, { ...patience, signal }));
    await nextTurn();
    collectGarbage();
    expect(error.deref()).toBeUndefined();
    answer!(session);
    expect(await staying).toBe(session);
  });
});
