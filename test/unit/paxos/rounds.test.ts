// Goal: a round heard in one log says nothing about another, no ballot is used twice (R2), and a proposer gets on whatever
// rounds acceptors hold. Method: the counters alone; then a proposer over real acceptors that were brought to silly rounds.
import { describe, expect, test } from '@jest/globals';
import { LIMITS } from '#shared/base/limits.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import { HighestRound, Rounds } from '#shared/paxos/proposer/rounds.ts';
import { Acceptors, converse, ProposerRig } from './hearts.ts';
import { classic, LOG, owner, promised, rejected, vote } from '../../support/paxos.ts';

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

/** Three acceptors, and the rounds that each of them had promised in the log before. */
function holding(rounds: readonly number[]): Acceptors {
  const acceptors = new Acceptors();
  rounds.forEach((round, a) => {
    if (round > 0)
      acceptors.all[a]?.state.restore({ kind: 'promise', log: LOG, ballot: classic(round, 9), lead: false }, undefined);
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

describe.each(['multi', 'basic'] as const)('a proposer gets on (%s)', (protocol) => {
  test.each([
    ['where all acceptors promised round 2^48 to somebody', [2 ** 48, 2 ** 48, 2 ** 48]],
    ['where one acceptor promised a silly round', [SILLY, 3, 5]],
    ['where two did, and one missed all of it', [SILLY, SILLY, 0]],
  ])('%s', (_, rounds) => {
    expect(msUntilChosen(holding(rounds), protocol)).toBeLessThan(2_000);
  });

  test('with an acceptor that missed very many rounds, where the quorum needs it', () => {
    const acceptors = holding([SILLY, SILLY, 3]);
    expect(msUntilChosen(acceptors, protocol, (a) => a !== 1)).toBeLessThan(20_000);
    expect([...(acceptors.all[2]?.state.status() ?? [])][0]?.promised.round).toBeGreaterThan(SILLY);
  });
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

test('the next round fits in a message, whatever round is named', () => {
  const heard = new HighestRound();
  heard.observe(classic(2 ** 53 - 1));
  expect(Number.isSafeInteger(new Rounds().next(LOG, heard.greatest))).toBe(true);
});
