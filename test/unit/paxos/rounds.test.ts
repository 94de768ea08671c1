// Goal: a round heard in one log says nothing about another, no ballot is used twice (R2), and an honest proposer gets on whatever
// rounds acceptors hold. Method: the counters alone; then a proposer over real acceptors that were brought to silly rounds.
import { describe, expect, test } from '@jest/globals';
import { LIMITS } from '../../../shared/base/limits.ts';
import type { Ballot } from '../../../shared/paxos/ballot.ts';
import { majority } from '../../../shared/paxos/quorum/quorum.ts';
import { HeardRounds, Rounds } from '../../../shared/paxos/proposer/rounds.ts';
import { Acceptors, converse, ProposerRig } from './hearts.ts';
import { classic, LOG, owner, prepare, promised, rejected, vote } from './support.ts';

const STEP = LIMITS.roundsAheadMax;
const SILLY = 2 ** 47;

describe('the rounds that a proposer used', () => {
  test('are counted log by log: a round heard in one raises no other', () => {
    const rounds = new Rounds();
    expect([rounds.next('a', SILLY), rounds.next('b', 0), rounds.next('a', 0)]).toEqual([SILLY + 1, 1, SILLY + 2]);
  });

  test('never come again in a log, however many logs there were since (R2), and take bounded memory', () => {
    const rounds = new Rounds(8);
    const used = new Set<string>();
    for (let i = 0; i < 5_000; i++) {
      const log = `log-${(i * i) % 97}`;
      const ballot = `${log} ${rounds.next(log, i % 3)}`;
      expect(used.has(ballot)).toBe(false);
      used.add(ballot);
      expect(rounds.size).toBeLessThanOrEqual(8);
    }
  });

  test('of logs that are forgotten are bounded by the lowest ones, not by the silly ones', () => {
    const rounds = new Rounds(8);
    for (let i = 0; i < 3; i++) rounds.next(`silly-${i}`, SILLY);
    for (let i = 0; i < 100; i++) rounds.next(`log-${i}`, 0);
    expect(rounds.next('new', 0)).toBeLessThan(100);
    expect(rounds.next('silly-0', 0)).toBe(SILLY + 2);
  });
});

describe('what the next ballot must be above', () => {
  const heard = (named: Readonly<Record<number, number>>, last = 0): number => {
    const rounds = new HeardRounds(majority(3));
    for (const [acceptor, round] of Object.entries(named)) rounds.hear(Number(acceptor), classic(round));
    return rounds.above(last);
  };

  test('is everything that was named, where that is near', () => {
    expect([heard({}), heard({ 0: 7 }), heard({ 0: 7, 1: 9, 2: 3 }), heard({ 0: 7 }, 12)]).toEqual([0, 7, 9, 12]);
  });

  test('is what a quorum named, however high; what fewer named is gone after in steps', () => {
    expect(heard({ 0: SILLY, 1: SILLY })).toBe(SILLY);
    expect(heard({ 0: SILLY, 1: 5, 2: 5 })).toBe(STEP / 2);
    expect(heard({ 0: SILLY, 1: STEP, 2: STEP })).toBe(STEP + STEP / 2);
    expect(heard({ 0: SILLY })).toBe(STEP / 2);
  });

  test.each([
    ['stays for one ballot while an acceptor that lags is nearer than the greatest round', SILLY, 0],
    ['goes on if the greatest round is nearer (control)', 11 * STEP, STEP / 2],
  ])('%s', (_, greatest, step) => {
    const [rounds, last] = [new HeardRounds(majority(3)), 10 * STEP];
    rounds.hear(0, classic(greatest));
    rounds.hearRefusal(1, rejected(classic(last), classic(8 * STEP), { reason: 'round' }));
    expect([rounds.above(last), rounds.above(last)]).toEqual([last + step, last + STEP / 2]);
  });

  test.each([
    ['goes on with every ninth ballot if the acceptor that lags never rises', SILLY, 0, 8],
    ['goes to a near round at once, whatever an acceptor says that refuses', 5_000, 7, 0],
  ])('%s', (_, greatest, lagging, waits) => {
    const rounds = new HeardRounds(majority(3));
    rounds.hear(0, classic(greatest));
    const bases = Array.from({ length: 10 }, () => {
      rounds.hearRefusal(1, rejected(classic(1), classic(lagging), { reason: 'round' }));
      return rounds.above(1);
    });
    expect(bases.findIndex((base) => base > 1)).toBe(waits);
  });
});

/** Three acceptors, and the rounds that each of them had promised in the log before. */
function holding(rounds: readonly number[]): Acceptors {
  const acceptors = new Acceptors();
  rounds.forEach((round, a) => {
    if (round > 0)
      acceptors.all[a]?.restore({ kind: 'promise', log: LOG, ballot: classic(round, 9), lead: false }, undefined);
  });
  return acceptors;
}

