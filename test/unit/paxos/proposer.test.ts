// Goal: how proposers find a log's leader and hand work over, and what a caller may conclude (R12, R14, R15).
// Method: one proposer by hand with peers that are played; a few runs of two proposers over real acceptors.
import { describe, expect, test } from '@jest/globals';
import { Batch } from '#shared/base/batch.ts';
import { BALLOT_ZERO, type Ballot } from '#shared/paxos/ballot.ts';
import { firstLeader } from '#shared/paxos/hash.ts';
import type { Answer, Forward, PeerMessage, Refused } from '#shared/paxos/peers.ts';
import { TAKE_OVERS_MAX } from '#shared/paxos/proposer/routing.ts';
import { Acceptors, converse, letResign, ProposerRig, table } from './hearts.ts';
import { accepted, bytes, classic, LOG, owner, promised, rejected, vote, words } from '../../support/paxos.ts';

/** A log whose first leader, of proposers 1 and 2, is the one named. */
function logOf(proposer: number): string {
  for (let i = 0; ; i++) if (firstLeader(`log-${i}`, [1, 2]) === proposer) return `log-${i}`;
}
const HERS = logOf(2);
const MINE = logOf(1);

function toPeers<K extends PeerMessage['kind']>(rig: ProposerRig, kind: K): (PeerMessage & { kind: K })[] {
  return rig.out.flatMap((e) =>
    e.kind === 'to-peer' && e.message.kind === kind ? [e.message as PeerMessage & { kind: K }] : [],
  );
}

function kindsToAcceptors(rig: ProposerRig): string[] {
  return rig.out.flatMap((e) => (e.kind === 'to-acceptor' ? [e.message.kind] : []));
}

/** Proposer 1 that hears proposer 2. */
function two(): ProposerRig {
  const rig = new ProposerRig(owner(1), [2]);
  rig.hear(2);
  return rig;
}

const refusedBy = (forward: Forward, more: Partial<Answer & { kind: 'refused' }>): PeerMessage => ({
  kind: 'forwarded',
  id: forward.id,
  incarnation: forward.incarnation,
  answer: { kind: 'refused', code: 'UNAVAILABLE', message: 'no', outcome: 'none', leader: undefined, ...more },
});

const chosenBy = (forward: Forward, slot: number): PeerMessage => ({
  kind: 'forwarded',
  id: forward.id,
  incarnation: forward.incarnation,
  answer: { kind: 'chosen', slot, ballot: classic(1, 2), entry: undefined, leader: 2 },
});

function firstForward(rig: ProposerRig): Forward {
  const [forward] = toPeers(rig, 'forward');
  if (forward === undefined) throw new Error('nothing was forwarded');
  return forward;
}

/** Leads the log after a conversation with real acceptors. */
function lead(rig: ProposerRig, acceptors: Acceptors, log: string): void {
  rig.propose('first', { log });
  converse(rig, owner(1), acceptors);
  expect(rig.machine.leaderOf(log)).toBe(1);
  rig.out.length = 0;
}

describe('a log that nobody leads', () => {
  test('is led first by the proposer that rendezvous hashing names among the living', () => {
    const rig = two();
    rig.propose('x', { log: MINE });
    expect(kindsToAcceptors(rig)).toEqual(['prepare']);
    const other = two();
    other.propose('x', { log: HERS });
    expect(kindsToAcceptors(other)).toEqual([]);
    expect(toPeers(other, 'forward')).toHaveLength(1);
  });

  test('is led by whoever is left when the one that is named is not alive', () => {
    const rig = new ProposerRig(owner(1), [2]);
    rig.propose('x', { log: HERS });
    expect(kindsToAcceptors(rig)).toEqual(['prepare']);
  });
});

describe('a log in which acceptors have two values at one classic ballot', () => {
  test('stops at this proposer, which says so, and all other logs go on (R8)', () => {
    const rig = new ProposerRig(owner(5));
    const token = rig.propose('mine', { log: LOG });
    const ballot = rig.take('prepare')[0]?.ballot;
    if (ballot === undefined) throw new Error('it did not campaign');
    for (const a of [0, 1]) rig.from(a, { kind: 'would-promise', log: LOG, ballot, highest: 0, watermark: 0 });
    rig.from(0, promised(ballot, { votes: [vote(0, classic(1, 2), 'one')] }));
    rig.from(1, promised(ballot, { votes: [vote(0, classic(1, 2), 'two')] }));
    const refusal = { kind: 'refused', code: 'FAILED_PRECONDITION', outcome: 'none' };
    expect(rig.answerTo(token)).toMatchObject({
      ...refusal,
      message: expect.stringMatching(/log "orders" is stopped: R8: two values at one classic ballot .*another one/),
    });
    expect(rig.notes()).toContainEqual(expect.objectContaining({ kind: 'stopped', log: LOG }));
    expect(rig.machine.stopped.size).toBe(1);
    // Those that promised hear that the ballot is given up, so that another proposer need not wait; nobody ever led.
    expect(rig.take('resign')).toEqual([{ kind: 'resign', log: LOG, ballot }]);
    expect(rig.notes()).not.toContainEqual(expect.objectContaining({ kind: 'leader' }));
    const other = rig.propose('x', { log: 'other' });
    converse(rig, owner(5), new Acceptors());
    expect(rig.answerTo(other)).toMatchObject({ kind: 'chosen', slot: 0 });
  });
});

