/** Goal: a proposer remembers what became of proposals, newest first, in bounded memory. Method: the ring by itself. */
import { describe, expect, test } from '@jest/globals';
import { status as codes } from '@grpc/grpc-js';
import { Batch } from '#shared/base/batch.ts';
import { History } from '../../../services/proposer/history.ts';
import { encodeCommands, encodeEntry } from '#shared/machine/entry.ts';
import type { Answer, Refused } from '#shared/paxos/peers.ts';
import type { Proposal } from '#shared/paxos/proposer/context.ts';
import { writeBallot } from '#shared/wire/codec/fields.ts';
import { ProposalEnd } from '#shared/wire/gen/synod/v1/history.ts';
import { Protocol } from '#shared/wire/gen/synod/v1/proposer.ts';
import { EntryKind } from '#shared/wire/gen/synod/v1/values.ts';
import { classic } from '../../support/paxos.ts';

const CLIENT = 'ab'.repeat(16);
const ballot = classic(2);

function history(proposalsMax = 8): History {
  return new History({ proposalsMax, wallNow: () => 1_000, steadyNow: () => 0 });
}

function proposal(sequence: number, change: Partial<Proposal> = {}): Proposal {
  const payload = new Uint8Array(100);
  const entry = encodeEntry({ kind: 'command', client: CLIENT, session: 3, sequence, acknowledged: 0, payload });
  return {
    token: sequence,
    log: 'orders',
    entries: Batch.of([entry]),
    retry: false,
    sent: true,
    done: true,
    due: undefined,
    isDecree: false,
    since: 0,
    deadline: 1,
    via: undefined,
    relayed: false,
    progress: false,
    protocol: 'multi',
    cameAsRetry: false,
    lastSlot: -1,
    earlierSlot: -1,
    rounds: 1,
    ...change,
  };
}

const chosen = (slot: number, change: Partial<Answer & { kind: 'chosen' }> = {}): Answer => ({
  ...({ kind: 'chosen', slot, ballot, entry: undefined, leader: 1 } as const),
  ...change,
});
const refused = (change: Partial<Refused> = {}): Answer => ({
  ...({ kind: 'refused', code: 'UNAVAILABLE', message: 'no', outcome: 'none', leader: undefined } as const),
  ...change,
});
const ALL = {
  log: undefined,
  client: '',
  session: undefined,
  sequence: undefined,
  slot: undefined,
  before: Infinity,
  limit: 100,
  sessions: false,
};

