/** Large values that are on their way are not sent twice, and never fill a stream. They and late answers give every round more time. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, jest, test } from '@jest/globals';
import { LargeAccepts } from '../../../services/proposer/grpc/large-accepts.ts';
import { Batch } from '../../../shared/base/batch.ts';
import { Fifo } from '../../../shared/base/fifo.ts';
import { encodeEntry } from '../../../shared/machine/entry.ts';
import { Sessions } from '../../../shared/machine/sessions.ts';
import { createAdmission } from '../../../services/proposer/admission.ts';
import { Lateness } from '../../../services/proposer/lateness.ts';
import { Load } from '../../../services/proposer/load.ts';
import { ProposerNode } from '../../../services/proposer/node.ts';
import { BALLOT_ZERO } from '../../../shared/paxos/ballot.ts';
import type { Accept, Accepted, FromAcceptor, Prepare } from '../../../shared/paxos/messages.ts';
import { leadPrepare } from '../../../shared/paxos/proposer/campaign.ts';
import { majority } from '../../../shared/paxos/quorum/quorum.ts';
import { collectGarbage } from '../../support/garbage.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';
import { Acceptors, converse, ProposerRig } from '../paxos/hearts.ts';
import { accepted, LOG, owner, rejected } from '../paxos/support.ts';

const MIB = 1024 * 1024;
const ballot = { ...BALLOT_ZERO, round: 1 };
const batch = Batch.of([new Uint8Array(MIB)]);
const ACCEPT: Accept = { kind: 'accept', log: 'a', ballot, first: 7, batch, watermark: 0 };
const MANY = ['a', 'b', 'c', 'd'];
const VOTE: Accepted = { kind: 'accepted', log: 'a', ballot, first: 6, count: 2 };

describe('large Accepts on a stream', () => {
  function carrying(): LargeAccepts {
    const large = new LargeAccepts(16 * MIB);
    expect(large.admit(ACCEPT, 0, 0)).toBe(true);
    return large;
  }

  test('a copy of one that has no answer is dropped, but not one for another log, slot or ballot', () => {
    const large = carrying();
    for (const other of [{ log: 'b' }, { first: 8 }, { ballot: { ...ballot, round: 2 } }])
      expect(large.admit({ ...ACCEPT, ...other }, 0, 0)).toBe(true);
    large.hear({ ...VOTE, count: 1 });
    expect(large.admit(ACCEPT, 0, 4_999)).toBe(false);
  });

  test('a copy is sent after the answer, on a new stream, and after five seconds', () => {
    const [answered, reopened] = [carrying(), carrying()];
    answered.hear(VOTE);
    reopened.clear();
    expect(answered.admit(ACCEPT, 0, 0)).toBe(true);
    expect(reopened.admit(ACCEPT, 0, 0)).toBe(true);
    expect(carrying().admit(ACCEPT, 0, 5_000)).toBe(true);
  });

  test('they leave a quarter of the queue to other messages, and one that was dropped may come again', () => {
    const large = new LargeAccepts(16 * MIB);
    expect(large.admit(ACCEPT, 11 * MIB, 0)).toBe(false);
    expect(large.admit(ACCEPT, 10 * MIB, 0)).toBe(true);
  });
});

describe('the time that large values add', () => {
  test('small values add none, however many they are', () => {
    const load = new Load();
    load.count({ ...ACCEPT, batch: Batch.of(new Array<Uint8Array>(1_000).fill(new Uint8Array(1_100))) });
    expect(load.tick(0)).toBeUndefined();
  });

  test('requests to finish slots are all taken without load, and one a second under load', () => {
    const load = new Load();
    expect([0, 0].map((now) => load.takesFinish(now))).toEqual([true, true]);
    for (const log of MANY) load.count({ ...ACCEPT, log });
    load.tick(0);
    expect([999, 1_000, 1_001].map((now) => load.takesFinish(now))).toEqual([false, true, false]);
  });

  test('a steady stream of large values to a few logs adds nothing, so failover stays fast', () => {
    const load = new Load();
    for (let now = 0; now < 10_000; now += 25) {
      for (const log of MANY.slice(1)) load.count({ ...ACCEPT, log });
      expect(load.tick(now)).toBeUndefined();
    }
  });

  test('it grows with the bytes of all logs, up to four seconds, and ends when they have passed', () => {
    const load = new Load();
    for (const log of MANY) load.count({ ...ACCEPT, log });
    expect(load.tick(0)).toBe(1_024);
    for (let i = 0; i < 100; i++) load.count(ACCEPT);
    expect(load.tick(0)).toBe(4_000);
    expect(load.tick(7_999)).toBeUndefined();
    expect(load.tick(8_000)).toBe(0);
  });
});

const CLIENT = '0a'.repeat(16);
const REQUEST_MS = 10;
const nothing = (): undefined => undefined;

function answerTo(request: Prepare | Accept): FromAcceptor {
  const { log, ballot } = request;
  if (request.kind === 'accept')
    return { kind: 'accepted', log, ballot, first: request.first, count: request.batch.count };
  const empty = { log, ballot, highest: -1, watermark: 0 };
  if (request.ask) return { kind: 'would-promise', ...empty };
  return { kind: 'promised', ...empty, from: 0, until: undefined, votes: [], floor: 0 };
}

/** A proposer without sockets, in virtual time. Its acceptors need `REQUEST_MS` for each request, and agree to all. */
function overloaded(busyLogsMax = Infinity) {
  const clock = new ManualClock();
  const requests: (Prepare | Accept)[] = [];
  const soon: (() => void)[] = [];
  const seen = { campaigns: 0, chosen: 0 };
  const now = (): number => clock.now();
  const node: ProposerNode = new ProposerNode(
    {
      self: { proposer: 1, incarnation: 'ab'.repeat(8) },
      quorum: majority(3),
      proposers: [],
      machine: {},
      openMs: 1_000,
      history: { proposalsMax: 0, bytesMax: 0, wallNow: now, steadyNow: now },
      queueBytes: 16 * MIB,
      busyLogsMax,
    },
    {
      clock,
      random: { next: () => 0.5 },
      log: silentLog,
      soon: (callback) => soon.push(callback),
      newId: () => CLIENT,
      toAcceptor: (to = 0, message) => {
        if (to === 0 && (message.kind === 'prepare' || message.kind === 'accept')) requests.push(message);
      },
      loadSessions: (log) => node.post({ kind: 'sessions', log, next: 0, admission: createAdmission(new Sessions()) }),
      note: ({ kind }) => (seen.campaigns += Number(kind === 'campaign')),
      onFatal: (error) => {
        throw error;
      },
      ...{ toPeer: nothing, readSlot: nothing, stoppedBecause: nothing, onTurnEnd: nothing },
    },
  );
  node.start();
  const propose = (log: string, entry: Uint8Array): void => {
    node.intake.submit(
      { log, entry, protocol: 'multi', retry: false, timeoutMs: 60_000 },
      { onAnswer: (_token, { kind }) => (seen.chosen += Number(kind === 'chosen')) },
    );
  };
  const pass = (ms: number): void => {
    for (let left = ms; left > 0; left -= REQUEST_MS) {
      while (soon.length > 0) soon.shift()?.();
      clock.advance(REQUEST_MS);
      const request = requests.shift();
      if (request === undefined) continue;
      for (const from of [0, 1, 2]) node.post({ kind: 'acceptor', from, message: answerTo(request) });
    }
  };
  return { node, clock, seen, propose, pass };
}

