/**
 * Goal: a vote that somebody waits for at a learner is due at once, and all others gather.
 * Method: the learner's part tells the acceptor's part.
 */
import { expect, test } from '@jest/globals';
import { UnsentVotes } from '../../../services/acceptor/unsent-votes.ts';
import { AwaitedVotes } from '../../../services/learner/awaited.ts';
import { Batch } from '#shared/base/batch.ts';
import { STORE_LOG_PREFIX } from '#shared/machine/stores.ts';
import { BALLOT_ZERO, CLASSIC, type Ballot } from '#shared/paxos/ballot.ts';
import type { Awaited, Votes } from '#shared/paxos/messages.ts';
import { decodeFollowRequest, encodeFromLearner } from '#shared/wire/codec/learner.ts';

const BALLOT: Ballot = { round: 1, proposer: 1, incarnation: '00000000000000a1', kind: CLASSIC };

function vote(first: number, bytes = 10): Votes {
  const batch = Batch.of([new Uint8Array(bytes).fill(first)]);
  return { kind: 'votes', log: 'x', ballot: BALLOT, first, count: 1, batch, watermark: first };
}

function setUp(): {
  unsent: UnsentVotes;
  awaited: AwaitedVotes;
  told: Awaited[];
  isDue: (votes: Votes, isOwn?: boolean) => boolean;
} {
  const unsent = new UnsentVotes();
  const told: Awaited[] = [];
  const awaited = new AwaitedVotes({
    broadcast: (message) => {
      told.push(message);
      unsent.onAwaited(decodeFollowRequest(encodeFromLearner([message])).messages[0] as Awaited);
    },
  });
  const isDue = (votes: Votes, isOwn = false): boolean => {
    unsent.take(false);
    unsent.add(votes, isOwn);
    return unsent.isDue;
  };
  return { unsent, awaited, told, isDue };
}

test('a learner’s own command is due at once, and so is a slot below it that is voted for later', () => {
  const { isDue } = setUp();
  expect([
    isDue(vote(0)),
    isDue(vote(2), true),
    isDue(vote(1)),
    isDue(vote(3)),
    isDue({ ...vote(1), log: 'y' }),
  ]).toEqual([false, true, true, false, false]);
});

test('an own command in a batch that begins below the last one makes the slots below its end due', () => {
  const { isDue } = setUp();
  expect([isDue(vote(2), true), isDue({ ...vote(2), count: 4 }, true), isDue(vote(4)), isDue(vote(6))]).toEqual([
    true,
    true,
    true,
    false,
  ]);
});

test('votes that have gathered are due when the learner says that it waits', () => {
  const { awaited, unsent } = setUp();
  unsent.add(vote(0));
  awaited.attend('y');
  expect(unsent.isDue).toBe(false);
  awaited.attend('x');
  expect(unsent.isDue).toBe(true);
});

test('a steady reader causes one message, and its log is awaited until a whole tick has passed without it', () => {
  const { awaited, told, isDue } = setUp();
  for (let i = 0; i < 3; i++) {
    awaited.attend('x')();
    awaited.tick();
  }
  expect([told.length, isDue(vote(0)), awaited.all()]).toEqual([1, true, told]);
  awaited.tick();
  expect([told.length, isDue(vote(1)), awaited.all()]).toEqual([2, false, []]);
});

test('a watch keeps its log awaited, however quiet that is', () => {
  const { awaited, isDue } = setUp();
  awaited.attend('x');
  for (let i = 0; i < 3; i++) awaited.tick();
  expect(isDue(vote(0))).toBe(true);
});

test('every acceptor sends small values that are awaited, and only the chosen one sends others', () => {
  const { unsent } = setUp();
  const hasValues = (votes: Votes, wantsValues: boolean, isOwn = false): boolean => {
    unsent.add(votes, isOwn);
    return unsent.take(wantsValues)[0]?.batch !== undefined;
  };
  expect(hasValues(vote(0), false, true)).toBe(true);
  expect(hasValues(vote(1, 20_000), false, true)).toBe(false);
  expect(hasValues(vote(2), false)).toBe(false);
  expect(hasValues(vote(3, 20_000), true)).toBe(true);
  unsent.add(vote(4, 20_000));
  expect(hasValues(vote(5), false, true)).toBe(true);
});

test('every acceptor sends a store’s small values: the chosen one may get them late, and a read may come first', () => {
  const { unsent } = setUp();
  const hasValues = (votes: Votes): boolean => {
    unsent.add(votes);
    expect(unsent.isDue).toBe(false);
    return unsent.take(false)[0]?.batch !== undefined;
  };
  const log = `${STORE_LOG_PREFIX}1`;
  expect([{ ...vote(0), log }, { ...vote(1, 20_000), log }, vote(0)].map(hasValues)).toEqual([true, false, false]);
});

test('much is due although nobody waits', () => {
  expect(setUp().isDue(vote(0, 256 * 1024))).toBe(true);
});

test.each([true, false])('only neighbours at one classic ballot are joined (with values: %s)', (withValues) => {
  const { unsent } = setUp();
  const later = { ...vote(4), ballot: { ...BALLOT, round: 2 } };
  const fast = [5, 6].map((slot) => ({ ...vote(slot), ballot: BALLOT_ZERO }));
  const all = [vote(0), vote(1), vote(3), later, ...fast];
  for (const votes of all) unsent.add(votes);
  const taken = unsent.take(withValues);
  expect(taken.map(({ first, count }) => `${first}+${count}`)).toEqual(['0+2', '3+1', '4+1', '5+1', '6+1']);
  const valuesOf = (list: Votes[]): Uint8Array[] => list.flatMap(({ batch }) => batch?.values() ?? []);
  expect(valuesOf(taken)).toEqual(withValues ? valuesOf(all) : []);
  expect(unsent.isEmpty).toBe(true);
});
