/** Goal: opening a session counts for its caller, like any proposal (R14). Method: the handlers, before a machine that the test plays. */
import { describe, expect, jest, test } from '@jest/globals';
import { ProposeStreams } from '../../../services/proposer/grpc/propose-stream.ts';
import { Propose } from '../../../services/proposer/grpc/propose.ts';
import type { ProposePorts } from '../../../services/proposer/grpc/propose.ts';
import { LIMITS } from '../../../shared/base/limits.ts';
import { machineLog, RETENTION_LOG, STORES_LOG } from '../../../shared/machine/machines.ts';
import { BusyLogs } from '../../../services/proposer/busy-logs.ts';
import type { Origin } from '../../../services/proposer/busy-logs.ts';
import { Intake, proposalRooms } from '../../../services/proposer/intake.ts';
import { OwnSessions } from '../../../services/proposer/own-sessions.ts';
import { Pacing } from '../../../services/proposer/pacing.ts';
import type { Answer } from '../../../shared/paxos/peers.ts';
import { writeHeader } from '../../../shared/wire/codec/header.ts';
import { ProposeRequest } from '../../../shared/wire/gen/synod/v1/proposer_service.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { MemoryStream } from '../../support/calls.ts';

const CLIENT = 'ab'.repeat(16);
const CHOSEN: Answer = { kind: 'chosen', slot: 0, ballot: undefined, entry: undefined, leader: 1 };
const FULL: Answer = { kind: 'refused', code: 'RESOURCE_EXHAUSTED', message: '', outcome: 'none', leader: undefined };
const from = (source: string): Origin => ({ source, isCancelled: false });

function rig(): { readonly intake: Intake; readonly callers: unknown[] } {
  const callers: unknown[] = [];
  const intake = new Intake({
    post: (event) => callers.push(event.kind === 'propose' && event.caller),
    stoppedBecause: () => undefined,
  });
  return { intake, callers };
}

test('one caller opens sessions in half of the room, and the leader hears whose they are', async () => {
  const { intake, callers } = rig();
  const propose = new Propose({ intake, roomFor: proposalRooms(2) } as unknown as ProposePorts);
  const open = (caller: string): Promise<unknown> => propose.open('a', CLIENT, from(caller), 1_000);
  const first = open('greedy');
  await expect(open('greedy')).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED', outcome: 'none' });
  // The controls: another caller, and the same one after its answer.
  void open('modest');
  intake.settle(1, CHOSEN);
  await first;
  void open('greedy');
  expect(callers).toEqual(['greedy', 'modest', 'greedy']);
});

test('the session of the proposer is opened in the share of who needs it first, and others do not fail with that one', async () => {
  const { intake, callers } = rig();
  const sessions = new OwnSessions({ intake, clock: new ManualClock(), newId: () => CLIENT, openMs: 1, waitingMax: 9 });
  const [greedy, modest] = ['greedy', 'modest'].map((caller) =>
    sessions.propose('a', Uint8Array.of(1), 1_000, undefined, 'multi', from(caller)),
  );
  intake.settle(1, FULL);
  intake.settle(2, CHOSEN);
  intake.settle(3, CHOSEN);
  expect(callers).toEqual(['greedy', 'modest', 'modest']);
  expect([await greedy, await modest]).toMatchObject([{ answer: FULL }, { answer: CHOSEN }]);
});

test('callers take turns for the numbers of that session, and the time of each runs out by itself', async () => {
  const { intake, callers } = rig();
  const clock = new ManualClock();
  const sessions = new OwnSessions({ intake, clock, newId: () => CLIENT, openMs: 1, waitingMax: 9_999 });
  const propose = (caller: string, ms: number): Promise<unknown> =>
    sessions.propose('a', Uint8Array.of(1), ms, undefined, 'fast', from(caller));
  for (let i = 0; i < LIMITS.sessionWindow + 100; i++) void propose('greedy', 1_000);
  intake.settle(1, CHOSEN);
  void propose('modest', 1_000);
  const hasty = propose('hasty', 0);
  sessions.tick();
  // The control: the others wait on.
  expect(sessions.waiting).toBe(101);
  expect(await hasty).toMatchObject({ answer: { code: 'DEADLINE_EXCEEDED', outcome: 'none' } });
  for (const token of [2, 3, 4]) intake.settle(token, CHOSEN);
  expect(callers.slice(-3)).toEqual(['greedy', 'modest', 'greedy']);
});

