/**
 * Goal: short requests for a large decree do not keep a proposer from its other work, and one caller cannot use up the logs of a cluster.
 * Method: the handler, with a decree that is chosen; the shares of logs, with acceptors that know logs by their names.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { NewLogs } from '../../../services/proposer/grpc/new-logs.ts';
import type { NewLogsPorts } from '../../../services/proposer/grpc/new-logs.ts';
import { Propose } from '../../../services/proposer/grpc/propose.ts';
import type { ProposePorts } from '../../../services/proposer/grpc/propose.ts';
import { encodeEntry } from '../../../shared/machine/entry.ts';
import { Protocol } from '../../../shared/wire/gen/synod/v1/proposer.ts';
import { ProposeRequest } from '../../../shared/wire/gen/synod/v1/proposer_service.ts';
import type { Call } from '../../../shared/wire/calls.ts';

/** The most answers that a thousand calls get in one turn of the event loop. All get one in the end. */
async function answeredAtOnce(bytes: number): Promise<number> {
  const entry = encodeEntry({ kind: 'decree', client: 'ab'.repeat(16), payload: new Uint8Array(bytes) });
  const propose = new Propose({
    expected: { cluster: 'c' },
    self: 1,
    intake: { ask: () => Promise.resolve({ kind: 'chosen', slot: 0, entry }) },
    roomFor: () => ({ take: () => undefined, giveBack: () => undefined }),
  } as unknown as ProposePorts);
  const request = {
    ...ProposeRequest.decode(new Uint8Array(0)),
    log: 'd',
    protocol: Protocol.PROTOCOL_BASIC,
    payload: Buffer.of(1),
  };
  let answered = 0;
  const calls = Array.from({ length: 1_000 }, async () => {
    await propose.propose(request, { source: 'a', timeoutMs: 1_000 } as unknown as Call);
    answered++;
  });
  const ended = Promise.all(calls).then(() => true);
  let most = 0;
  for (let isDone = false; !isDone; answered = 0) {
    isDone = await Promise.race([ended, nextTurn(false)]);
    most = Math.max(most, answered);
  }
  return most;
}

test('answers with a large decree take turns, and those with a small one do not', async () => {
  expect(await answeredAtOnce(100_000)).toBe(2);
  expect(await answeredAtOnce(65_536)).toBe(128);
  expect(await answeredAtOnce(100)).toBe(1_000);
});

const CROWDED = { logs: 8_000, max: 10_000 };

function crowded(change: Partial<NewLogsPorts> = {}) {
  const logs = new NewLogs({
    callerMax: 2,
    now: () => 0,
    isLed: (log) => log === 'led',
    exists: (log) => Promise.resolve(log.startsWith('old')),
    ...change,
  });
  logs.onCount(CROWDED);
  const use = (source: string, log: string, retry = false): Promise<number> =>
    logs.admit(log, { source, isCancelled: false }, 100, retry);
  return { logs, use };
}

test('a caller gets its share of new logs and no more, and another caller still gets one', async () => {
  const { logs, use } = crowded();
  await Promise.all([use('a', '1'), use('a', '2')]);
  await expect(use('a', '3')).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED', outcome: 'none' });
  await expect(use('a', '3', true)).rejects.toMatchObject({ outcome: 'unknown' });
  expect([logs.refused, logs.isInDoubt('3')]).toEqual([2, true]);
  await use('b', '3');
  await use('a', '3');
});

test('unless it is set, the share is a hundredth of the logs that the acceptors take', async () => {
  const { use } = crowded({ callerMax: undefined });
  for (let i = 0; i < 100; i++) await use('a', String(i));
  await expect(use('a', 'one more')).rejects.toThrow('logs.caller.max is 100;');
});

test('logs that exist do not count, and many proposals to one new log count once', async () => {
  const { logs, use } = crowded();
  await Promise.all(['old1', 'old2', 'old3', '1', '1', '1', '2'].map((log) => use('a', log)));
  await use('a', 'old4');
  expect(['old1', '1', 'led', 'synod.machine.retention'].filter((log) => logs.isInDoubt(log))).toEqual([]);
});

test('with fewer logs nothing is asked, and the shares begin anew', async () => {
  const { logs, use } = crowded();
  await Promise.all([use('a', '1'), use('a', '2')]);
  logs.onCount({ ...CROWDED, logs: 7_999 });
  expect(logs.isInDoubt('3')).toBe(false);
  logs.onCount(CROWDED);
  await use('a', '3');
});

test('a log of which the acceptors say nothing is to be tried again, and is not taken for a new one', async () => {
  const { logs, use } = crowded({ exists: () => Promise.resolve(undefined) });
  await expect(use('a', 'old')).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'none' });
  expect(logs.isInDoubt('old')).toBe(true);
});

test('the question to the acceptors takes from the time of the proposal', async () => {
  let [now, stepMs] = [0, 30];
  const { use } = crowded({ now: () => now, exists: () => Promise.resolve((now += stepMs) > 0) });
  expect(await use('a', '1')).toBe(70);
  stepMs = 100;
  await expect(use('a', '2')).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'none' });
});