describe('forwarding', () => {
  test('goes to the proposer that says it leads, whatever hashing names', () => {
    const rig = two();
    rig.peer(2, { kind: 'led-change', full: false, added: [{ log: MINE, ballot: classic(4, 2) }], removed: [] });
    rig.propose('x', { log: MINE });
    expect(firstForward(rig)).toEqual(
      expect.objectContaining({ log: MINE, entries: Batch.of([bytes('x')]), retry: false }),
    );
  });

  test('happens once: what came from a peer is refused with the leader’s name, and outcome none', () => {
    const rig = two();
    rig.peer(2, { kind: 'led-change', full: false, added: [{ log: MINE, ballot: classic(4, 2) }], removed: [] });
    rig.peer(3, {
      kind: 'forward',
      id: 7,
      incarnation: 'c',
      log: MINE,
      entries: Batch.of([bytes('x')]),
      retry: false,
      relayed: true,
      timeoutMs: 900,
      progress: false,
    });
    expect(toPeers(rig, 'forward')).toEqual([]);
    expect(toPeers(rig, 'forwarded')).toEqual([
      expect.objectContaining({
        id: 7,
        incarnation: 'c',
        answer: expect.objectContaining({ code: 'UNAVAILABLE', outcome: 'none', leader: 2 }),
      }),
    ]);
  });

  test('carries what is left of the caller’s deadline', () => {
    const rig = two();
    rig.propose('x', { log: HERS, timeoutMs: 800 });
    expect(firstForward(rig).timeoutMs).toBe(800);
  });

  test('gives the leader’s answer to the caller', () => {
    const rig = two();
    const token = rig.propose('x', { log: HERS });
    rig.peer(2, chosenBy(firstForward(rig), 17));
    expect(rig.answerTo(token)).toEqual(expect.objectContaining({ kind: 'chosen', slot: 17, leader: 2 }));
    expect(rig.machine.pending).toBe(0);
  });

  test('of a retry says no effect where its number is another value’s, and only there (R15)', () => {
    const outcome = (code: Refused['code']): unknown => {
      const rig = two();
      const token = rig.propose('x', { log: HERS, retry: true });
      rig.peer(2, refusedBy(firstForward(rig), { code }));
      return rig.answerTo(token);
    };
    expect(outcome('ALREADY_EXISTS')).toEqual(expect.objectContaining({ code: 'ALREADY_EXISTS', outcome: 'none' }));
    expect(outcome('OUT_OF_RANGE')).toEqual(expect.objectContaining({ outcome: 'unknown' }));
  });

  test('is tried elsewhere when the peer says that it does not lead, still as a first attempt', () => {
    const rig = two();
    const token = rig.propose('x', { log: HERS });
    const forward = firstForward(rig);
    rig.out.length = 0;
    rig.peer(2, refusedBy(forward, {}));
    expect(rig.answerTo(token)).toBeUndefined();
    rig.tick(200);
    expect(firstForward(rig)).toEqual(expect.objectContaining({ retry: false }));
    expect(firstForward(rig).id).not.toBe(forward.id);
  });

  test('to a leader that may have sent it goes on as a retry', () => {
    const rig = two();
    rig.propose('x', { log: HERS });
    const forward = firstForward(rig);
    rig.out.length = 0;
    rig.peer(2, refusedBy(forward, { outcome: 'unknown' }));
    rig.tick(200);
    expect(firstForward(rig).retry).toBe(true);
  });

  test('that is not answered in two timeouts comes back as a retry, and may go past that leader’s grace', () => {
    const rig = two();
    rig.propose('x', { log: HERS });
    for (let t = 0; t < 900; t += 100) {
      rig.tick(100);
      rig.hear(2);
    }
    expect(kindsToAcceptors(rig)).toEqual([]);
    rig.tick(125);
    const prepares = rig.take('prepare');
    expect(prepares.map((p) => [p.ask, p.override])).toEqual([[true, true]]);
  });

  test('lasts ten timeouts at the leader, however long its client waits: the leader is not told when it is taken back', () => {
    const rig = two();
    rig.propose('x', { log: HERS, timeoutMs: 86_400_000 });
    expect(rig.out).toContainEqual(
      expect.objectContaining({
        kind: 'to-peer',
        message: expect.objectContaining({ kind: 'forward', timeoutMs: 5_000 }),
      }),
    );
  });

  test('to a leader that answers nothing does not go back to it because the first campaign past it asked too low', () => {
    const rig = two();
    rig.propose('x', { log: HERS });
    rig.out.length = 0;
    for (let t = 0; t < 1_100; t += 100) {
      rig.tick(100);
      rig.hear(2);
    }
    const [asked] = rig.take('prepare');
    expect(asked).toMatchObject({ ballot: classic(1), override: true });
    const higher = { state: 'led', leader: 2 } as const;
    for (const a of [0, 1]) rig.from(a, { ...rejected(classic(1), classic(75, 2), higher), log: HERS });
    rig.tick(200);
    expect(toPeers(rig, 'forward')).toEqual([]);
    expect(rig.take('prepare')).toEqual([expect.objectContaining({ ballot: classic(76), override: true })]);
    // Once that one led again, it is a leader like any other.
    for (const a of [0, 1])
      rig.from(a, { kind: 'would-promise', log: HERS, ballot: classic(76), highest: -1, watermark: 0 });
    for (const a of [0, 1]) rig.from(a, { ...promised(classic(76)), log: HERS });
    expect(rig.machine.leaderOf(HERS)).toBe(1);
    rig.hear(2);
    rig.out.length = 0;
    for (const a of [0, 1]) rig.from(a, { ...rejected(classic(76), classic(77, 2), higher), log: HERS });
    rig.tick(200);
    expect([toPeers(rig, 'forward').length, rig.take('prepare')]).toEqual([1, []]);
  });

  test('that was given up: the late answer of the leader to the first sending is not taken (R12)', () => {
    const rig = two();
    const token = rig.propose('x', { log: HERS });
    const forward = firstForward(rig);
    rig.step({ kind: 'peer-down', peer: 2, refused: true });
    rig.out.length = 0;
    rig.peer(2, chosenBy(forward, 3));
    expect(rig.answerTo(token)).toBeUndefined();
  });

  test('an answer to another start of this proposer is not taken for its own', () => {
    const rig = two();
    const token = rig.propose('x', { log: HERS });
    const forward = firstForward(rig);
    rig.peer(2, chosenBy({ ...forward, incarnation: 'f'.repeat(16) }, 3));
    expect(rig.answerTo(token)).toBeUndefined();
    rig.peer(2, chosenBy(forward, 4));
    expect(rig.answerTo(token)).toEqual(expect.objectContaining({ slot: 4 }));
  });

  test('R15: a caller whose deadline ends while a leader has its proposal is told that the outcome is unknown', () => {
    const rig = two();
    const token = rig.propose('x', { log: HERS, timeoutMs: 300 });
    rig.tick(300);
    expect(rig.answerTo(token)).toEqual(expect.objectContaining({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' }));
  });

  test('a proposal that came back from a dead leader and waits for the session table does not blame the acceptors', () => {
    const whyLate = (hasTable: boolean): string => {
      const rig = two();
      const token = rig.propose('x', { log: HERS, timeoutMs: 300 });
      rig.step({ kind: 'peer-down', peer: 2, refused: true });
      const acceptors = new Acceptors();
      for (const effect of rig.out) {
        if (effect.kind !== 'to-acceptor' || effect.message.kind !== 'prepare') continue;
        for (const acceptor of [0, 1, 2]) rig.from(acceptor, acceptors.give(acceptor, owner(1), effect.message)!);
      }
      if (hasTable) rig.step({ kind: 'sessions', log: HERS, next: 0, admission: table() });
      rig.tick(300);
      return (rig.answerTo(token) as Refused).message;
    };
    expect(whyLate(false)).toMatch(/no learner has sent the log's sessions/);
    expect(whyLate(true)).toMatch(/no quorum of acceptors voted/);
  });

  test('a proposal that is late says so if acceptors name a leader that this proposer does not hear', () => {
    const whyLate = (reason: 'led' | 'ballot'): string => {
      const rig = two();
      rig.step({ kind: 'peer-down', peer: 2, refused: true });
      const token = rig.propose('x', { log: HERS, timeoutMs: 1 });
      const [asked] = rig.out.flatMap((each) =>
        each.kind === 'to-acceptor' && each.message.kind === 'prepare' ? each.message : [],
      );
      const { log, ballot } = asked!;
      const where = { state: 'led', leader: 2, first: undefined, highest: -1, watermark: 0, floor: 0 } as const;
      for (const acceptor of [0, 1, 2])
        rig.from(acceptor, { kind: 'rejected', log, ballot, promised: ballot, reason, ...where });
      rig.tick(1);
      return (rig.answerTo(token) as Refused).message;
    };
    expect(whyLate('led')).toMatch(/another proposer leads/);
    expect(whyLate('ballot')).not.toMatch(/another proposer leads/);
  });

  test('a proposal that is late says so if an acceptor had no space meanwhile, although that alone blocks no quorum', () => {
    const whyLate = (reason: 'space' | 'ballot'): string => {
      const rig = two();
      const token = rig.propose('x', { log: HERS, timeoutMs: 300 });
      rig.step({ kind: 'peer-down', peer: 2, refused: true });
      const [asked] = rig.out.flatMap((each) =>
        each.kind === 'to-acceptor' && each.message.kind === 'prepare' ? each.message : [],
      );
      const { log, ballot } = asked!;
      const where = { state: 'led', leader: undefined, first: undefined, highest: -1, watermark: 0, floor: 0 } as const;
      rig.from(2, { kind: 'rejected', log, ballot, promised: ballot, reason, ...where });
      rig.tick(300);
      return (rig.answerTo(token) as Refused).message;
    };
    expect(whyLate('space')).toMatch(/an acceptor refused .* for lack of space/);
    expect(whyLate('ballot')).not.toMatch(/space/);
  });

  test('R15: a leader’s refusal with outcome none is passed on as it is', () => {
    const rig = two();
    const token = rig.propose('x', { log: HERS });
    rig.peer(2, refusedBy(firstForward(rig), { code: 'RESOURCE_EXHAUSTED' }));
    expect(rig.answerTo(token)).toEqual(expect.objectContaining({ code: 'RESOURCE_EXHAUSTED', outcome: 'none' }));
  });

  test('R15: a proposal that a peer handed back untouched and that then runs out of time has outcome none', () => {
    const rig = two();
    const token = rig.propose('x', { log: HERS, timeoutMs: 300 });
    rig.random = 1;
    rig.peer(2, refusedBy(firstForward(rig), {}));
    rig.step({ kind: 'peer-down', peer: 2, refused: true });
    rig.tick(300);
    expect(rig.answerTo(token)).toEqual(expect.objectContaining({ code: 'DEADLINE_EXCEEDED', outcome: 'none' }));
  });
});

describe('failover', () => {
  test.each([
    ['steps down if acceptors confirm', true, 2],
    ['stays if acceptors do not confirm', false, 1],
  ])('an idle leader %s that a peer leads at a higher ballot, and asks once', (_, isTrue, leader) => {
    const [rig, acceptors, ballot] = [two(), new Acceptors(), classic(9, 2)];
    lead(rig, acceptors, MINE);
    const claim = (): void => {
      rig.peer(2, { kind: 'led-change', full: false, added: [{ log: MINE, ballot }], removed: [] });
    };
    claim();
    const [asked] = rig.take('prepare');
    claim();
    expect([rig.take('prepare'), rig.machine.leaderOf(MINE)]).toEqual([[], 1]);
    const own = asked!.ballot;
    for (const a of [0, 1]) rig.from(a, isTrue ? rejected(own, ballot, { log: MINE }) : promised(own, { log: MINE }));
    expect(rig.machine.leaderOf(MINE)).toBe(leader);
  });

  test('a leader repeats its question about a claim to the acceptors that do not answer, three times at most', () => {
    const rig = two();
    lead(rig, new Acceptors(), MINE);
    rig.peer(2, { kind: 'led-change', full: false, added: [{ log: MINE, ballot: classic(9, 2) }], removed: [] });
    const own = rig.take('prepare')[0]!.ballot;
    rig.from(0, rejected(own, classic(9, 2), { log: MINE }));
    const asked = rig
      .tick(10_000)
      .flatMap((e) =>
        e.kind === 'to-acceptor' && e.message.kind === 'prepare' && e.message.log === MINE && !e.message.ask
          ? [e.to]
          : [],
      );
    expect(asked).toEqual([1, 2, 1, 2, 1, 2]);
  });

  test('a leader also asks about a claim below the last one of that peer, as after a change of the acceptors', () => {
    const rig = two();
    lead(rig, new Acceptors(), MINE);
    const asked = [classic(10 ** 9, 2), classic(9, 2)].map((ballot) => {
      rig.peer(2, { kind: 'led-change', full: false, added: [{ log: MINE, ballot }], removed: [] });
      return rig.take('prepare').length > 0;
    });
    expect(asked).toEqual([true, true]);
  });

  test('a leader asks about each peer that claims a higher ballot, and again when an acceptor has a new stream', () => {
    const rig = new ProposerRig(owner(2), [1, 3, 4]);
    rig.propose('first', { log: MINE });
    converse(rig, owner(2), new Acceptors());
    expect(rig.machine.leaderOf(MINE)).toBe(2);
    const asksAfter = (event: () => unknown): boolean => {
      rig.out.length = 0;
      event();
      return rig.take('prepare').length > 0;
    };
    const claim = (round: number, peer: number) => () =>
      rig.peer(peer, {
        kind: 'led-change',
        full: false,
        added: [{ log: MINE, ballot: classic(round, peer) }],
        removed: [],
      });
    const up = (): unknown => rig.step({ kind: 'acceptor-up', acceptor: 0 });
    expect([claim(1, 1), up, claim(1_000, 3), claim(2, 4), up].map(asksAfter)).toEqual([
      false,
      false,
      true,
      true,
      true,
    ]);
  });

  test('a proposer that heard of a higher ballot during its campaign asks again once it is elected', () => {
    const rig = two();
    rig.propose('x', { log: MINE });
    const { log, ballot } = rig.take('prepare')[0]!;
    for (const a of [0, 1]) rig.from(a, { kind: 'would-promise', log, ballot, highest: -1, watermark: 0 });
    rig.peer(2, { kind: 'led-change', full: false, added: [{ log, ballot: classic(9, 2) }], removed: [] });
    rig.out.length = 0;
    for (const a of [0, 1]) rig.from(a, promised(ballot, { log }));
    expect(rig.take('prepare')).toMatchObject([{ log, ballot }]);
  });

  test('a peer whose connection is refused is silent at once: the next in line campaigns for what it led', () => {
    const rig = two();
    rig.peer(2, { kind: 'led-change', full: false, added: [{ log: 'a', ballot: classic(1, 2) }], removed: [] });
    rig.out.length = 0;
    rig.step({ kind: 'peer-down', peer: 2, refused: false });
    expect(kindsToAcceptors(rig)).toEqual([]);
    rig.step({ kind: 'peer-down', peer: 2, refused: true });
    expect(rig.take('prepare').map((p) => [p.log, p.ask])).toEqual([['a', true]]);
  });

  test('idle logs of a peer that is gone are taken over a few at a time, and a log with a proposal at once', () => {
    const rig = two();
    const logs = Array.from({ length: TAKE_OVERS_MAX + 3 }, (_, i) => `idle-${i}`);
    const [urgent = '', next = '', last = ''] = logs.slice(TAKE_OVERS_MAX);
    const added = logs.map((log) => ({ log, ballot: classic(7, 2) }));
    rig.peer(2, { kind: 'led-change', full: false, added, removed: [] });
    rig.out.length = 0;
    rig.step({ kind: 'peer-down', peer: 2, refused: true });
    const asked = rig.take('prepare');
    expect(asked.map(({ log }) => log)).toEqual(logs.slice(0, TAKE_OVERS_MAX));
    rig.propose('x', { log: urgent });
    expect(rig.take('prepare').map(({ log, ballot }) => [log, ballot.round])).toEqual([[urgent, 8]]);
    // Two take-overs end, and one of the places is that of the urgent log.
    for (const { log, ballot } of asked.slice(0, 2)) {
      for (const a of [0, 1]) rig.from(a, { kind: 'would-promise', log, ballot, highest: -1, watermark: 0 });
      for (const a of [0, 1]) rig.from(a, promised(ballot, { log }));
      rig.step({ kind: 'sessions', log, next: 0, admission: table() });
    }
    rig.out.length = 0;
    rig.tick(25);
    expect(rig.take('prepare').map(({ log }) => log)).toEqual([next]);
    // Those that do not end make room in time.
    rig.now += 4_000;
    rig.tick(50);
    expect(rig.take('prepare').map(({ log }) => log)).toContain(last);
  });

  test('silence makes a candidate of the next in line', () => {
    const rig = two();
    rig.peer(2, { kind: 'led-change', full: false, added: [{ log: 'a', ballot: classic(1, 2) }], removed: [] });
    rig.tick(325);
    expect(rig.take('prepare')).toEqual([]);
    rig.tick(50);
    expect(rig.take('prepare').map((p) => p.log)).toEqual(['a']);
  });

  test.each([
    ['is taken over when that one is gone too', false, 1],
    ['stays with a third proposer that has taken it meanwhile (control)', true, 0],
  ])('a log that was left to the next in line %s', (_, isTaken, campaigns) => {
    const rig = new ProposerRig(owner(1), [2, 3, 4]);
    const names = Array.from({ length: 50 }, (_, i) => `log-${i}`);
    const log = names.find((each) => firstLeader(each, [1, 3, 4]) === 3 && firstLeader(each, [1, 4]) === 1)!;
    const leads = (peer: number): unknown =>
      rig.peer(peer, { kind: 'led-change', full: false, added: [{ log, ballot: classic(peer, peer) }], removed: [] });
    for (const peer of [2, 3, 4]) rig.hear(peer);
    leads(2);
    rig.step({ kind: 'peer-down', peer: 2, refused: true });
    expect(rig.take('prepare')).toEqual([]);
    if (isTaken) leads(4);
    rig.step({ kind: 'peer-down', peer: 3, refused: true });
    expect(new Set(rig.take('prepare').map((each) => each.log)).size).toBe(campaigns);
  });

  test.each([
    ['still leads gets its proposals, and campaigns end', ['a'], { forwards: 1, campaigns: 0 }],
    ['leads nothing changes nothing', [], { forwards: 0, campaigns: 1 }],
  ])('a silent peer that comes back and %s', (_, logs, expected) => {
    const rig = two();
    const led = (log: string) => ({ log, ballot: classic(1, 2) });
    rig.peer(2, { kind: 'led-change', full: false, added: [led('a')], removed: [] });
    rig.tick(700);
    const { ballot } = rig.take('prepare')[0]!;
    rig.hear(2);
    rig.peer(2, { kind: 'led-change', full: true, added: logs.map(led), removed: [] });
    const refusal = { log: 'a', reason: 'led', state: 'led', leader: 2 } as const;
    for (const acceptor of [0, 1, 2]) rig.from(acceptor, rejected(ballot, classic(1, 2), refusal));
    rig.propose('x', { log: 'a' });
    rig.tick(50);
    expect({ forwards: toPeers(rig, 'forward').length, campaigns: rig.take('prepare').length }).toEqual(expected);
  });

  test('a pause of one’s own is not the silence of others: the inbox is drained first', () => {
    const rig = two();
    rig.peer(2, { kind: 'led-change', full: false, added: [{ log: 'a', ballot: classic(1, 2) }], removed: [] });
    rig.out.length = 0;
    // The process stood still for three seconds; the heartbeats that came meanwhile wait behind the timer.
    rig.now += 3_000;
    rig.step({ kind: 'tick' });
    expect(rig.notes()).toContainEqual({ kind: 'pause', ms: 3_000 });
    rig.hear(2);
    rig.tick(25);
    expect(rig.take('prepare')).toEqual([]);
  });

  test('control: a timer that is not late finds the same silence, and acts', () => {
    const rig = two();
    rig.peer(2, { kind: 'led-change', full: false, added: [{ log: 'a', ballot: classic(1, 2) }], removed: [] });
    rig.out.length = 0;
    rig.tick(3_000);
    expect(rig.take('prepare').length).toBeGreaterThan(0);
  });

  test('a peer that dies leaves nothing behind for the logs that another one is first in line for', () => {
    const rig = new ProposerRig(owner(1), [2, 3]);
    for (const peer of [2, 3]) rig.hear(peer);
    const log = Array.from({ length: 99 }, (_, i) => `log-${i}`).find((name) => firstLeader(name, [1, 3]) === 3) ?? '';
    rig.peer(2, { kind: 'led-change', full: false, added: [{ log, ballot: classic(4, 2) }], removed: [] });
    rig.step({ kind: 'peer-down', peer: 2, refused: true });
    // The rig checks after each step that no log is kept without work in it.
    expect(kindsToAcceptors(rig)).toEqual([]);
  });
});

describe('limits', () => {
  test('a proposal that the role refuses enters no log, and only a retry has an unknown outcome', () => {
    const rig = new ProposerRig();
    const refusal = {
      kind: 'refused',
      code: 'RESOURCE_EXHAUSTED',
      message: '',
      outcome: 'none',
      leader: undefined,
    } as const;
    const answers = [false, true].map((retry) => rig.answerTo(rig.propose('a', { refusal, retry })));
    expect(answers).toEqual([refusal, { ...refusal, outcome: 'unknown' }]);
    expect([rig.machine.pending, rig.take('prepare')]).toEqual([0, []]);
  });

  test('one log too many refuses its proposals with outcome none', () => {
    const rig = new ProposerRig();
    const token = rig.propose('x');
    const [asked] = rig.take('prepare');
    if (asked === undefined) throw new Error('no campaign');
    for (const a of [0, 1]) rig.from(a, rejected(asked.ballot, classic(0), { reason: 'logs', state: 'open' }));
    expect(rig.answerTo(token)).toEqual(expect.objectContaining({ code: 'RESOURCE_EXHAUSTED', outcome: 'none' }));
  });

  test('the proposal of a caller that is gone ends, and is not sent', () => {
    const rig = new ProposerRig();
    const token = rig.propose('x');
    rig.step({ kind: 'cancel', token });
    rig.tick(1);
    expect(rig.answerTo(token)).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'none' });
    const acceptors = new Acceptors();
    converse(rig, owner(1), acceptors);
    expect(kindsToAcceptors(rig)).not.toContain('accept');
    expect(rig.machine.pending).toBe(0);
  });
});

describe('shutting down', () => {
  test('finishes what is in flight, resigns, hands the log over, and is drained', () => {
    const acceptors = new Acceptors();
    const rig = two();
    lead(rig, acceptors, MINE);
    const token = rig.propose('x', { log: MINE });
    const [sent] = rig.take('accept');
    rig.step({ kind: 'drain' });
    expect(kindsToAcceptors(rig)).not.toContain('resign');
    for (const a of [0, 1]) rig.from(a, { ...accepted(sent?.ballot ?? classic(1), 1, 1), log: MINE });
    expect(rig.answerTo(token)?.kind).toBe('chosen');
    expect(kindsToAcceptors(rig)).toEqual(['tell', 'resign']);
    expect(toPeers(rig, 'take-over')).toEqual([{ kind: 'take-over', log: MINE }]);
    expect(rig.out.filter((e) => e.kind === 'drained')).toHaveLength(1);
  });

  test('takes nothing new, and says that nothing happened', () => {
    const rig = two();
    rig.step({ kind: 'drain' });
    expect(rig.answerTo(rig.propose('x'))).toEqual(expect.objectContaining({ code: 'UNAVAILABLE', outcome: 'none' }));
  });

  test('a campaign that is won while draining is handed over as well', () => {
    const acceptors = new Acceptors();
    const rig = two();
    rig.propose('x', { log: MINE });
    rig.step({ kind: 'drain' });
    converse(rig, owner(1), acceptors);
    rig.tick(100);
    expect(toPeers(rig, 'take-over')).toEqual([{ kind: 'take-over', log: MINE }]);
    expect(rig.machine.leaderOf(MINE)).not.toBe(1);
  });

  test('gives back what a peer forwarded before, where that peer can go on, and does not campaign for it', () => {
    for (const draining of [true, false]) {
      const rig = two();
      const forward = {
        kind: 'forward',
        id: 7,
        incarnation: 'c',
        log: HERS,
        entries: Batch.of([bytes('x')]),
        retry: false,
      } as const;
      // Refused as led by somebody who is not heard of, the log waits here.
      rig.peer(2, { ...forward, relayed: false, timeoutMs: 5_000, progress: false });
      for (const { ballot } of rig.take('prepare'))
        for (const a of [0, 1]) rig.from(a, rejected(ballot, classic(1, 9), { log: HERS, reason: 'led', leader: 9 }));
      rig.hear(2);
      if (draining) rig.step({ kind: 'drain' });
      rig.out.length = 0;
      rig.tick(600);
      const answers = toPeers(rig, 'forwarded');
      expect(kindsToAcceptors(rig).includes('prepare')).toBe(!draining);
      if (draining)
        expect(answers).toEqual([
          expect.objectContaining({ id: 7, answer: expect.objectContaining({ code: 'UNAVAILABLE', outcome: 'none' }) }),
        ]);
      else expect(answers).toEqual([]);
    }
  });

  test('a proposer that is told to take over campaigns at once', () => {
    const rig = two();
    rig.peer(2, { kind: 'take-over', log: HERS });
    expect(rig.take('prepare').map((p) => [p.log, p.ask])).toEqual([[HERS, true]]);
  });

  test('a proposer that gives up a log it was to take over, because time passed, forgets it at the next tick', () => {
    const rig = two();
    rig.peer(2, { kind: 'take-over', log: HERS });
    const [asked] = rig.take('prepare');
    if (asked === undefined) throw new Error('it does not campaign');
    for (const a of [0, 1]) rig.from(a, { ...rejected(asked.ballot, classic(9, 2)), log: HERS });
    // Between two ticks, any event may be the first that is handled after the time is over.
    rig.now += 60_000;
    rig.peer(2, { kind: 'led?' });
    rig.tick(25);
    expect([...rig.machine.status()]).toEqual([]);
  });
});

describe('moving a log', () => {
  test('to a live peer resigns and tells that peer to take over; the operator is answered once it leads', () => {
    const acceptors = new Acceptors();
    const rig = two();
    lead(rig, acceptors, MINE);
    rig.step({ kind: 'move', token: 99, log: MINE, to: 2 });
    expect(toPeers(rig, 'take-over')).toEqual([]);
    letResign(rig, MINE);
    expect(toPeers(rig, 'take-over')).toEqual([{ kind: 'take-over', log: MINE }]);
    expect(rig.answerTo(99)).toBeUndefined();
    const added = [{ log: MINE, ballot: classic(4, 2) }];
    rig.peer(2, { kind: 'led-change', full: false, added, removed: [] });
    expect(rig.answerTo(99)).toEqual(expect.objectContaining({ kind: 'chosen', leader: 2 }));
  });

  test('a proposal that the successor forwarded before it knew goes back, and the old leader campaigns only once the move has failed', () => {
    const rig = two();
    lead(rig, new Acceptors(), MINE);
    rig.step({ kind: 'move', token: 99, log: MINE, to: 2 });
    letResign(rig, MINE);
    const forward = (id: number): void => {
      rig.out.length = 0;
      const flags = { retry: false, relayed: false, progress: false, timeoutMs: 900 };
      rig.peer(2, { kind: 'forward', id, incarnation: 'b', log: MINE, entries: Batch.of([bytes('x')]), ...flags });
    };
    forward(1);
    rig.propose('y', { log: MINE });
    expect(toPeers(rig, 'forwarded')).toMatchObject([{ answer: { code: 'UNAVAILABLE', outcome: 'none', leader: 2 } }]);
    expect([toPeers(rig, 'forward').length, rig.take('prepare')]).toEqual([1, []]);
    rig.now += 2_000;
    rig.hear(2);
    forward(2);
    expect(rig.take('prepare')).not.toEqual([]);
  });

  test('a leader that was told to take over its own log does not take it back after a move', () => {
    const rig = two();
    lead(rig, new Acceptors(), MINE);
    rig.peer(2, { kind: 'take-over', log: MINE });
    rig.step({ kind: 'move', token: 99, log: MINE, to: 2 });
    letResign(rig, MINE);
    rig.hear(2);
    rig.tick(100);
    expect([toPeers(rig, 'take-over').length, rig.take('prepare')]).toEqual([1, []]);
  });

  test('a successor that has missed the hand-over campaigns when its proposal comes back', () => {
    const rig = two();
    rig.propose('x', { log: HERS });
    rig.peer(2, refusedBy(firstForward(rig), { leader: 1 }));
    expect(rig.take('prepare')).not.toEqual([]);
  });

  test('a successor that is shutting down refuses the proposal that comes back, so that its client goes elsewhere', () => {
    const rig = two();
    const token = rig.propose('x', { log: HERS });
    const forward = firstForward(rig);
    rig.step({ kind: 'drain' });
    rig.peer(2, { kind: 'take-over', log: HERS });
    rig.peer(2, refusedBy(forward, { leader: 1 }));
    expect(rig.answerTo(token)).toMatchObject({ code: 'UNAVAILABLE', outcome: 'none' });
    expect(rig.take('prepare')).toEqual([]);
  });

  test('a proposal that a third proposer forwards goes on to the successor', () => {
    const rig = new ProposerRig(owner(1), [2, 3]);
    rig.hear(2);
    lead(rig, new Acceptors(), MINE);
    rig.hear(3);
    rig.step({ kind: 'move', token: 99, log: MINE, to: 2 });
    letResign(rig, MINE);
    rig.out.length = 0;
    const flags = { retry: false, relayed: false, progress: false, timeoutMs: 900 };
    rig.peer(3, { kind: 'forward', id: 1, incarnation: 'c', log: MINE, entries: Batch.of([bytes('x')]), ...flags });
    expect(rig.out[0]).toMatchObject({ kind: 'to-peer', to: 2, message: { kind: 'forward' } });
    expect(rig.take('prepare')).toEqual([]);
  });

  test('is refused where nobody could be elected, and the leader goes on', () => {
    const acceptors = new Acceptors();
    const rig = two();
    lead(rig, acceptors, MINE);
    rig.step({ kind: 'move', token: 99, log: MINE, to: 2 });
    // One acceptor of three answers.
    const [asked] = rig.take('prepare');
    rig.from(0, { kind: 'would-promise', log: MINE, ballot: asked!.ballot, highest: -1, watermark: 0 });
    for (let ms = 0; ms < 1_500; ms += 100) {
      rig.hear(2);
      rig.tick(100);
    }
    expect(rig.answerTo(99)).toMatchObject({
      code: 'FAILED_PRECONDITION',
      outcome: 'none',
      message: expect.stringMatching(/no new leader could be elected/) as unknown,
    });
    rig.out.length = 0;
    const token = rig.propose('more', { log: MINE });
    converse(rig, owner(1), acceptors);
    expect(rig.answerTo(token)).toMatchObject({ kind: 'chosen' });
  });

  test('to a proposer that is not alive is refused, and changes nothing', () => {
    const acceptors = new Acceptors();
    const rig = two();
    lead(rig, acceptors, MINE);
    rig.step({ kind: 'move', token: 99, log: MINE, to: 5 });
    expect(rig.answerTo(99)).toEqual(expect.objectContaining({ code: 'FAILED_PRECONDITION', outcome: 'none' }));
    expect(rig.machine.leaderOf(MINE)).toBe(1);
  });

  test('that another leads is refused with the leader’s name', () => {
    const rig = two();
    rig.peer(2, { kind: 'led-change', full: false, added: [{ log: MINE, ballot: classic(4, 2) }], removed: [] });
    rig.step({ kind: 'move', token: 99, log: MINE, to: 1 });
    expect(rig.answerTo(99)).toEqual(expect.objectContaining({ code: 'FAILED_PRECONDITION', leader: 2 }));
  });

  test('is answered also where the leader is deposed before it could resign', () => {
    const rig = two();
    rig.propose('x', { log: MINE });
    const [asked] = rig.take('prepare');
    const ballot = asked?.ballot ?? classic(1);
    for (const a of [0, 1]) rig.from(a, { kind: 'would-promise', log: MINE, ballot, highest: -1, watermark: 0 });
    for (const a of [0, 1]) rig.from(a, { ...promised(ballot), log: MINE });
    rig.step({ kind: 'sessions', log: MINE, next: 0, admission: table() });
    rig.step({ kind: 'move', token: 99, log: MINE, to: 2 });
    expect(rig.answerTo(99)).toBeUndefined();
    for (const a of [0, 1]) rig.from(a, { ...rejected(ballot, classic(9, 2)), log: MINE });
    rig.tick(2_100);
    expect(rig.answerTo(99)).toEqual(expect.objectContaining({ kind: 'refused' }));
  });
});

describe('a log that was ended', () => {
  const ended = (ballot: Ballot, first?: number) => ({
    ...rejected(ballot, BALLOT_ZERO, { reason: 'ended', first }),
    log: MINE,
  });

  test('is given up by its leader, not lost, so that no alert says that leaders change', () => {
    const rig = two();
    lead(rig, new Acceptors(), MINE);
    rig.step({ kind: 'log-ended', log: MINE });
    expect(rig.notes().findLast(({ kind }) => kind === 'leader')).toMatchObject({ change: 'resigned' });
  });

  test.each(['multi', 'basic', 'fast'] as const)('takes no %s proposal, once an acceptor says so', (protocol) => {
    const rig = two();
    const token = rig.propose('x', { log: MINE, protocol });
    const [asked] = rig.out.flatMap((e) => (e.kind === 'to-acceptor' && 'ballot' in e.message ? [e.message] : []));
    const first = protocol === 'fast' ? 0 : undefined;
    expect(rig.answerTo(token)).toBeUndefined();
    rig.from(2, { ...rejected(asked!.ballot, BALLOT_ZERO, { reason: 'ended', first }), log: MINE });
    // A FAST value was sent, and others may have voted for it.
    const outcome = protocol === 'fast' ? 'unknown' : 'none';
    expect(rig.answerTo(token)).toMatchObject({ code: 'NOT_FOUND', outcome });
    rig.out.length = 0;
    rig.tick(3_000);
    expect(kindsToAcceptors(rig).filter((kind) => kind !== 'alive')).toEqual([]);
  });

  test('ends its new leader, which no learner can send a session table', () => {
    const rig = two();
    const token = rig.propose('x', { log: MINE });
    rig.step({ kind: 'log-ended', log: MINE });
    expect(rig.answerTo(token)).toMatchObject({ code: 'NOT_FOUND', outcome: 'none' });
  });

  test('ends what its leader has in flight with outcome unknown, and what only waits with none (R15)', () => {
    const rig = two();
    const acceptors = new Acceptors();
    lead(rig, acceptors, MINE);
    const [sent, other] = [rig.propose('x', { log: MINE }), rig.propose('y', { log: HERS })];
    const [accept] = rig.take('accept');
    const waits = rig.propose('z', { log: MINE, protocol: 'basic' });
    for (const acceptor of [0, 1]) rig.from(acceptor, ended(accept!.ballot, accept!.first));
    expect([sent, waits].map((token) => rig.answerTo(token))).toMatchObject([
      { code: 'NOT_FOUND', outcome: 'unknown' },
      { code: 'NOT_FOUND', outcome: 'none' },
    ]);
    expect(rig.machine.leaderOf(MINE)).toBeUndefined();
    expect(rig.answerTo(other)).toBeUndefined();
  });
});

describe('a decree', () => {
  /** `withdrawn` is told that nothing happened before anything was sent; then the acceptors answer. */
  function decided(withdrawnMs: number): { rig: ProposerRig; told: Answer | undefined; sent: string[] } {
    const rig = two();
    const log = 'd';
    const withdrawn = rig.propose('first', { log, protocol: 'basic', timeoutMs: withdrawnMs });
    rig.propose('second', { log, protocol: 'basic', timeoutMs: 5_000 });
    const [prepare] = rig.take('prepare');
    if (prepare === undefined) throw new Error('no round');
    rig.tick(150);
    const told = rig.answerTo(withdrawn);
    for (const a of [0, 1]) rig.from(a, { ...promised(prepare.ballot), log });
    return { rig, told, sent: rig.take('accept').map(({ batch }) => words(batch) ?? '') };
  }

  test('never sends the value of who was told that it had no effect, though its round goes on for others (R15)', () => {
    const { told, sent } = decided(100);
    expect(told).toEqual(expect.objectContaining({ code: 'DEADLINE_EXCEEDED', outcome: 'none' }));
    expect(new Set(sent)).toEqual(new Set(['second']));
  });

  test('sends the value of who asked first, while that waits (the control)', () => {
    const { told, sent } = decided(5_000);
    expect(told).toBeUndefined();
    expect(new Set(sent)).toEqual(new Set(['first']));
  });

  test('tells who comes late to a round that was sent that the outcome is unknown', () => {
    const { rig } = decided(5_000);
    const late = rig.propose('third', { log: 'd', protocol: 'basic', timeoutMs: 50 });
    rig.tick(100);
    expect(rig.answerTo(late)).toEqual(expect.objectContaining({ outcome: 'unknown' }));
  });
});

describe('a proposer under load', () => {
  test.each([
    [0, true],
    [4_000, false],
  ])('with %i ms added, it takes a forwarded proposal back within two seconds: %s', (roundMs, takesBack) => {
    const rig = two();
    rig.step({ kind: 'slack', roundMs: 4_000, silenceMs: 0 });
    rig.step({ kind: 'slack', roundMs, silenceMs: 0 });
    const entry = bytes('a');
    rig.step({
      kind: 'propose',
      token: 1,
      log: HERS,
      entries: Batch.of([entry]),
      protocol: 'multi',
      retry: false,
      timeoutMs: 60_000,
    });
    for (let i = 0; i < 20; i++) {
      rig.hear(2);
      rig.tick(100);
    }
    expect(kindsToAcceptors(rig).includes('prepare')).toBe(takesBack);
  });

  test.each([
    [{ roundMs: 4_000, silenceMs: 0 }, false],
    [{ roundMs: 0, silenceMs: 4_000 }, true],
  ])('with %j, a peer that was silent for two seconds counts as alive: %s', (added, isAlive) => {
    const rig = two();
    rig.step({ kind: 'slack', ...added });
    for (let i = 0; i < 20; i++) rig.tick(100);
    expect(rig.machine.peers()).toMatchObject([{ alive: isAlive }]);
  });
});