/** Has a value chosen; returns how long that took in virtual milliseconds. */
function msUntilChosen(
  acceptors: Acceptors,
  protocol: 'multi' | 'basic',
  reach: (acceptor: number) => boolean = () => true,
  rig = new ProposerRig(),
): number {
  const began = rig.now;
  const token = rig.propose('x', { protocol, timeoutMs: 60_000 });
  while (rig.answerTo(token) === undefined && rig.now - began < 60_000) {
    converse(rig, owner(1), acceptors, reach);
    const answer = rig.answerTo(token);
    if (answer !== undefined) break;
    rig.out.length = 0;
    rig.tick(25);
  }
  converse(rig, owner(1), acceptors, reach);
  expect(rig.answerTo(token)?.kind).toBe('chosen');
  return rig.now - began;
}

describe.each(['multi', 'basic'] as const)('an honest proposer gets on (%s)', (protocol) => {
  test.each([
    ['where all acceptors promised round 2^48 to somebody', [2 ** 48, 2 ** 48, 2 ** 48]],
    ['where one acceptor promised a silly round', [SILLY, 3, 5]],
    ['where two did, and one missed all of it', [SILLY, SILLY, 0]],
  ])('%s', (_, rounds) => {
    expect(msUntilChosen(holding(rounds), protocol)).toBeLessThan(2_000);
  });

  test('with an acceptor that missed millions of rounds, where the quorum needs it: that one is brought up in steps', () => {
    const acceptors = holding([5 * STEP, 5 * STEP, 3]);
    expect(msUntilChosen(acceptors, protocol, (a) => a !== 1)).toBeLessThan(20_000);
    expect([...(acceptors.all[2]?.status() ?? [])][0]?.promised.round).toBeGreaterThan(5 * STEP);
  });

  test.each([
    ['soon after a faulty one has raised two acceptors for ten and five seconds', [10, 5, 0], undefined, 10_000],
    ['later if it has raised both for ten seconds, and one of them is down', [10, 10, 0], 1, 50_000],
  ])('%s', (_, seconds, down, msMax) => {
    const [acceptors, rig] = [new Acceptors(), new ProposerRig()];
    const rounds = [0, 0, 0];
    for (let ms = 0; ms < 10_000; ms++) {
      acceptors.now = rig.now + ms;
      for (const [a, round] of rounds.entries()) {
        if (ms >= seconds[a]! * 1_000) continue;
        const reply = acceptors.give(a, owner(9), prepare(classic(round + STEP, 9), { purpose: 'decree' }));
        if (reply?.kind === 'promised') rounds[a] = round + STEP;
      }
    }
    expect(rounds[0]).toBeGreaterThan(10 * STEP);
    rig.tick(10_000);
    expect(msUntilChosen(acceptors, protocol, (a) => a !== down, rig)).toBeLessThan(msMax);
  });
});

test.each([
  ['a log with very many rounds goes on at once after a change of the acceptors (R17)', 1_000 * STEP, false],
  ['one with few goes on above its last round (control)', 1_000, true],
])('%s', (_, round, isAbove) => {
  const [rig, heirs] = [new ProposerRig(), holding([1, 1, 1])];
  msUntilChosen(holding([round, round, round]), 'basic', undefined, rig);
  rig.out.length = 0;
  rig.step({ kind: 'configured', quorum: majority(3) });
  expect(msUntilChosen(heirs, 'basic', undefined, rig)).toBeLessThan(2_000);
  expect([...heirs.all[0]!.status()][0]!.promised.round > round).toBe(isAbove);
});

describe('a proposer that met a silly round in one log', () => {
  const rig = new ProposerRig();
  const acceptors = holding([2 ** 48, 2 ** 48, 2 ** 48]);
  msUntilChosen(acceptors, 'multi', undefined, rig);

  test('begins another log at round 1', () => {
    rig.out.length = 0;
    rig.propose('y', { log: 'other' });
    expect(rig.take('prepare').map((asked) => asked.ballot)).toEqual([classic(1)]);
  });

  test('uses no ballot twice in a log, whether it leads, opens, decides or finishes there', () => {
    const used: Ballot[] = [];
    for (let i = 0; i < 3; i++) {
      rig.propose('z', { log: 'busy', protocol: 'basic' });
      rig.propose('z', { log: 'busy' });
      rig.step({ kind: 'finish', log: 'busy', from: 0, to: 1 });
      rig.tick(2_000);
    }
    const asked = rig.take('prepare').filter((each) => each.log === 'busy');
    for (const { ballot, purpose } of asked) used.push({ ...ballot, proposer: purpose === 'lead' ? 1 : 2 });
    const purposes = new Map<number, Set<number>>();
    for (const { round, proposer } of used) purposes.set(round, (purposes.get(round) ?? new Set()).add(proposer));
    expect(purposes.size).toBeGreaterThan(3);
    expect([...purposes.values()].every((each) => each.size === 1)).toBe(true);
  });
});

