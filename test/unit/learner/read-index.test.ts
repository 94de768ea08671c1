/**
 * Goal: a read joins only a question that is sent after the read arrived (R13).
 * Method: the real class with a clock that is driven and acceptors that answer when the test says so.
 */
import { describe, expect, test } from '@jest/globals';
import { ENDED_TIP } from '#shared/paxos/messages.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { ReadIndex } from '../../../services/learner/read-index.ts';
import type { Clock } from '#shared/base/clock.ts';

class ManualClock implements Clock {
  #now = 0;
  #timers = new Set<{ at: number; callback: () => void }>();
  now(): number {
    return this.#now;
  }
  after(ms: number, callback: () => void): () => void {
    const timer = { at: this.#now + ms, callback };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  }
  advance(ms: number): void {
    this.#now += ms;
    for (const timer of [...this.#timers]) if (timer.at <= this.#now && this.#timers.delete(timer)) timer.callback();
  }
}

function setUp(): { readIndex: ReadIndex; sent: { acceptor: number; id: number }[]; clock: ManualClock } {
  const sent: { acceptor: number; id: number }[] = [];
  const clock = new ManualClock();
  const readIndex = new ReadIndex({
    quorum: majority(3),
    clock,
    connected: () => 3,
    send: (acceptor, { id }) => sent.push({ acceptor, id }),
  });
  return { readIndex, sent, clock };
}

const tip = (id: number, slot: number) => ({ kind: 'tip', log: 'x', id, tip: slot }) as const;

/** The value of a promise that is settled by now, undefined of one that is pending. */
async function now<T>(promise: Promise<T>): Promise<T | undefined> {
  return Promise.race([promise, new Promise<undefined>((resolve) => setImmediate(resolve, undefined))]);
}

describe('the question for the end of a log', () => {
  test('is answered by the greatest tip of a quorum', async () => {
    const { readIndex, sent } = setUp();
    const read = readIndex.ask('x', 1_000);
    expect(sent).toEqual([0, 1, 2].map((acceptor) => ({ acceptor, id: 1 })));
    readIndex.onTip(0, tip(1, 4));
    // The same acceptor twice is no quorum.
    readIndex.onTip(0, tip(1, 9));
    expect(await now(read)).toBeUndefined();
    readIndex.onTip(2, tip(1, 7));
    expect(await now(read)).toBe(9);
  });

  test('is not joined by a read that arrives after it was sent', async () => {
    const { readIndex, sent } = setUp();
    const first = readIndex.ask('x', 1_000);
    readIndex.onTip(0, tip(1, 4));
    // Slot 5 is chosen and answered now; a read that begins after that must see it.
    const second = readIndex.ask('x', 1_000);
    const third = readIndex.ask('x', 1_000);
    readIndex.onTip(1, tip(1, 4));
    expect(await now(first)).toBe(4);
    expect(await now(second)).toBeUndefined();
    // Those who gathered share the next question.
    expect(sent.filter(({ id }) => id === 2)).toHaveLength(2);
    readIndex.onTip(0, tip(2, 5));
    // Negative control: a late answer to the first question would have been taken by a reader that had joined it.
    readIndex.onTip(2, tip(1, 4));
    expect(await now(second)).toBeUndefined();
    readIndex.onTip(1, tip(2, 5));
    expect(await now(second)).toBe(5);
    expect(await now(third)).toBe(5);
    expect(readIndex.asked).toBe(0);
  });

  test('is sent again over a stream that is new, and its answers count', async () => {
    const { readIndex, sent } = setUp();
    const read = readIndex.ask('x', 1_000);
    readIndex.onTip(0, tip(1, 1));
    readIndex.onUp(0);
    expect(sent).toHaveLength(3);
    readIndex.onUp(1);
    expect(sent).toHaveLength(4);
    readIndex.onTip(1, tip(1, 2));
    expect(await now(read)).toBe(2);
  });

  test('is sent again until a quorum has replied, so that a lost reply does not hold up later reads', async () => {
    const { readIndex, clock, sent } = setUp();
    const [patient, later] = [readIndex.ask('x', 1e9), readIndex.ask('x', 5_000)];
    readIndex.onTip(0, tip(1, 1));
    clock.advance(999);
    expect(sent.splice(0)).toHaveLength(3);
    for (const ms of [1, 1_000]) {
      clock.advance(ms);
      expect(sent.splice(0)).toEqual([1, 2].map((acceptor) => ({ acceptor, id: 1 })));
    }
    readIndex.onTip(1, tip(1, 2));
    for (const acceptor of [0, 1]) readIndex.onTip(acceptor, tip(2, 3));
    expect([await now(patient), await now(later)]).toEqual([2, 3]);
    // The control: questions that have their quorum are not repeated.
    sent.length = 0;
    clock.advance(1_000);
    expect(sent).toEqual([]);
  });

  test('goes to the last quorum alone, and to the others if that is slow', async () => {
    const { readIndex, clock, sent } = setUp();
    const asked = (): number[] => sent.splice(0).map(({ acceptor }) => acceptor);
    void readIndex.ask('x', 1_000);
    for (const acceptor of [2, 0]) readIndex.onTip(acceptor, tip(1, 1));
    expect(asked()).toEqual([0, 1, 2]);
    const read = readIndex.ask('x', 1_000);
    expect(asked()).toEqual([0, 2]);
    readIndex.onTip(0, tip(2, 1));
    clock.advance(5);
    expect(asked()).toEqual([1]);
    readIndex.onTip(1, tip(2, 3));
    expect(await now(read)).toBe(3);
    void readIndex.ask('x', 1_000);
    expect(asked()).toEqual([0, 1]);
  });

  test('that nobody waits for any more makes room for the next', async () => {
    const { readIndex, clock, sent } = setUp();
    const first = expect(readIndex.ask('x', 100)).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'none' });
    const second = readIndex.ask('x', 1_000);
    clock.advance(100);
    await first;
    expect(sent.at(-1)?.id).toBe(2);
    readIndex.onTip(1, tip(2, -1));
    readIndex.onTip(2, tip(2, -1));
    expect(await now(second)).toBe(-1);
  });
});

test('one acceptor that says that the log was ended answers the question', async () => {
  const { readIndex } = setUp();
  const read = readIndex.ask('x', 1_000);
  readIndex.onTip(0, tip(1, ENDED_TIP));
  expect(await now(read)).toBe(ENDED_TIP);
});
