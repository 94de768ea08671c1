// Goal: whatever the journal holds of a slot above the floor is found again (R10), and memory does not grow with slots.
// Method: pieces by hand, on either side of each limit, and by chance. Losing a piece would be forgetting votes that were spoken.
import { describe, expect, test } from '@jest/globals';
import { VoteIndex } from '#shared/paxos/acceptor/vote-index.ts';
import { Prng } from '../../support/prng.ts';

/** Pieces of one vote each: at position 0 slots [0, 10), at 1 [10, 20), and so on. */
function pieces(count: number): VoteIndex {
  const votes = new VoteIndex();
  for (let i = 0; i < count; i++) {
    votes.add(i, i * 10, i * 10 + 10, 100, 0);
    votes.closeBelow(Infinity);
  }
  return votes;
}

/** The positions of each piece, and its lowest and highest slot. */
function shown(votes: VoteIndex, from = 0, to = Infinity): string[] {
  return votes.find(from, to).map((piece) => {
    const slots = Array.from({ length: votes.end }, (_, at) => at).filter((at) => votes.find(at, at + 1)[0] === piece);
    return `${piece.first}-${piece.last}: ${slots[0]} to ${slots.at(-1)}`;
  });
}

describe('where votes stand in the journal', () => {
  test('votes that follow one another share a piece, which spans them all', () => {
    const votes = new VoteIndex();
    votes.add(3, 5, 7, 10, 0);
    votes.add(4, 9, 12, 10, 0);
    votes.add(8, 2, 3, 10, 0);
    expect(shown(votes)).toEqual(['3-8: 2 to 11']);
    expect([votes.size, votes.bytes, votes.oldest]).toEqual([1, 30, 3]);
  });

  test('a piece ends at 256 KiB of votes, at 2,048 positions, and where it is closed', () => {
    const byBytes = new VoteIndex();
    byBytes.add(0, 0, 1, 256 * 1024 - 1, 0);
    byBytes.add(1, 1, 2, 1, 0);
    byBytes.add(2, 2, 3, 1, 0);
    expect(shown(byBytes)).toEqual(['0-1: 0 to 1', '2-2: 2 to 2']);
    const byPositions = new VoteIndex();
    for (const [slot, position] of [10_000, 12_047, 12_048].entries()) byPositions.add(position, slot, slot + 1, 1, 0);
    expect(shown(byPositions)).toEqual(['10000-12047: 0 to 1', '12048-12048: 2 to 2']);
    expect([pieces(2).size, pieces(2).bytes]).toEqual([2, 200]);
    new VoteIndex().closeBelow(Infinity);
  });

  test('a piece spans at most a megabyte of the journal, whatever other logs have between its votes', () => {
    const MIB = 1024 * 1024;
    const votes = new VoteIndex();
    votes.add(0, 0, 1, 10, 500);
    votes.add(1, 1, 2, 10, 500 + MIB - 1);
    votes.add(2, 2, 3, 10, 500 + MIB);
    votes.add(9, 3, 4, 10, 500 + 5 * MIB);
    expect(shown(votes)).toEqual(['0-1: 0 to 1', '2-2: 2 to 2', '9-9: 3 to 3']);
  });

  test('every piece that may hold a slot is found, and no other', () => {
    const votes = pieces(4);
    expect(shown(votes, 10, 20)).toEqual(['1-1: 10 to 19']);
    expect(shown(votes, 9, 21)).toEqual(['0-0: 0 to 9', '1-1: 10 to 19', '2-2: 20 to 29']);
    expect(shown(votes, 39)).toEqual(['3-3: 30 to 39']);
    expect(shown(votes, 40)).toEqual([]);
  });

  test('below the floor only pieces are forgotten that hold nothing at or above it, wherever they stand (R10)', () => {
    const votes = pieces(3);
    votes.add(7, 0, 5, 1, 0);
    votes.dropBelow(9);
    expect(shown(votes)).toEqual(['0-0: 9 to 9', '1-1: 10 to 19', '2-2: 20 to 29']);
    votes.dropBelow(10);
    expect(shown(votes)).toEqual(['1-1: 10 to 19', '2-2: 20 to 29']);
    expect(votes.oldest).toBe(1);
    votes.dropBelow(30);
    expect([votes.size, votes.oldest, votes.bytes]).toEqual([0, undefined, 0]);
  });

  test('what was written again further on is forgotten where it stood, and nothing else', () => {
    const votes = pieces(3);
    votes.add(7, 0, 15, 1, 0);
    expect(shown(votes)).toEqual(['1-1: 15 to 19', '2-2: 20 to 29', '7-7: 0 to 14']);
    // The votes for slots 15 and 16 are still needed, until the floor is above them.
    votes.add(8, 17, 30, 1, 0);
    expect(shown(votes)).toEqual(['1-1: 15 to 16', '7-8: 0 to 29']);
    expect(votes.runsBelow(2, 0, 30)).toMatchObject([{ from: 15, to: 17 }]);
    votes.dropBelow(17);
    expect([shown(votes), votes.bytes, votes.records]).toEqual([['7-8: 17 to 29'], 2, 2]);
  });

  test('votes in the same few slots, again and again, leave no pieces behind', () => {
    const votes = new VoteIndex();
    for (let position = 0; position < 30_000; position++) {
      const slot = [0, 60, 190][position % 3]!;
      votes.add(position, slot, slot + 1, 4, 4 * position);
    }
    expect([votes.size, votes.find(1, 60)]).toEqual([1, []]);
  });

  test.each([1, 2, 3])(
    'after any votes and floors, exactly the pieces with the latest votes are kept (seed %i)',
    (seed) => {
      const [votes, random] = [new VoteIndex(), new Prng(seed)];
      const below = (count: number): number => Math.floor(random.next() * count);
      /** Positions by slot. */
      const latest = new Map<number, number>();
      for (let [position, floor] = [0, 0]; position < 1_000; position++) {
        const from = Math.max(0, floor - 3 + below(40));
        const to = from + 1 + below(6);
        votes.add(position, from, to, 1, 0);
        for (let slot = from; slot < to; slot++) latest.set(slot, position);
        if (below(4) === 0) votes.closeBelow(Infinity);
        if (below(20) === 0) votes.dropBelow((floor += below(10)));
        const kept = [...latest].filter(([slot]) => slot >= floor);
        const found = kept.map(([slot, at]) => votes.find(slot, slot + 1).find((p) => p.first <= at && at <= p.last));
        const all = votes.below(Infinity);
        expect(new Set(found)).toEqual(new Set(all));
        expect(votes.bytes).toBe(all.reduce((sum, { bytes }) => sum + bytes, 0));
      }
    },
  );
});

test.each([
  [1_000_000, 3],
  [300_000, 6],
])('with values of %i bytes, a load takes %i slots', (bytes, slots) => {
  const index = new VoteIndex();
  for (let slot = 0; slot < 20; slot++) index.add(slot, slot, slot + 1, bytes, slot * bytes);
  expect(index.loadEnd(0, 20, false)).toBe(slots);
});