test.each([
  ['a proposal is unanswered for a second and the window is full, the others go on in a new session', 1_000, CHOSEN, 2],
  ['it is unanswered for less than a second, they wait (control)', 999, CHOSEN, 1],
  ['later ones are only refused, they wait (control)', 1_000, FULL, 1],
  ['nothing is answered at all, they wait (control)', 1_000, undefined, 1],
])('if %s', (_, ms, later, opened) => {
  const { intake } = rig();
  const clock = new ManualClock();
  const newId = jest.fn(() => CLIENT);
  const sessions = new OwnSessions({ intake, clock, newId, openMs: 1, waitingMax: 9_999 });
  for (let i = 0; i <= LIMITS.sessionWindow; i++) void sessions.propose('a', Uint8Array.of(1), 5_000);
  intake.settle(1, CHOSEN);
  if (later !== undefined) intake.settle(3, later);
  sessions.tick();
  clock.advance(ms);
  sessions.tick();
  expect(newId).toHaveBeenCalledTimes(opened);
  intake.settle(LIMITS.sessionWindow + 2, CHOSEN);
  expect(sessions.waiting).toBe(2 - opened);
});

test('the opening of that session does not wait behind the large values of the caller that needs it first', () => {
  const clock = new ManualClock();
  const post = jest.fn();
  const intake = new Intake({ post, stoppedBecause: () => undefined, pacing: new Pacing(clock, 40_000) });
  const origin = from('greedy');
  const demand = { log: 'a', protocol: 'multi', retry: false, timeoutMs: 5_000, origin } as const;
  for (const bytes of [20_000, 20_000, 20_000, 1])
    intake.submit({ ...demand, entry: new Uint8Array(bytes) }, { onAnswer: () => undefined });
  // The control: its own small value waits.
  expect(post).not.toHaveBeenCalledWith(expect.objectContaining({ token: 4 }));
  const sessions = new OwnSessions({ intake, clock, newId: () => CLIENT, openMs: 1_000, waitingMax: 9 });
  void sessions.propose('a', Uint8Array.of(1), 1_000, undefined, 'multi', origin);
  expect(post).toHaveBeenCalledWith(expect.objectContaining({ token: 5 }));
});

test.each(['FAILED_PRECONDITION', 'ALREADY_EXISTS'] as const)(
  'that session ends with %s also if the outcome is unknown: the caller is told, and only those who wait move on',
  async (code) => {
    const { intake, callers } = rig();
    const clock = new ManualClock();
    const sessions = new OwnSessions({ intake, clock, newId: () => CLIENT, openMs: 1, waitingMax: 9_999 });
    const propose = (caller: string): Promise<unknown> =>
      sessions.propose('a', Uint8Array.of(1), 1_000, undefined, 'fast', from(caller));
    const over: Answer = { ...FULL, code, outcome: 'unknown' };
    const first = propose('sent');
    intake.settle(1, CHOSEN);
    for (let i = 1; i < LIMITS.sessionWindow; i++) void propose('sent');
    const waiting = propose('waiting');
    const before = callers.length;
    intake.settle(2, over);
    intake.settle(before + 1, { ...CHOSEN, slot: 7 });
    // A late refusal in the old session does not end the new one.
    intake.settle(3, over);
    const later = propose('later');
    expect(callers.slice(before)).toEqual(['waiting', 'waiting', 'later']);
    for (const token of [before + 2, before + 3]) intake.settle(token, CHOSEN);
    expect([await first, await waiting, await later]).toMatchObject([
      { answer: over, session: 0 },
      { answer: CHOSEN, session: 7, sequence: 1 },
      { answer: CHOSEN, session: 7, sequence: 2 },
    ]);
  },
);

