/** A client sends large values a few at a time, so that each arrives in time. */
import { expect, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Line, Lines } from '../../../shared/client/large-values.ts';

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