test('200 new logs whose acceptors need two seconds for one phase of all are each led after one campaign', () => {
  const { seen, propose, pass } = overloaded();
  for (let i = 0; i < 200; i++) propose(`log-${i}`, encodeEntry({ kind: 'open-session', client: CLIENT }));
  pass(10_000);
  expect(seen).toEqual({ campaigns: 200, chosen: 200 });
});

test('a proposer holds back the further logs of a caller, for a second if nothing answers, and answers them all at a shutdown', async () => {
  const { node, clock, pass } = overloaded(2);
  const origin = { source: 'greedy', isCancelled: false };
  const entry = encodeEntry({ kind: 'open-session', client: CLIENT });
  const answers = ['a', 'b', 'c', 'd', 'e'].map((log) =>
    node.intake.ask({ log, entry, protocol: 'multi', retry: false, timeoutMs: 60_000, origin }),
  );
  void node.ownSessions.propose('f', entry, 60_000, undefined, 'multi', origin);
  expect(node.busyLogs.waiting).toBe(4);
  clock.advance(1_000);
  expect(node.busyLogs.waiting).toBe(2);
  void node.drain();
  expect(node.busyLogs.waiting).toBe(0);
  pass(1_000);
  expect((await Promise.all(answers)).map(({ kind }) => kind)).toEqual([...Array<string>(4).fill('chosen'), 'refused']);
});

