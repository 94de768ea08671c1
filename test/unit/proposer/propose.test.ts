/**
 * Goal: calls, streams and the proposer's own sessions give each proposal its answer. Method: the handlers, before a
 * machine that the test plays.
 */
import { expect, jest, test } from '@jest/globals';
import { ProposeStream } from '../../../services/proposer/propose-stream.ts';
import { Propose } from '../../../services/proposer/propose.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { DEFAULT_TIMING, timingOf } from '#shared/base/timing.ts';
import { machineLog, RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { Intake } from '../../../services/proposer/intake.ts';
import type { Origin } from '../../../services/proposer/intake.ts';
import { ProposerNode } from '../../../services/proposer/node.ts';
import { OwnSessions } from '../../../services/proposer/own-sessions.ts';
import { decodeEntry } from '#shared/machine/entry.ts';
import type { Answer } from '#shared/paxos/peers.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { ProposeRequest } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { ProposeStreamRequest, ProposeStreamResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { owner } from '../../support/paxos.ts';
import { MemoryStream } from '../../support/calls.ts';

const CLIENT = 'ab'.repeat(16);
const CHOSEN = { kind: 'chosen', slot: 0, ballot: undefined, entry: undefined, leader: 1 } as const;
const FULL: Answer = { kind: 'refused', code: 'RESOURCE_EXHAUSTED', message: '', outcome: 'none', leader: undefined };
const from = (source: string): Origin => ({ source, isCancelled: false });

/** `callers`: the payload of each proposal that the machine got. */
function rig(): { readonly intake: Intake; readonly callers: unknown[] } {
  const callers: unknown[] = [];
  const intake = new Intake({
    clock: new ManualClock(),
    post: (event) => {
      for (const entry of event.kind === 'propose' ? event.entries.values().map(decodeEntry) : [])
        callers.push(entry.kind === 'command' ? Buffer.from(entry.payload).toString() : 'opening');
    },
    stoppedBecause: () => undefined,
    proposalsMax: LIMITS.inFlightMax,
  });
  return { intake, callers };
}

test('callers are served round robin with the numbers of that session, and the time of each runs out by itself', async () => {
  const { intake, callers } = rig();
  const clock = new ManualClock();
  const sessions = new OwnSessions({ intake, clock, soon: (now) => now(), newId: () => CLIENT, openMs: 1 });
  const propose = (caller: string, ms: number): Promise<unknown> =>
    sessions.propose('a', Buffer.from(caller), ms, undefined, 'fast', from(caller));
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

test.each(['FAILED_PRECONDITION', 'ALREADY_EXISTS'] as const)(
  'that session ends with %s also if the outcome is unknown: the caller is told, and only those who wait move on',
  async (code) => {
    const { intake, callers } = rig();
    const clock = new ManualClock();
    const sessions = new OwnSessions({ intake, clock, soon: (now) => now(), newId: () => CLIENT, openMs: 1 });
    const propose = (caller: string): Promise<unknown> =>
      sessions.propose('a', Buffer.from(caller), 1_000, undefined, 'fast', from(caller));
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
    expect(callers.slice(before)).toEqual(['opening', 'waiting', 'later']);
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
    leaderOf: () => undefined,
    log: { info: (line: object) => lines.push(line) },
  };
  const node = { intake: rig().intake, ownSessions: { propose: () => new Promise(() => undefined) } } as never;
  const call = new MemoryStream<unknown, unknown>({ source: 'learner', peer: 'there', timeoutMs: 1_000 });
  const payload = Uint8Array.of(1);
  const request = { ...ProposeRequest.decode(new Uint8Array(0)), header, log, payload };
  void new Propose(node, ports as never).propose(request, call);
  call
    .open((stream) => new ProposeStream(node, ports as never, stream))
    .write({
      hello: { header, log, protocol: 0, client: new Uint8Array(32), session: 0 },
      proposals: [{ firstSequence: 1, acknowledged: 0, payloads: [payload] }],
    });
  expect(lines).toMatchObject(Array.from({ length: count }, () => ({ audit: true, log, peer: 'there' })));
});

function streamRig() {
  const { intake, callers } = rig();
  const afterTurn: (() => void)[] = [];
  const node = { intake, afterTurn: (callback: () => void) => afterTurn.push(callback) };
  const ports = { expected: {}, leaderOf: () => undefined, newId: () => CLIENT, timeoutMs: 1_000 };
  const wire = new MemoryStream<ProposeStreamResponse, ProposeStreamRequest>();
  const stream = new ProposeStream(node as never, ports as never, wire);
  const list = (firstSequence: number, ...texts: string[]) => {
    const payloads = texts.map((text) => Buffer.from(text));
    return { firstSequence, acknowledged: 0, payloads, retry: false, progress: false };
  };
  const released = jest.fn();
  void stream
    .onMessage({
      hello: { header: undefined, log: 'a', protocol: 0, client: new Uint8Array(0), session: undefined },
      proposals: [list(1, 'one'), list(2, 'two', 'three')],
    })
    ?.then(released);
  const choose = async (token: number): Promise<void> => {
    intake.settle(token, { ...CHOSEN, slot: token });
    for (const callback of afterTurn.splice(0)) callback();
    await new Promise(setImmediate);
  };
  return { callers, wire, stream, released, choose };
}

test('a message of a stream keeps its permit while it waits for the session, and until its last answer', async () => {
  const { callers, wire, stream, released, choose } = streamRig();
  stream.onEnd();
  await choose(1);
  await choose(2);
  expect([callers, released.mock.calls.length, wire.ending]).toEqual([
    ['opening', 'one', 'two', 'three'],
    0,
    undefined,
  ]);
  await choose(3);
  expect([released.mock.calls.length, wire.ending]).toEqual([1, 'ended']);
  expect(wire.received.flatMap(({ chosen }) => chosen)).toMatchObject([
    { firstSequence: 1, count: 1, firstSlot: 2 },
    { firstSequence: 2, count: 2, firstSlot: 3 },
  ]);
});

test('what waits for the session of a stream whose client has left is released, and never proposed', async () => {
  const { callers, wire, released, choose } = streamRig();
  wire.cancel();
  await choose(1);
  expect([callers, released.mock.calls.length]).toEqual([['opening'], 1]);
});

test('a stream is not read while its client does not read', async () => {
  const { wire, choose } = streamRig();
  wire.isReading = false;
  await choose(1);
  expect(wire.isPaused).toBe(true);
  wire.onDrain?.();
  expect(wire.isPaused).toBe(false);
});

test('a learner is told of chosen commands later and together, and of a refusal at once', () => {
  const { intake } = rig();
  const [afterTurn, later]: [(() => void)[], (() => void)[]] = [[], []];
  const node = { intake, afterTurn: afterTurn.push.bind(afterTurn), later: later.push.bind(later) };
  const expected = { cluster: 'test', configuration: 'ab'.repeat(8) };
  const header = writeHeader({ ...expected, role: 'learner', id: 3, incarnation: 'cd'.repeat(8) });
  const wire = new MemoryStream<ProposeStreamResponse, ProposeStreamRequest>();
  const stream = new ProposeStream(node as never, { expected, leaderOf: () => undefined } as never, wire);
  const list = { acknowledged: 0, payloads: [Uint8Array.of(1)], retry: false, progress: false };
  void stream.onMessage({
    hello: { header, log: machineLog('counters'), protocol: 0, client: new Uint8Array(32), session: 0 },
    proposals: [1, 2, 3].map((firstSequence) => ({ ...list, firstSequence })),
  });
  for (const token of [1, 2]) intake.settle(token, { ...CHOSEN, slot: token });
  expect([afterTurn.length, later.length]).toEqual([0, 1]);
  later[0]?.();
  intake.settle(3, FULL);
  afterTurn[0]?.();
  expect(wire.received.slice(1)).toMatchObject([{ chosen: [{ count: 2 }] }, { refused: [{ firstSequence: 3 }] }]);
});

test('however rare heartbeats are, a learner is told before it would take the proposer for silent', () => {
  const clock = new ManualClock();
  const [timing, history] = [timingOf(2_000), { proposalsMax: 0 }];
  const options = { self: owner(1), quorum: majority(3), proposers: [1], machine: {}, timing, history };
  const flush = jest.fn();
  new ProposerNode(options as never, { clock } as never).later(flush);
  clock.advance(DEFAULT_TIMING.heartbeatMs);
  expect(flush).toHaveBeenCalled();
});