describe('a record', () => {
  test.each([
    ['basic', Protocol.PROTOCOL_BASIC],
    ['multi', Protocol.PROTOCOL_MULTI],
    ['fast', Protocol.PROTOCOL_FAST],
  ] as const)('names the protocol %s, and so does its count', (protocol, sent) => {
    const ring = history();
    ring.add(proposal(1, { protocol }), chosen(1));
    const { records, counts } = ring.read(ALL);
    expect([records, counts].map(([first]) => first?.protocol)).toEqual([sent, sent]);
  });

  test('says id, slot, ballot, leader, time and how often it was sent', () => {
    const ring = new History({ proposalsMax: 8, wallNow: () => 1_000, steadyNow: () => 12.5 });
    ring.add(proposal(7, { lastSlot: 9, earlierSlot: 4, rounds: 2, cameAsRetry: true }), chosen(9));
    expect(ring.read(ALL).records).toEqual([
      {
        number: 1,
        log: 'orders',
        kind: EntryKind.ENTRY_KIND_COMMAND,
        client: new Uint8Array(16).fill(0xab),
        session: 3,
        sequence: 7,
        protocol: Protocol.PROTOCOL_MULTI,
        end: ProposalEnd.PROPOSAL_END_CHOSEN,
        slot: 9,
        otherSlot: 4,
        ballot: writeBallot(ballot),
        leader: 1,
        forwardedBy: 0,
        rounds: 2,
        retry: true,
        othersValue: false,
        tookUs: 12_500,
        atMs: 1_000,
        code: 0,
        outcome: 0,
        message: '',
      },
    ]);
  });

  test.each([
    ['chosen', chosen(1), 'CHOSEN', [0, 0, '']],
    ['an answer out of the session table', chosen(1, { ballot: undefined }), 'KNOWN', [0, 0, '']],
    ['a refusal', refused(), 'REFUSED', [codes.UNAVAILABLE, 1, 'no']],
    [
      'a deadline',
      refused({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' }),
      'TIMEOUT',
      [codes.DEADLINE_EXCEEDED, 2, 'no'],
    ],
  ] as const)('tells %s from the rest', (_, answer, end, refusal) => {
    const ring = history();
    ring.add(proposal(1), answer);
    const [record] = ring.read(ALL).records;
    expect(record?.end).toBe(ProposalEnd[`PROPOSAL_END_${end}`]);
    expect([record?.code, record?.outcome, record?.message]).toEqual(refusal);
  });

  test('of a decree says when another value was chosen', () => {
    const ring = history();
    const entry = encodeEntry({ kind: 'decree', client: CLIENT, payload: new Uint8Array([1]) });
    const other = encodeEntry({ kind: 'decree', client: 'cd'.repeat(16), payload: new Uint8Array([1]) });
    ring.add(proposal(1, { entries: Batch.of([entry]), protocol: 'basic' }), chosen(0, { entry, leader: undefined }));
    ring.add(
      proposal(1, { entries: Batch.of([entry]), protocol: 'basic' }),
      chosen(0, { entry: other, leader: undefined }),
    );
    expect(ring.read(ALL).records.map(({ othersValue, leader, kind }) => [othersValue, leader, kind])).toEqual([
      [true, undefined, EntryKind.ENTRY_KIND_DECREE],
      [false, undefined, EntryKind.ENTRY_KIND_DECREE],
    ]);
  });

  test('of a decree is a refusal if slot 0 holds an entry of a sequence', () => {
    const ring = history();
    const entry = encodeEntry({ kind: 'decree', client: CLIENT, payload: new Uint8Array([1]) });
    const decree = proposal(1, { entries: Batch.of([entry]), protocol: 'basic', isDecree: true });
    for (const found of [entry, proposal(1).entries.first]) ring.add(decree, chosen(0, { entry: found }));
    expect(ring.read(ALL).records).toMatchObject([
      {
        end: ProposalEnd.PROPOSAL_END_REFUSED,
        message: expect.stringContaining('holds no decree'),
        othersValue: false,
      },
      { end: ProposalEnd.PROPOSAL_END_CHOSEN },
    ]);
  });
});

describe('the ring', () => {
  test('forgets the oldest when there are more than it keeps, and goes on counting', () => {
    const ring = history(4);
    for (let i = 1; i <= 10; i++) ring.add(proposal(i), chosen(i));
    expect(ring.read(ALL).records.map(({ number, sequence }) => [number, sequence])).toEqual([
      ...[10, 9, 8, 7].map((n) => [n, n]),
    ]);
    expect(ring.read(ALL)).toMatchObject({ ended: 10, kept: 4, keptMax: 4, counts: [{ count: 10 }] });
  });

  test('with room for none counts all the same', () => {
    const ring = history(0);
    ring.add(proposal(1), chosen(1));
    expect(ring.read(ALL)).toMatchObject({ records: [], nextBefore: undefined, kept: 0, counts: [{ count: 1 }] });
  });

  test('is read page by page, each going on where the last ended', () => {
    const ring = history(8);
    for (let i = 1; i <= 8; i++) ring.add(proposal(i), chosen(i));
    const first = ring.read({ ...ALL, limit: 3 });
    const second = ring.read({ ...ALL, limit: 5, before: first.nextBefore ?? 0 });
    expect([first, second].map(({ records }) => records.map(({ number }) => number))).toEqual([
      [8, 7, 6],
      [5, 4, 3, 2, 1],
    ]);
    expect([first.nextBefore, second.nextBefore]).toEqual([6, undefined]);
  });
});

describe('a question', () => {
  const ring = history(100);
  ring.add(proposal(1), chosen(5));
  ring.add(proposal(2, { log: 'other' }), chosen(5));
  ring.add(proposal(3, { lastSlot: 6 }), chosen(7));
  const session = encodeEntry({ kind: 'open-session', client: 'cd'.repeat(16) });
  ring.add(proposal(0, { entries: Batch.of([session]) }), chosen(8));
  // Not in the order of our encoder: its id is unknown, the rest is not.
  ring.add(proposal(0, { entries: Batch.of([Uint8Array.of(0x32, 1, 0)]) }), refused({ code: 'INVALID_ARGUMENT' }));
  const found = (change: Partial<typeof ALL> | Record<string, unknown>): number[] =>
    ring.read({ ...ALL, ...change }).records.map(({ number }) => number);

  test.each([
    ['nothing', {}, [5, 3, 2, 1]],
    ['openings of sessions, too', { sessions: true }, [5, 4, 3, 2, 1]],
    ['a log', { log: 'other' }, [2]],
    ['a log that nobody used', { log: 'nobody' }, []],
    ['a slot, also one where it was sent only', { log: 'orders', slot: 6 }, [3]],
    ['a client, by the beginning of its id', { client: 'cd', sessions: true }, [4]],
    ['a number', { client: CLIENT, session: 3, sequence: 2 }, [2]],
    ['a number of another session', { client: CLIENT, session: 4, sequence: 2 }, []],
  ])('may ask for %s', (_, change, numbers) => {
    expect(found(change)).toEqual(numbers);
  });
});

test('counts by outcome and reason are of those whose clients asked here: what was forwarded counts there', () => {
  const ring = history();
  ring.add(proposal(1), chosen(1));
  ring.add(proposal(2), refused({ message: 'first' }));
  ring.add(proposal(3), refused({ message: 'second' }));
  ring.add(proposal(4), refused({ outcome: 'unknown' }));
  ring.add(proposal(5, { via: { peer: 2, id: 1, incarnation: 'ab' } }), chosen(2));
  const [protocol, end] = [Protocol.PROTOCOL_MULTI, ProposalEnd.PROPOSAL_END_REFUSED];
  expect(ring.counts()).toEqual([
    { protocol, end: ProposalEnd.PROPOSAL_END_CHOSEN, code: 0, outcome: 0, count: 1, message: '' },
    { protocol, end, code: codes.UNAVAILABLE, outcome: 1, count: 2, message: 'second' },
    { protocol, end, code: codes.UNAVAILABLE, outcome: 2, count: 1, message: 'no' },
  ]);
  expect(ring.read(ALL).records[0]).toMatchObject({ forwardedBy: 2, slot: 2 });
});

test('a wall clock that was wrong for a while leaves no wrong time behind', () => {
  let [wall, steady] = [1_000_000, 10];
  const kept = new History({ proposalsMax: 8, wallNow: () => wall, steadyNow: () => steady });
  const chosen: Answer = { kind: 'chosen', slot: 1, ballot, leader: 1 } as Answer;
  wall += 63_000_000_000;
  kept.add(proposal(1), chosen);
  wall = 1_000_500;
  steady += 500;
  kept.add(proposal(2), chosen);
  const all = { log: undefined, client: '', session: undefined, sequence: undefined, slot: undefined };
  const { records } = kept.read({ ...all, sessions: true, before: Infinity, limit: 9 });
  expect(records.map(({ atMs }) => atMs)).toEqual([1_000_500, 1_000_000]);
});

test('each entry of a proposal has its own record, also where the ring has dropped the first ones', () => {
  const ring = history(4);
  const place = { client: CLIENT, session: 3, acknowledged: 0 };
  const three = (sequence: number): Proposal =>
    proposal(0, { entries: encodeCommands({ ...place, sequence }, new Array<Uint8Array>(3).fill(Uint8Array.of(1))) });
  ring.add(three(1), chosen(10));
  ring.add(three(4), { ...chosen(2), rest: [refused(), chosen(13)] });
  const read = (slot?: number) => ring.read({ ...ALL, slot }).records.map((each) => [each.sequence, each.slot]);
  expect(read()).toEqual([
    [6, 13],
    [5, undefined],
    [4, 2],
    [3, 12],
  ]);
  expect([read(12), ring.countOf('multi', 'chosen')]).toEqual([[[3, 12]], 5]);
});