test.each([
  ['loses the rest of those that came with them if they take long', 10, 50],
  ['has all of them handled if they take no time', 0, 1_000],
])('an acceptor that sends very many answers %s, and others are heard (R14)', (_, ms, handled) => {
  const { node, clock, pass } = overloaded();
  const senders: number[] = [];
  jest.spyOn(clock, 'now').mockImplementation(() => senders.length * ms);
  jest.spyOn(node.machine, 'step').mockImplementation((event) => {
    if (event.kind === 'acceptor') senders.push(event.from);
    return [];
  });
  for (const from of [...Array<number>(1_000).fill(0), 1]) node.post({ kind: 'acceptor', from, message: VOTE });
  pass(REQUEST_MS);
  node.post({ kind: 'acceptor', from: 0, message: VOTE });
  pass(REQUEST_MS);
  expect(senders).toEqual([...Array<number>(handled).fill(0), 1, 0]);
});

describe('the time that late answers add', () => {
  /** So many logs have sent a request at time 0, and these acceptors have answered the first. */
  function asked(logs: number, answered: readonly number[]): Lateness {
    const lateness = new Lateness(majority(3), 500);
    for (let i = 0; i < logs; i++) lateness.sent(leadPrepare(`log-${i}`, BALLOT_ZERO, {}));
    for (const acceptor of answered) lateness.heard(acceptor, 'log-0');
    return lateness;
  }

  test('a few logs add none, and neither does one slow acceptor, so failover stays fast', () => {
    expect([asked(15, []).tick(1_000), asked(100, [0, 2]).tick(1_000)]).toEqual([0, 0]);
  });

  test('it grows with the wait, up to four seconds, and ends also if the request was lost', () => {
    const lateness = asked(16, [0]);
    const times = [250, 300, 2_000, 9_999, 10_000];
    expect(times.map((now) => lateness.tick(now))).toEqual([0, 1_200, 4_000, 4_000, 0]);
  });
});

test('a peer that has used up its time loses its changes of the led logs, but not its other messages (R14)', () => {
  const { node, clock, pass } = overloaded();
  const handled: string[] = [];
  jest.spyOn(clock, 'now').mockImplementation(() => handled.length * 10);
  jest.spyOn(node.machine, 'step').mockImplementation((event) => {
    if (event.kind === 'peer') handled.push(event.message.kind);
    return [];
  });
  const change = { kind: 'led-change', full: false, added: [], removed: [] } as const;
  for (let i = 0; i < 1_000; i++) node.post({ kind: 'peer', from: 2, message: change });
  node.post({ kind: 'peer', from: 2, message: { kind: 'led?' } });
  pass(REQUEST_MS);
  expect(handled).toEqual([...Array<string>(50).fill('led-change'), 'led?']);
});

test('the session tables of led logs do not each keep the value that they saw last (R14)', async () => {
  const logs = MANY.map(() => {
    const admission = createAdmission(new Sessions());
    const entry = encodeEntry({ kind: 'decree', client: 'ab'.repeat(16), payload: new Uint8Array(MIB) });
    admission.check(entry);
    return { admission, entry: new WeakRef(entry) };
  });
  await nextTurn();
  collectGarbage();
  expect(logs.filter(({ entry }) => entry.deref() !== undefined)).toHaveLength(1);
});

