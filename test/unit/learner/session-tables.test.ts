/**
 * Goal: whoever asks for session tables and does not read them keeps no new leader from getting its own, and subscribers that do not read
 * take little memory. Method: streams by hand.
 */
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, jest, test } from '@jest/globals';
import { Reads } from '../../../services/learner/grpc/reads.ts';
import { SessionTables } from '../../../services/learner/grpc/session-tables.ts';
import { Subscriptions } from '../../../services/learner/grpc/subscriptions.ts';
import { messageOf } from '../../../shared/base/errors.ts';
import type { LearnerNode } from '../../../services/learner/node.ts';
import { BALLOT_ZERO } from '../../../shared/paxos/ballot.ts';
import type { SessionsResponse, SubscribeResponse } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import { until } from '../../support/until.ts';
import { MemoryStream } from '../../support/calls.ts';

const loadAtOnce = () => [].values();
const REQUEST = { header: undefined, log: 'x', atLeast: 0 };

/** The stream of a caller that reads what is written to it, or nothing. */
function caller(reads: boolean) {
  const stream = new MemoryStream<SessionsResponse | SubscribeResponse>({ isReading: reads });
  return { written: (reads ? stream.received : stream.unsent) as SessionsResponse[], stream };
}

test('a table that is not read gives its place back, and the next caller gets its own', async () => {
  const node = {
    applier: { requireSpace: () => undefined },
    barrier: { applied: () => Promise.resolve() },
    stopped: { require: () => undefined },
    store: {
      hasSmallSessions: () => true,
      load: loadAtOnce,
      *sessionsAtLeast() {
        yield;
        return { next: 7, bytes: new Uint8Array(10) };
      },
    },
  } as unknown as LearnerNode;
  const tables = new SessionTables(node, 1_000, 10);
  const unread = Array.from({ length: 20 }, () => tables.send(REQUEST, caller(false).stream, 1_000));
  const reader = caller(true);
  const served = tables.send(REQUEST, reader.stream, 1_000);
  for (const each of await Promise.allSettled(unread))
    expect(each).toMatchObject({ status: 'rejected', reason: { code: 'DEADLINE_EXCEEDED' } });
  await served;
  expect(reader.written).toMatchObject([{ applied: 7, bytes: 10 }]);
});

/** Asks for the tables of these logs and reads none. Returns the positions of those that are on their way. */
async function servedAmong(logs: readonly string[]): Promise<number[]> {
  const node = {
    applier: { requireSpace: () => undefined },
    barrier: { applied: () => Promise.resolve() },
    stopped: { require: () => undefined },
    store: {
      hasSmallSessions: (log: string) => log === 'small',
      load: loadAtOnce,
      sessionsAtLeast: () => ({ next: () => ({ done: true, value: { next: 7, bytes: new Uint8Array(10) } }) }),
    },
  } as unknown as LearnerNode;
  const clock = jest.spyOn(performance, 'now').mockReturnValue(0);
  const tables = new SessionTables(node, 1_000);
  const callers = logs.map((log) => ({ log, ...caller(false) }));
  const sent = callers.map(({ stream, log }) => tables.send({ ...REQUEST, log }, stream, 1_000));
  await new Promise(setImmediate);
  const served = callers.flatMap(({ written }, at) => (written.length > 0 ? at : []));
  clock.mockRestore();
  for (const { stream } of callers) stream.cancel();
  await Promise.all(sent);
  return served;
}

test.each([
  ['small tables that take long to load keep no place from one that is at hand', 'slow', 0],
  ['control: those that are loaded at once come first', 'quick', 8],
])('%s', async (_, kind, sentBefore) => {
  const steps = new Map<string, number>();
  function* load(log: string) {
    while (log.startsWith('slow') && (steps.get(log) ?? 0) < 100) {
      steps.set(log, (steps.get(log) ?? 0) + 1);
      yield;
    }
  }
  function* sessionsAtLeast(log: string) {
    yield* load(log);
    return { next: 7, bytes: new Uint8Array(10) };
  }
  const node = {
    applier: { requireSpace: () => undefined },
    barrier: { applied: () => Promise.resolve() },
    stopped: { require: () => undefined },
    store: { load, sessionsAtLeast, hasSmallSessions: () => true },
  } as unknown as LearnerNode;
  const tables = new SessionTables(node, 1_000);
  const others = Array.from({ length: 8 }, () => caller(true));
  const sent = others.map(({ stream }, at) => tables.send({ ...REQUEST, log: kind + String(at) }, stream, 1_000));
  await tables.send(REQUEST, caller(true).stream, 1_000);
  expect(others.filter(({ written }) => written.length > 0)).toHaveLength(sentBefore);
  await Promise.all(sent);
});

