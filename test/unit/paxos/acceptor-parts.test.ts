/**
 * Goal: no log takes the journal from the others, and neither that limit nor the moving of votes stands in the way of what frees space.
 * Method: one acceptor that is told the size of its journal, or the room that is left in it.
 */
import { describe, expect, test } from '@jest/globals';
import { oldestKept } from '../../../services/acceptor/status.ts';
import { accept, AcceptorRig, classic, LOG, prepare } from './support.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const VALUE = 'x'.repeat(100 * KIB);

/** The answer to an Accept: "accepted", or the reason why not. */
function vote(a: AcceptorRig, log: string, first: number, values = VALUE, round = 1): string {
  const answer = a.answer({ ...accept(classic(round), first, values), log });
  return answer.kind === 'rejected' ? answer.reason : answer.kind;
}

/** The number of values of 100 KiB that a new log takes, up to 120. */
function fill(a: AcceptorRig, log: string): number {
  let slot = 0;
  while (slot < 120 && vote(a, log, slot) === 'accepted') slot++;
  return slot;
}

function tick(a: AcceptorRig): void {
  a.now += 1_000;
  a.step({ kind: 'tick' });
}

function hold(a: AcceptorRig, log: string, held: number): void {
  for (const disk of ['d1', 'd2'])
    a.step({ kind: 'learner', from: 'l', disk, message: { kind: 'held', log, held, agreed: held } });
  tick(a);
}

describe('a log that no learner holds', () => {
  /** The log has slots 0 to 45. */
  function refusing(): AcceptorRig {
    const a = new AcceptorRig({ journalBytes: 10 * MIB, relief: 'retention' });
    expect([fill(a, LOG), vote(a, LOG, 46)]).toEqual([46, 'space']);
    return a;
  }

  test('gets 45 % of the journal, the next one 9 %, and a log that keeps nothing always goes on', () => {
    const a = refusing();
    expect(['b', 'c', 'd', 'e', 'f'].map((log) => fill(a, log))).toEqual([10, 2, 1, 1, 1]);
    expect(fill(new AcceptorRig(), LOG)).toBe(120);
  });

  test('is named in the status, and goes on once learners hold it', () => {
    const a = refusing();
    vote(a, 'longer', 1_000, 'x');
    expect(oldestKept(a.machine, true)).toMatch(new RegExp(`^log "${LOG}".* has used its part`));
    hold(a, LOG, 46);
    expect(oldestKept(a.machine, true)).not.toMatch('has used its part');
    expect(vote(a, LOG, 46)).toBe('accepted');
  });

  test('lets a new leader finish its slots, also in one batch with slots that only other acceptors have', () => {
    const a = refusing();
    expect(a.answer(prepare(classic(2))).kind).toBe('promised');
    expect(vote(a, LOG, 45, 'x y', 2)).toBe('accepted');
    expect(vote(a, LOG, 47, 'z', 2)).toBe('space');
    const message = { kind: 'fetch', log: LOG, from: 47, to: 48, values: true } as const;
    a.step({ kind: 'learner', from: 'l', disk: 'd1', message });
    expect([vote(a, LOG, 47, 'z', 2), vote(a, LOG, 48, 'z', 2)]).toEqual(['accepted', 'space']);
  });

  test('can be ended, which gives its part to the others: the log that ends logs has no limit', () => {
    expect(fill(refusing(), 'retention')).toBe(120);
    const a = refusing();
    for (const disk of ['d1', 'd2']) a.step({ kind: 'learner', from: 'l', disk, message: { kind: 'ended', log: LOG } });
    tick(a);
    expect(fill(a, 'next')).toBe(46);
  });
});

describe('moving votes when little space is left on the disk', () => {
  /** The log has so many values that must stay, and behind them much that is trimmed. Returns how many are written again. */
  function moved(values: number, room: number): number {
    const a = new AcceptorRig();
    for (let slot = 0; slot < values; slot++) vote(a, LOG, slot);
    hold(a, 'other', fill(a, 'other'));
    a.step({ kind: 'room', hasRoom: false, bytes: room });
    a.step({ kind: 'compact', below: values });
    return a.persisted.length;
  }

  test('leaves the last 256 KiB to the command that ends a large log', () => {
    expect([500 * KIB, 600 * KIB, MIB, Infinity].map((room) => moved(90, room))).toEqual([0, 3, 6, 90]);
  });

  test('moves a small log only if all of it fits, with room for floors', () => {
    expect([305 * KIB, 320 * KIB].map((room) => moved(3, room))).toEqual([0, 3]);
  });

  test('writes nothing if the space went while the votes were read', () => {
    const written = (room: number): number => {
      const a = new AcceptorRig();
      const { ballot, batch } = accept(classic(1), 0, VALUE);
      a.ask(accept(ballot, 0, VALUE, 1));
      const moment = { now: a.now, random: 0 };
      const [load] = a.machine.step({ kind: 'compact', below: 1 }, moment);
      if (load?.kind !== 'load') throw new Error('no load');
      a.step({ kind: 'room', hasRoom: false, bytes: room });
      return a.machine.step({ kind: 'loaded', id: load.id, votes: [{ first: 0, ballot, batch }] }, moment).length;
    };
    expect([written(100 * KIB), written(120 * KIB)]).toEqual([0, 1]);
  });
});