test.each([
  [RETENTION_LOG, 2],
  [STORES_LOG, 2],
  [machineLog('counters'), 0],
])('of a call and a stream that propose to %s, %i leave an audit line', (log, count) => {
  const lines: object[] = [];
  const expected = { cluster: 'test', configuration: 'ab'.repeat(8) };
  const header = writeHeader({ ...expected, role: 'learner', id: 3, incarnation: 'cd'.repeat(8) });
  const ports = {
    expected,
    intake: rig().intake,
    roomFor: proposalRooms(9),
    leaderOf: () => undefined,
    ownSessions: { propose: () => new Promise(() => undefined) },
    log: { info: (line: object) => lines.push(line) },
    queueBytesMax: 1e6,
  };
  const call = new MemoryStream<unknown, unknown>({ source: 'learner', peer: 'there', timeoutMs: 1_000 });
  const payload = Uint8Array.of(1);
  const request = { ...ProposeRequest.decode(new Uint8Array(0)), header, log, payload };
  void new Propose(ports as never).propose(request, call);
  call
    .open((stream) => new ProposeStreams(ports as never).open(stream))
    .write({
      hello: { header, log, protocol: 0, client: new Uint8Array(32), session: 0 },
      proposals: [{ firstSequence: 1, acknowledged: 0, payloads: [payload] }],
    });
  expect(lines).toMatchObject(Array.from({ length: count }, () => ({ audit: true, log, peer: 'there' })));
});