test('a small table passes large ones, of which eight are on their way at a time', async () => {
  const large = Array.from({ length: 20 }, (_, at) => `x${at}`);
  expect(await servedAmong([...large, 'small'])).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 20]);
});

test('large tables that are asked for again and again take half of the places, and another large one passes them', async () => {
  expect(await servedAmong([...new Array<string>(20).fill('x'), 'y'])).toEqual([0, 1, 2, 3, 4, 20]);
});

test.each([
  ['others have their turn while a large table is exported', 100, true],
  ['control: a small table leaves in the turn in which it is asked for', 2, false],
])('%s', async (_, steps, othersWereFirst) => {
  let now = 0;
  const clock = jest.spyOn(performance, 'now').mockImplementation(() => now);
  const bytes = new Uint8Array(600_000).fill(1);
  function* sessionsAtLeast() {
    for (; now < steps; now++) yield;
    return { next: 7, bytes };
  }
  const node = {
    applier: { requireSpace: () => undefined },
    barrier: { applied: () => Promise.resolve() },
    stopped: { require: () => undefined },
    store: { sessionsAtLeast, hasSmallSessions: () => true, load: loadAtOnce },
  } as unknown as LearnerNode;
  const { stream, written } = caller(true);
  const other = new Promise(setImmediate).then(() => now < steps);
  await new SessionTables(node, 1_000).send(REQUEST, stream, 1_000).finally(() => {
    clock.mockRestore();
  });
  expect(await other).toBe(othersWereFirst);
  expect(written.at(-1)?.sum).toEqual(createHash('sha256').update(bytes).digest());
});

/** Subscribes for a caller that reads nothing, at a learner with so much room. Each subscriber gets one entry of 60 bytes. */
function muteSubscribers(sendingBytesMax: number) {
  const entry = { slot: 0, ballot: BALLOT_ZERO, bytes: new Uint8Array(60), entry: { kind: 'no-op' }, applied: {} };
  const node = {
    waiting: { listen: () => () => undefined },
    stopped: { of: () => undefined, require: () => undefined },
    store: { progress: () => ({ first: 0, next: 1 }), read: () => [entry] },
  } as unknown as LearnerNode;
  const subscriptions = new Subscriptions(node, 100, sendingBytesMax);
  const subscribe = (name: string) => {
    const { stream, written } = caller(false);
    const wire = stream;
    const errors: string[] = [];
    subscriptions
      .serve({ header: undefined, log: 'x', from: 0, all: true }, wire, name)
      .catch((error: unknown) => errors.push(messageOf(error)));
    return { stream, written, errors };
  };
  return Object.assign(subscribe, { subscriptions });
}

describe('subscribers that leave a message untaken', () => {
  /** By default, two callers take all room but the reserve, which is too small for a message. Then time passes, and the learner looks. */
  async function stall(names: string, ms: number, room = 120) {
    const clock = jest.spyOn(performance, 'now').mockReturnValue(0);
    const subscribe = muteSubscribers(room);
    const all = Array.from(names, (name) => subscribe(name));
    await until(() => all[1]?.written.length === 1);
    await nextTurn();
    clock.mockReturnValue(ms);
    subscribe.subscriptions.dismissOverdue();
    await nextTurn();
    clock.mockRestore();
    return all.map(({ errors, written }) => errors[0] ?? (written.length > 0 ? 'sent' : 'waits'));
  }
  const ENDED = expect.stringMatching(/^a message of this stream was not taken for 10001 ms, and other subscriptions/);

  test('are ended after 10 s if others wait, who then come before their further streams', async () => {
    expect(await stall('ababcd', 10_001)).toEqual([ENDED, ENDED, 'waits', 'waits', 'sent', 'sent']);
  });

  test('are ended for their own caller if its half is full, and one with as much stays', async () => {
    expect(await stall('abb', 10_001)).toEqual(['sent', ENDED, 'sent']);
  });

  test('are ended for a caller that has less on its way, whose own stay', async () => {
    expect(await stall('aabbcc', 10_001, 240)).toEqual([ENDED, ENDED, ENDED, ENDED, 'sent', 'sent']);
  });

  test('stay if they have at most an eighth of the room, and all who wait have some', async () => {
    const ended = await stall('ss' + 'a'.repeat(8) + 'b'.repeat(6) + 'cc', 10_001, 960);
    expect(ended).toEqual(['sent', 'sent', ...Array.from({ length: 14 }, () => ENDED), 'sent', 'sent']);
  });

  test('control: they stay until then, and for as long as nobody waits', async () => {
    expect(await stall('abc', 10_000)).toEqual(['sent', 'sent', 'waits']);
    expect(await stall('ab', 100_000)).toEqual(['sent', 'sent']);
  });
});

