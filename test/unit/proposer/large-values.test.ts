/** Large values that are on their way are not sent twice, never fill a stream, and give every round more time. */
import { describe, expect, test } from '@jest/globals';
import { LargeAccepts } from '../../../services/proposer/large-accepts.ts';
import { Batch } from '../../../shared/base/batch.ts';
import { Load } from '../../../shared/node/proposer/load.ts';
import { BALLOT_ZERO } from '../../../shared/paxos/ballot.ts';
import type { Accept, Accepted } from '../../../shared/paxos/messages.ts';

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