describe('a log that breaks the rules', () => {
  /** A decree whose promises hold two values at one classic ballot. */
  function contradicted(rig: ProposerRig): number {
    const token = rig.propose('x', { protocol: 'basic' });
    const ballot = rig.take('prepare').at(-1)?.ballot ?? classic(1);
    rig.from(0, promised({ ...ballot }, { votes: [vote(0, classic(1, 1, '0'), 'one')] }));
    rig.from(1, promised({ ...ballot }, { votes: [vote(0, classic(1, 1, '0'), 'two')] }));
    return token;
  }

  test('stops alone at the proposer: it is refused with the reason, told once, and others go on (R8)', () => {
    const rig = new ProposerRig();
    const first = contradicted(rig);
    expect(rig.answerTo(first)).toEqual(
      expect.objectContaining({
        code: 'FAILED_PRECONDITION',
        outcome: 'none',
        message: expect.stringMatching(/^log "orders" is stopped: R8: two values .* write to another one$/),
      }),
    );
    expect(rig.notes().filter((note) => note.kind === 'stopped')).toHaveLength(1);
    expect(rig.answerTo(contradicted(rig))?.kind).toBe('refused');
    expect(rig.notes().filter((note) => note.kind === 'stopped')).toEqual([]);
    const token = rig.propose('y', { log: 'other' });
    converse(rig, owner(1), new Acceptors());
    expect(rig.answerTo(token)?.kind).toBe('chosen');
    expect([...rig.machine.stopped.keys()]).toEqual([LOG]);
  });

  test('is told once, however often it is tried, each time at another ballot', () => {
    const rig = new ProposerRig();
    const told = [1, 2, 3].map(() => {
      const token = rig.propose('x', { protocol: 'basic' });
      const ballot = rig.take('prepare').at(-1)?.ballot ?? classic(1);
      for (const at of [0, 1]) rig.from(at, promised(ballot));
      for (const at of [0, 1]) rig.from(at, rejected(ballot, ballot, { first: 0, reason: 'conflict' }));
      expect(rig.answerTo(token)).toEqual(expect.objectContaining({ code: 'FAILED_PRECONDITION', outcome: 'unknown' }));
      return rig.notes().filter((note) => note.kind === 'stopped').length;
    });
    expect(told).toEqual([1, 0, 0]);
  });

  test('is tried again with the next proposal, and is no longer told of once it goes on', () => {
    const rig = new ProposerRig();
    contradicted(rig);
    expect(rig.machine.stopped.size).toBe(1);
    msUntilChosen(new Acceptors(), 'basic', undefined, rig);
    expect(rig.machine.stopped.size).toBe(0);
  });

  test('stops as well where its ballots or its slots are used up', () => {
    const ballots = new ProposerRig();
    const token = ballots.propose('x', { protocol: 'basic' });
    for (const at of [0, 1]) ballots.from(at, rejected(classic(1), classic(LIMITS.roundMax, 9)));
    ballots.tick(100);
    const last = classic(LIMITS.roundMax + 1);
    ballots.from(0, rejected(last, classic(LIMITS.roundMax, 9), { reason: 'round' }));
    expect(ballots.answerTo(token)).toEqual(
      expect.objectContaining({ message: expect.stringContaining('its ballots are used up') }),
    );
    const slots = new ProposerRig();
    const other = slots.propose('x');
    for (const ask of [true, false])
      for (const at of [0, 1])
        slots.from(
          at,
          ask
            ? { kind: 'would-promise', log: LOG, ballot: classic(1), highest: -1, watermark: 0 }
            : promised(classic(1), { from: 2 ** 53 - 1, watermark: 2 ** 53 - 1 }),
        );
    expect(slots.answerTo(other)).toEqual(
      expect.objectContaining({ message: expect.stringContaining('a log ends at slot 2^52') }),
    );
  });
});

test('the next round fits in a message, whatever round a quorum names', () => {
  const heard = new HeardRounds(majority(3));
  for (const acceptor of [0, 1]) heard.hear(acceptor, classic(2 ** 53 - 1));
  expect(Number.isSafeInteger(new Rounds().next(LOG, heard.above(0)))).toBe(true);
});

test('control: with one counter for all logs a silly round in one takes the rounds of all others', () => {
  const shared = new Rounds();
  const next = (above: number): number => shared.next('every log', above);
  expect([next(SILLY), next(0)]).toEqual([SILLY + 1, SILLY + 2]);
  expect(new Acceptors().give(0, owner(1), prepare(classic(SILLY + 2)))).toEqual(
    expect.objectContaining({ kind: 'rejected', reason: 'round' }),
  );
});

test.each([
  ['a far round that only a peer has named, perhaps before a change, raises no ballot', 0, 100 * STEP, 0],
  ['a near one does (control)', 0, 7, 7],
  ['so does one that is near the last own round (control)', 100 * STEP, 100 * STEP + 7, 100 * STEP + 7],
])('%s', (_, last, hint, above) => {
  const heard = new HeardRounds(majority(3));
  heard.learn(hint);
  expect(heard.above(last)).toBe(above);
});