test('two callers that read nothing leave each other caller room for one message', async () => {
  const subscribe = muteSubscribers(720);
  const greedy = ['a', 'b'].flatMap((name) => Array.from({ length: 7 }, () => subscribe(name)));
  const sent = (all: typeof greedy): number => all.filter(({ written }) => written.length > 0).length;
  await until(() => sent(greedy) === 12);
  const [own, other] = [['c', 'c'].map(subscribe), [subscribe('d')]];
  await until(() => sent(other) === 1);
  expect([sent(greedy), sent(own)]).toEqual([12, 1]);
});

test('a caller that reads none of its subscriptions has half of the room for what is sent, until they end', async () => {
  const [first, second, other] = ['a', 'a', 'b'].map(muteSubscribers(200));
  await until(() => other?.written.length === 1);
  expect([first?.written.length, second?.written.length]).toEqual([1, 0]);
  first?.stream.cancel();
  await until(() => second?.written.length === 1);
});

test('a subscriber is sent to another learner if this one goes on lacking dropped values of its log', async () => {
  const gaps: Record<string, number | undefined> = { lacking: 0, lost: 0, copied: 0, whole: undefined };
  const node = {
    waiting: { listen: () => () => undefined },
    stopped: { of: () => undefined, require: () => undefined },
    store: { progress: () => undefined },
    missing: { gapOf: (log: string) => gaps[log], isLost: (log: string) => log === 'lost' },
    waitsFor: () => 'no other learner is connected',
  } as unknown as LearnerNode;
  const subscriptions = new Subscriptions(node, 10);
  const ended: string[] = [];
  for (const log of Object.keys(gaps)) {
    const wire = caller(false).stream;
    subscriptions.serve({ header: undefined, log, from: 0, all: true }, wire, 'a').catch((error: unknown) => {
      ended.push((error as Error).message);
    });
  }
  subscriptions.dismissLacking();
  gaps['copied'] = undefined;
  subscriptions.dismissLacking();
  await new Promise(setImmediate);
  expect(ended).toEqual([
    `log "lacking" does not end at this learner's last slot: no other learner is connected`,
    expect.stringContaining('log "lost" that no learner has'),
  ]);
});

test.each(['readers', 'subscribers'])('few %s get a large entry in one turn, however fast it is read', async (who) => {
  const entry = { slot: 0, ballot: BALLOT_ZERO, bytes: new Uint8Array(2 ** 20), entry: { kind: 'no-op' }, applied: {} };
  const read = jest.fn(() => [entry]);
  const node = {
    waiting: { listen: () => () => undefined },
    stopped: { of: () => undefined, require: () => undefined },
    store: { progress: () => ({ first: 0, next: 1 }), read },
  } as unknown as LearnerNode;
  const [reads, subscriptions] = [new Reads(node), new Subscriptions(node, 100)];
  const request = { header: undefined, log: 'x', from: 0, all: true };
  const ask = (): Promise<unknown> =>
    who === 'readers'
      ? reads.read({ ...request, to: undefined, limit: 0, linearizable: false }, { source: 'a', timeoutMs: 1_000 })
      : subscriptions.serve(request, caller(false).stream as never, 'a');
  const frozen = jest.spyOn(performance, 'now').mockReturnValue(0);
  for (let i = 0; i < 10; i++) void ask();
  frozen.mockRestore();
  expect(read).toHaveBeenCalledTimes(5);
  await until(() => read.mock.calls.length >= 10);
});

test('a subscriber whose entries were trimmed while it waited for room gives that room back', async () => {
  const entry = { slot: 0, ballot: BALLOT_ZERO, bytes: new Uint8Array(60), entry: { kind: 'no-op' }, applied: {} };
  let [reads, isTrimmed] = [0, false];
  const read = (log: string) => {
    reads++;
    if (isTrimmed && log === 'trimmed') throw new Error('trimmed');
    return [entry];
  };
  const node = {
    waiting: { listen: () => () => undefined },
    stopped: { of: () => undefined, require: () => undefined },
    store: { progress: () => ({ first: 0, next: 1 }), read },
  } as unknown as LearnerNode;
  const subscriptions = new Subscriptions(node, 10, 200);
  const subscribe = (log: string) => {
    const { stream, written } = caller(false);
    const wire = stream;
    return { stream, written, served: subscriptions.serve({ header: undefined, log, from: 0, all: true }, wire, 'a') };
  };
  const [first, waiting, other] = [subscribe('trimmed'), subscribe('trimmed'), subscribe('other')];
  await until(() => reads === 3 && first.written.length === 1);
  isTrimmed = true;
  first.stream.cancel();
  await expect(waiting.served).rejects.toThrow('trimmed');
  await until(() => other.written.length === 1);
});