describe('what is answered is not kept (R14)', () => {
  async function isKept(value: WeakRef<object>): Promise<boolean> {
    await nextTurn();
    collectGarbage();
    return value.deref() !== undefined;
  }

  test.each([
    ['leaders that wait for space give their logs up once they hold too much for expired proposals', 100, 32],
    ['they keep them while the proposals wait (control)', 60_000, 70],
  ])('%s', (_, timeoutMs, kept) => {
    const rig = new ProposerRig();
    const logs = Array.from({ length: 70 }, (_, i) => `log-${i}`);
    for (const log of logs) rig.propose('first', { log });
    converse(rig, owner(1), new Acceptors());
    rig.out.length = 0;
    const entry = new Uint8Array(MIB);
    // The last log has only a proposal that waits, so it is kept in any case.
    for (const log of logs) rig.propose('', { log, entry, timeoutMs: log === logs.at(-1) ? 60_000 : timeoutMs });
    const accepts = rig.take('accept').filter(({ first }) => first === 1);
    for (let i = 0; i < 3; i++) {
      for (const { log, ballot } of accepts)
        for (const from of [0, 1]) rig.from(from, rejected(ballot, ballot, { log, first: 1, reason: 'space' }));
      rig.tick(500);
    }
    expect(rig.machine.ledCount).toBe(kept);
  });

  describe('values in flight whose proposals have expired', () => {
    const entry = new Uint8Array(MIB);

    /** No acceptor answers. Returns how many values are sent, of one for each of these callers. Each expires at once. */
    function flood(callers: readonly (string | undefined)[]): { rig: ProposerRig; sent: Accept[] } {
      const rig = new ProposerRig(owner(1), [], { inFlightBytesMax: 8.5 * MIB });
      for (const i of callers.keys()) rig.propose('first', { log: `log-${i}` });
      converse(rig, owner(1), new Acceptors());
      rig.out.length = 0;
      for (const [i, caller] of callers.entries()) {
        rig.propose('', { log: `log-${i}`, entry, caller, timeoutMs: 1 });
        rig.tick(1);
      }
      return { rig, sent: rig.take('accept') };
    }

    test('count against the limit of all proposals', () => {
      expect(flood(new Array<undefined>(12).fill(undefined)).sent).toHaveLength(8);
    });

    test('count against the half of their caller, and leave the rest to others', () => {
      const { sent } = flood([...new Array<string>(11).fill('greedy'), 'other']);
      expect(sent.map(({ log }) => log)).toEqual(['log-0', 'log-1', 'log-2', 'log-3', 'log-11']);
    });

    test.each(['chosen', 'given up'])('count no more once they are %s (control)', (end) => {
      const { rig, sent } = flood(new Array<string>(4).fill('greedy'));
      for (const { log, ballot, first } of end === 'chosen' ? sent : [])
        for (const from of [0, 1]) rig.from(from, { ...accepted(ballot, first, 1), log });
      rig.tick(end === 'chosen' ? 1 : 2_000);
      expect(rig.answerTo(rig.propose('', { entry, caller: 'greedy' }))).toBeUndefined();
    });
  });

  test.each(['basic', 'fast'] as const)(
    'a %s decree goes on without the large value that has expired',
    async (protocol) => {
      const rig = new ProposerRig();
      const value = new WeakRef(new Uint8Array(MIB));
      rig.propose('', { entry: value.deref()!, protocol, decree: true, timeoutMs: 100 });
      const token = rig.propose('small', { protocol, decree: true });
      expect(await isKept(value)).toBe(true);
      rig.tick(200);
      rig.out.length = 0;
      expect(await isKept(value)).toBe(false);
      const acceptors = new Acceptors();
      for (let i = 0; i < 20 && rig.answerTo(token) === undefined; i++) {
        rig.tick(100);
        converse(rig, owner(1), acceptors);
      }
      expect(rig.answerTo(token)).toMatchObject({ kind: 'chosen' });
    },
  );

  test('a decree that starts over does not do so again for each further value that expires', () => {
    const rig = new ProposerRig();
    const entry = new Uint8Array(MIB);
    for (const timeoutMs of [10, 20, 30, 40, 5_000]) rig.propose('', { entry, protocol: 'basic', timeoutMs });
    for (let i = 0; i < 5; i++) rig.tick(10);
    expect(new Set(rig.take('prepare').map(({ ballot }) => ballot.round)).size).toBe(2);
  });

  test('a watched retry that is answered without a vote, after the last tick of its leader', async () => {
    const rig = new ProposerRig();
    rig.propose('first');
    converse(rig, owner(1), new Acceptors());
    rig.tick(100);
    const value = new WeakRef(new TextEncoder().encode('first'));
    const demand = { token: 9, log: LOG, protocol: 'multi', retry: true, timeoutMs: 5_000, progress: true } as const;
    rig.machine.step({ kind: 'propose', ...demand, entry: value.deref()! }, rig);
    rig.step({ kind: 'tick' });
    expect(rig.answerTo(9)).toMatchObject({ kind: 'chosen' });
    rig.out.length = 0;
    expect(await isKept(value)).toBe(false);
  });

  test('the places of a queue that has run empty', () => {
    const heap = (): number => (collectGarbage(), process.memoryUsage().heapUsed);
    const before = heap();
    const queues = Array.from({ length: 500 }, () => new Fifo<number>());
    for (const queue of queues) {
      for (let i = 0; i < 1_000; i++) queue.push(i);
      while (queue.length > 0) queue.shift();
    }
    expect((heap() - before) / queues.length).toBeLessThan(4_000);
  });
});