describe('the logs in which one caller has proposals under way', () => {
  const LATE: Answer = { ...FULL, code: 'DEADLINE_EXCEEDED' };

  const large = { entry: new Uint8Array(1024 * 1024), protocol: 'multi', retry: false, timeoutMs: 5_000 } as const;

  function busyRig(max: number) {
    const clock = new ManualClock();
    const busyLogs = new BusyLogs(clock, max);
    /** The log and the token of each proposal that has reached the machine. */
    const posted: string[] = [];
    const intake = new Intake({
      post: (event) => event.kind === 'propose' && posted.push(`${event.log}${event.token}`),
      stoppedBecause: () => undefined,
      pacing: new Pacing(clock, 1024 * 1024),
      busyLogs,
    });
    const sessions = new OwnSessions({ intake, clock, newId: () => CLIENT, openMs: 1, waitingMax: 9, busyLogs });
    const ask = (log: string, origin = from('greedy'), timeoutMs = 5_000, retry = false): Promise<Answer> =>
      intake.ask({ log, entry: Uint8Array.of(1), protocol: 'multi', retry, timeoutMs, origin });
    const pass = (ms: number): void => {
      clock.advance(ms);
      busyLogs.tick();
    };
    return { busyLogs, intake, sessions, posted, ask, pass };
  }

  test('are limited, and neither other callers nor stores wait for that', () => {
    const { busyLogs, posted, ask } = busyRig(2);
    for (const log of ['a', 'b', 'a', 'c', machineLog('store.1')]) void ask(log);
    void ask('c', from('modest'));
    expect([posted, busyLogs.waiting]).toEqual([['a1', 'b2', 'a3', `${machineLog('store.1')}5`, 'c6'], 1]);
  });

  test('take turns, and the proposals that wait for one of them start together and in order', () => {
    const { busyLogs, intake, posted, ask } = busyRig(1);
    for (const log of ['a', 'b', 'a', 'b']) void ask(log);
    intake.settle(1, CHOSEN);
    intake.settle(2, CHOSEN);
    expect(posted).toEqual(['a1', 'b2', 'b4']);
    intake.settle(4, CHOSEN);
    expect([posted.at(-1), busyLogs.waiting]).toEqual(['a3', 0]);
  });

  test.each(['is stuck', 'has run out of time'])('include for one second a log whose proposal %s', (how) => {
    const { intake, posted, ask, pass } = busyRig(1);
    for (const log of ['a', 'b', 'c']) void ask(log);
    if (how !== 'is stuck') intake.settle(1, LATE);
    pass(999);
    expect(posted).toEqual(['a1']);
    pass(1);
    // An answer that comes after all frees no second place.
    intake.settle(1, CHOSEN);
    expect(posted).toEqual(['a1', 'b2']);
  });

  test('never include one whose proposals have ended while they waited; only a retry then has an unknown outcome (R15)', async () => {
    const { busyLogs, intake, posted, ask, pass } = busyRig(1);
    void ask('a');
    const ended = [
      ask('b', from('greedy'), 10),
      ask('c', from('greedy'), 10, true),
      ask('d', { source: 'greedy', isCancelled: true }),
    ];
    void ask('d');
    pass(10);
    intake.settle(1, CHOSEN);
    expect([posted, busyLogs.waiting]).toEqual([['a1', 'd5'], 0]);
    const message = expect.stringContaining('proposals.logs.max');
    expect(await Promise.all(ended)).toMatchObject(
      ['none', 'unknown', 'none'].map((outcome) => ({ code: 'DEADLINE_EXCEEDED', outcome, message })),
    );
  });

  test('include those of proposals without a session, which open none while they wait', async () => {
    const { intake, sessions, posted } = busyRig(1);
    const propose = (log: string, caller: string): Promise<unknown> =>
      sessions.propose(log, Uint8Array.of(1), 5_000, undefined, 'multi', from(caller));
    const first = propose('a', 'greedy');
    for (const log of ['b', 'c']) void propose(log, 'greedy');
    void propose('c', 'modest');
    for (const opening of [1, 2]) intake.settle(opening, CHOSEN);
    expect(posted).toEqual(['a1', 'c2', 'a3', 'c4']);
    intake.settle(3, CHOSEN);
    await first;
    expect(posted.slice(4)).toEqual(['b5']);
  });

  test.each([
    [5_000, 4_000],
    [100, 50],
  ])(
    'do not get a proposal of %d ms that has waited for %d ms, which would only fail and keep its place',
    (ms, waited) => {
      const { busyLogs, ask, pass } = busyRig(1);
      for (const log of ['a', 'b', 'c', 'd', 'e', 'f']) void ask(log, from('greedy'), 60_000);
      void ask('late', from('greedy'), ms);
      pass(waited - 1);
      const before = busyLogs.waiting;
      pass(1);
      expect(busyLogs.waiting).toBe(before - 1);
    },
  );

  test('hold back large values without taking room from those of other callers', () => {
    const { intake, posted } = busyRig(1);
    void intake.ask({ ...large, entry: new Uint8Array(100_000), log: 'a', origin: from('greedy') });
    void intake.ask({ ...large, log: 'b', origin: from('greedy') });
    void intake.ask({ ...large, log: 'c', origin: from('modest') });
    // The control: a large value that is under way does take that room.
    void intake.ask({ ...large, log: 'd', origin: from('third') });
    expect(posted).toEqual(['a1', 'c3']);
  });

  test('are counted by the size of their values, but no value overtakes one for the same log', () => {
    const { intake, posted, ask } = busyRig(1);
    for (const log of ['a', 'b']) void intake.ask({ ...large, log, origin: from('greedy') });
    for (const log of ['b', 'c']) void ask(log);
    void intake.ask({ ...large, entry: new Uint8Array(3_000), log: 'd', origin: from('greedy') });
    intake.settle(4, CHOSEN);
    expect(posted).toEqual(['a1', 'c4', 'd5']);
    intake.settle(1, CHOSEN);
    expect(posted.slice(3)).toEqual(['b2', 'b3']);
  });

  test('are counted apart once they were stuck, until they choose a value again', () => {
    const { intake, posted, ask, pass } = busyRig(1);
    void ask('stuck');
    pass(1_000);
    for (const log of ['stuck', 'a']) void ask(log);
    expect(posted).toEqual(['stuck1', 'stuck2', 'a3']);
    intake.settle(2, CHOSEN);
    void ask('stuck');
    expect(posted).toHaveLength(3);
  });

  test('are not limited at a shutdown, so that the machine answers all', () => {
    const { busyLogs, posted, ask } = busyRig(1);
    for (const log of ['a', 'b', 'c']) void ask(log);
    busyLogs.lift();
    void ask('d');
    expect(posted).toEqual(['a1', 'b2', 'c3', 'd4']);
  });
});
