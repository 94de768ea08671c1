// Goal: R9 and R11 at a learner: what is counted, what is handed over, whom it asks for what is missing. Method: one learner
// of three acceptors, votes by hand; beside each rule a count that makes the classic mistake, and learns what is not chosen.
import { describe, expect, test } from '@jest/globals';
import type { ToLearner, Votes } from '#shared/paxos/messages.ts';
import { FETCHES_MAX } from '#shared/paxos/fetches.ts';
import { Learner } from '#shared/paxos/learner.ts';
import type { LearnerEffect, LearnerEvent } from '#shared/paxos/learner-events.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { batch, classic, LOG, votes, words } from '../../support/paxos.ts';

class Rig {
  now = 0;
  readonly learner: Learner;
  constructor(options = {}) {
    this.learner = new Learner(majority(3), 0, { gapMs: 50, ...options });
  }
  step(event: LearnerEvent): LearnerEffect[] {
    return this.learner.step(event, { now: this.now, random: 0 });
  }
  /** Takes votes; returns what is handed over as chosen: `0@1 x y`. */
  vote(from: number, message: Votes): string[] {
    return chosenIn(this.step({ kind: 'acceptor', from, message }));
  }
  tick(ms: number): LearnerEffect[] {
    this.now += ms;
    return this.step({ kind: 'tick' });
  }
}

function chosenIn(effects: readonly LearnerEffect[]): string[] {
  return effects.flatMap((e) => (e.kind === 'chosen' ? [`${e.first}@${e.ballot.round} ${words(e.batch) ?? ''}`] : []));
}

/** `fetch 0,5 from 1` and the like. */
function asked(effects: readonly LearnerEffect[]): string[] {
  return effects.flatMap((e) => {
    if (e.kind === 'fetch')
      return [`fetch ${e.message.from},${e.message.to} of ${e.to}${e.message.values ? ' values' : ''}`];
    if (e.kind === 'finish') return [`finish ${e.from},${e.to}`];
    return e.kind === 'catch-up' ? [`catch-up ${e.from}`] : [];
  });
}

describe('R9: when the proposer has counted a quorum', () => {
  /** An answer that has no votes, and says that slots 0 and 1 were chosen at ballot 2. */
  const named = (r: Rig): string[] => {
    const ends = { from: 0, until: 3, highest: 2, watermark: 2, floor: 0 };
    const message: ToLearner = { kind: 'fetched', log: LOG, ...ends, chosen: [{ ballot: classic(2), from: 0, to: 2 }] };
    return chosenIn(r.step({ kind: 'acceptor', from: 1, message }));
  };

  test('one vote at its ballot is enough, in the slots that it names', () => {
    const r = new Rig();
    expect(r.vote(1, votes(classic(2), 0, 'a b c'))).toEqual([]);
    expect(named(r)).toEqual(['0@2 a b']);
  });

  test('a vote at another ballot is not: it may be for a value that lost', () => {
    const r = new Rig();
    r.vote(0, votes(classic(1), 0, 'x y'));
    expect(named(r)).toEqual([]);
    r.vote(1, votes(classic(2), 0, 'a b'));
    expect(named(r)).toEqual(['0@2 a b']);
  });

  test('a vote without its value is fetched from the acceptor that has it', () => {
    const r = new Rig();
    r.vote(1, votes(classic(2), 0, 'a b', false));
    expect(asked(r.tick(50))).toContain('fetch 0,2 of 1 values');
    expect(named(r)).toEqual([]);
    expect(r.vote(1, votes(classic(2), 0, 'a b'))).toEqual(['0@2 a b']);
  });

  test('its word ends with the configuration (R17)', () => {
    const r = new Rig();
    r.vote(1, votes(classic(2), 0, 'a b', false));
    named(r);
    r.step({ kind: 'configured', quorum: majority(3), source: 0 });
    expect(r.vote(1, votes(classic(2), 0, 'x y'))).toEqual([]);
  });
});

describe('R9: a value is chosen', () => {
  test('when a quorum of distinct acceptors voted for it at one ballot', () => {
    const r = new Rig();
    expect(r.vote(0, votes(classic(1), 0, 'x'))).toEqual([]);
    expect(r.vote(2, votes(classic(1), 0, 'x'))).toEqual(['0@1 x']);
    expect(r.vote(1, votes(classic(1), 0, 'x'))).toEqual([]);
  });

  test('not by one acceptor that is heard twice', () => {
    const r = new Rig();
    for (let i = 0; i < 5; i++) expect(r.vote(1, votes(classic(1), 0, 'x'))).toEqual([]);
  });

  test('not by votes at different ballots, even for the same value', () => {
    const r = new Rig();
    r.vote(0, votes(classic(1), 0, 'x'));
    expect(r.vote(1, votes(classic(2), 0, 'x'))).toEqual([]);
    expect(r.vote(2, votes(classic(1, 2), 0, 'x'))).toEqual([]);
    expect(r.vote(2, votes(classic(2), 0, 'x'))).toEqual(['0@2 x']);
  });

  test('for each slot by itself: batches that overlap are cut', () => {
    const r = new Rig();
    r.vote(0, votes(classic(1), 0, 'a b c'));
    expect(r.vote(1, votes(classic(1), 1, 'b c d'))).toEqual([]);
    expect(r.vote(2, votes(classic(1), 0, 'a'))).toEqual(['0@1 a', '1@1 b c']);
  });

  test('also when only one of the votes carries it', () => {
    const r = new Rig();
    r.vote(1, votes(classic(1), 0, 'x', false));
    expect(r.vote(2, votes(classic(1), 0, 'x', false))).toEqual([]);
    expect(r.vote(0, votes(classic(1), 0, 'x'))).toEqual(['0@1 x']);
  });

  test('control: counting messages, or acceptors without their ballot, learns what no quorum chose', () => {
    const heard = [
      { acceptor: 0, round: 1, value: 'x' },
      { acceptor: 0, round: 1, value: 'x' },
      { acceptor: 1, round: 2, value: 'y' },
    ];
    const byMessages = heard.length >= 2;
    const byAcceptors = new Set(heard.map((v) => v.acceptor)).size >= 2;
    const r = new Rig();
    const learned = heard.flatMap((v) => r.vote(v.acceptor, votes(classic(v.round), 0, v.value)));
    expect([byMessages, byAcceptors, learned]).toEqual([true, true, []]);
  });
});

describe('what must never be seen stops its log, and no other (R9)', () => {
  const stopsIn = (effects: readonly LearnerEffect[]): string[] =>
    effects.flatMap((e) => (e.kind === 'stopped' ? [`${e.log} at ${e.slot}: ${e.why}`] : []));
  const heard = (r: Rig, from: number, message: Votes): string[] =>
    stopsIn(r.step({ kind: 'acceptor', from, message }));

  test('two values chosen in one slot', () => {
    const r = new Rig();
    r.vote(0, votes(classic(1), 1, 'x'));
    r.vote(1, votes(classic(1), 1, 'x'));
    r.vote(1, votes(classic(2), 1, 'y'));
    expect(heard(r, 2, votes(classic(2), 1, 'y'))).toEqual([
      'orders at 0: R9: orders: two values are chosen in slots 1 to 1',
    ]);
  });

  test('two values at one classic ballot', () => {
    const r = new Rig();
    r.vote(0, votes(classic(1), 0, 'x'));
    expect(heard(r, 1, votes(classic(1), 0, 'y'))).toEqual([expect.stringContaining('R9: orders: two values at 1.p1')]);
  });

  test('another learner with another value', () => {
    const r = new Rig();
    r.vote(0, votes(classic(1), 1, 'x'));
    r.vote(1, votes(classic(1), 1, 'x'));
    const other = { kind: 'chosen', log: LOG, first: 1, batch: batch('y'), ballot: classic(2) } as const;
    expect(stopsIn(r.step(other))).toEqual([expect.stringContaining('R9')]);
  });

  test('nothing more is learned of a stopped log, nor asked for; others go on', () => {
    const r = new Rig();
    r.vote(0, votes(classic(1), 0, 'x'));
    r.vote(0, { ...votes(classic(1), 1, 'b'), log: 'other' });
    expect(r.learner.behind).toBe(2);
    r.vote(1, votes(classic(1), 0, 'y'));
    for (const a of [0, 1, 2]) expect(r.vote(a, votes(classic(2), 0, 'x'))).toEqual([]);
    const asks = [r.tick(60), r.tick(400), r.tick(400)].flat().filter((e) => e.kind === 'fetch');
    expect(new Set(asks.map((e) => e.message.log))).toEqual(new Set(['other']));
    expect([...r.learner.status()].map(({ log }) => log)).toEqual(['other']);
    for (const a of [0, 1]) r.vote(a, { ...votes(classic(1), 0, 'a'), log: 'other' });
    expect(r.vote(1, { ...votes(classic(1), 1, 'b'), log: 'other' })).toEqual(['1@1 b']);
  });

  test('only logs with slots that are not applied count as unsettled', () => {
    const r = new Rig();
    const unsettled = (): string[] => [...r.learner.unsettled()].map(({ log }) => log);
    for (const log of [LOG, 'idle']) r.learner.restore(log, 1);
    expect(unsettled()).toEqual([]);
    for (const a of [0, 1]) r.vote(a, votes(classic(1), 1, 'x'));
    expect(unsettled()).toEqual([LOG]);
    r.step({ kind: 'applied', log: LOG, next: 2 });
    expect(unsettled()).toEqual([]);
  });

  test('a log that its store cannot apply is left alone as well', () => {
    const r = new Rig();
    r.vote(0, votes(classic(1), 0, 'x'));
    r.step({ kind: 'stopped', log: LOG });
    expect(r.vote(1, votes(classic(1), 0, 'x'))).toEqual([]);
    expect(asked(r.tick(1_000))).toEqual([]);
  });
});

describe('R11: slots are handed over in order, without gaps', () => {
  test('a slot that is chosen waits for those below it', () => {
    const r = new Rig();
    for (const a of [0, 1]) expect(r.vote(a, votes(classic(1), 1, 'b c'))).toEqual([]);
    expect(r.vote(0, votes(classic(2), 0, 'a'))).toEqual([]);
    expect(r.vote(1, votes(classic(2), 0, 'a'))).toEqual(['0@2 a', '1@1 b c']);
  });

  test('what was handed over stays: later votes for it are nothing', () => {
    const r = new Rig();
    for (const a of [0, 1]) r.vote(a, votes(classic(1), 0, 'a'));
    for (const a of [0, 1, 2]) expect(r.vote(a, votes(classic(3), 0, 'a'))).toEqual([]);
  });

  test('continues after what its store has applied', () => {
    const r = new Rig();
    r.learner.restore(LOG, 2);
    for (const a of [0, 1]) r.vote(a, votes(classic(1), 0, 'a b c'));
    expect(r.learner.seen(LOG)).toBe(3);
    expect([...r.learner.status()][0]?.next).toBe(3);
  });

  test('what another learner has as chosen needs no votes', () => {
    const r = new Rig();
    const event = { kind: 'chosen', log: LOG, first: 0, batch: batch('a b'), ballot: classic(1) } as const;
    expect(chosenIn(r.step(event))).toEqual(['0@1 a b']);
  });

  test('of logs that are not alike each goes its own way', () => {
    const r = new Rig();
    r.vote(0, { ...votes(classic(1), 0, 'a'), log: 'other' });
    expect(r.vote(1, votes(classic(1), 0, 'a'))).toEqual([]);
  });
});

describe('a gap', () => {
  const gap = (): Rig => {
    const r = new Rig();
    for (const a of [0, 1]) r.vote(a, votes(classic(1), 3, 'd'));
    return r;
  };

  test('that closes by itself within gapMs is left alone', () => {
    expect(asked(gap().tick(49))).toEqual([]);
  });

  test('is asked for again: from acceptors, then finished by a proposer, then from other learners, and so on', () => {
    const r = gap();
    expect(asked(r.tick(50))).toEqual(['fetch 0,4 of 0 values', 'fetch 0,4 of 1', 'fetch 0,4 of 2']);
    expect(asked(r.tick(299))).toEqual([]);
    expect(asked(r.tick(1))[0]).toBe('finish 0,4');
    expect(asked(r.tick(300))[0]).toBe('catch-up 0');
    expect(asked(r.tick(300))[0]).toBe('finish 0,4');
    // The acceptor that was asked for values did not help: another one is.
    expect(asked(r.tick(300))).toContain('fetch 0,4 of 1 values');
  });

  test('goes on through everybody who may help while a reader waits all the time, and never grows patient', () => {
    const r = gap();
    const seen: string[] = [];
    for (let ms = 0; ms < 12_000; ms += 100) {
      r.step({ kind: 'wanted', log: LOG, slot: 3 });
      seen.push(...asked(r.tick(100)));
    }
    // Somebody is asked at least every 600 ms, and each kind of help as often as the other.
    for (const what of ['finish 0,4', 'catch-up 0'])
      expect(seen.filter((each) => each === what).length).toBeGreaterThan(4);
    for (const a of [0, 1, 2]) expect(seen).toContain(`fetch 0,4 of ${a} values`);
  });

  test.each([
    ['comes before hundreds of others, of which large values let a few ask at a time, if somebody waits', true, 0],
    ['control: waits for its turn if nobody does', false, 75],
  ])('%s', (_, isWanted, rounds) => {
    const r = new Rig();
    const from = (message: ToLearner): unknown => r.step({ kind: 'acceptor', from: 0, message });
    const head = { highest: 0, watermark: 1, floor: 0 };
    for (const log of [...Array.from({ length: 300 }, (_, i) => `log-${i}`), LOG]) from({ kind: 'head', log, ...head });
    r.now += 50;
    if (isWanted) r.step({ kind: 'wanted', log: LOG, slot: 0 });
    const large = votes(classic(1), 0, 'x'.repeat(3_000));
    for (let round = 0; ; round++) {
      from({ ...large, log: 'log-0' });
      const logs = r.tick(100).flatMap((e) => (e.kind === 'fetch' && e.to === 0 ? [e.message.log] : []));
      if (logs.includes(LOG)) return expect(round).toBe(rounds);
      for (const log of logs) from({ kind: 'fetched', log, from: 0, until: 1, ...head });
    }
  });

  describe('among hundreds', () => {
    const head = { highest: 0, watermark: 1, floor: 0 };
    const fetching = (r: Rig, ms = 20): string[] =>
      r.tick(ms).flatMap((e) => (e.kind === 'fetch' && e.to === 0 ? [e.message.log] : []));
    function crowded(acceptors: readonly number[]): Rig {
      const r = new Rig();
      for (const log of [...Array.from({ length: 300 }, (_, i) => `log-${i}`), LOG])
        for (const from of acceptors) r.step({ kind: 'acceptor', from, message: { kind: 'head', log, ...head } });
      r.now += 50;
      return r;
    }

    test('waits until earlier requests have their values', () => {
      const r = crowded([0, 1, 2]);
      const [log = '', ...others] = fetching(r);
      expect([others.length, fetching(r)]).toEqual([47, []]);
      const message = { kind: 'fetched', log, from: 0, until: 1, ...head } as const;
      r.step({ kind: 'acceptor', from: 2, message });
      expect(fetching(r)).toEqual([]);
      r.step({ kind: 'acceptor', from: 0, message });
      expect(fetching(r)).toEqual(['log-48']);
    });

    test('gets the place of a log that has stopped or was ended since it asked', () => {
      const r = crowded([0, 1]);
      fetching(r);
      r.step({ kind: 'stopped', log: 'log-0' });
      const message = { kind: 'fetched', log: 'log-0', from: 0, until: 1, ...head } as const;
      for (const from of [0, 1]) r.step({ kind: 'acceptor', from, message });
      r.step({ kind: 'ended', log: 'log-1' });
      expect(fetching(r)).toEqual(['log-48', 'log-49']);
    });

    test('waits no longer for acceptors that have fallen silent', () => {
      const r = crowded([0, 1]);
      expect([20, 3_999, 1, 20].map((ms) => fetching(r, ms).length)).toEqual([48, 0, 64, 64]);
    });

    test('finds a place at the acceptors at once if somebody waits for it', () => {
      const r = crowded([0, 1, 2]);
      const before = [...fetching(r), ...fetching(r)];
      r.step({ kind: 'wanted', log: LOG, slot: 0 });
      expect(before.length).toBeLessThan(FETCHES_MAX);
      expect(fetching(r)).toEqual([LOG]);
    });

    test('does not wait for answers of an acceptor that is not heard', () => {
      const r = crowded([1]);
      expect([fetching(r).length, fetching(r).length]).toEqual([64, 64]);
    });
  });

  test('in a slot that is chosen is finished too, where its acceptors have voted again at different ballots since', () => {
    const r = new Rig();
    const value = votes(classic(1), 0, 'a');
    for (const a of [0, 1]) r.vote(a, { ...value, batch: undefined });
    r.vote(0, votes(classic(2), 0, 'a'));
    r.vote(1, votes(classic(3), 0, 'a'));
    const seen: string[] = [];
    for (let ms = 0; ms < 2_000; ms += 50) seen.push(...asked(r.tick(50)));
    expect(seen).toContain('finish 0,1');
  });

  test('is closed by the votes that come back', () => {
    const r = gap();
    r.tick(50);
    r.vote(0, votes(classic(1), 0, 'a b c'));
    expect(r.vote(2, votes(classic(1), 0, 'a b c', false))).toEqual(['0@1 a b c', '3@1 d']);
    expect(r.learner.behind).toBe(0);
    expect(asked(r.tick(10_000))).toEqual([]);
  });

  test('is seen from a head, a watermark, another learner or a reader as well', () => {
    const head = { kind: 'head', log: LOG, highest: 4, watermark: 2, floor: 0 } as const;
    const causes: LearnerEvent[] = [
      { kind: 'acceptor', from: 0, message: head },
      { kind: 'known', log: LOG, next: 5 },
      { kind: 'wanted', log: LOG, slot: 4 },
    ];
    for (const cause of causes) {
      const r = new Rig();
      r.step(cause);
      expect(asked(r.tick(50))[0]).toBe('fetch 0,5 of 0 values');
    }
  });

  test('below the floor is copied from another learner, not from acceptors', () => {
    const r = new Rig();
    r.step({
      kind: 'acceptor',
      from: 0,
      message: { kind: 'head', log: LOG, highest: 9, watermark: 8, floor: 6 },
    });
    expect(asked(r.tick(50))).toEqual(['catch-up 0']);
    expect(r.learner.waitsFor(LOG)).toBe('slot 0 is below the floor 6: another learner must give it');
    r.step({ kind: 'applied', log: LOG, next: 7 });
    expect(asked(r.tick(300))).toContain('fetch 7,10 of 0 values');
  });

  test('that no learner fills makes it ask the acceptors again, since some may not have trimmed yet', () => {
    const r = new Rig();
    const head = { kind: 'head', log: LOG, highest: 9, watermark: 8, floor: 6 } as const;
    r.step({ kind: 'acceptor', from: 0, message: head });
    const asksAcceptor = (): boolean => asked(r.tick(10_000)).includes('fetch 0,10 of 0 values');
    expect(Array.from({ length: 5 }, asksAcceptor)).toEqual([false, false, false, false, true]);
  });

  test('says what it waits for', () => {
    const r = new Rig();
    r.vote(1, votes(classic(3), 0, 'x'));
    expect(r.learner.waitsFor(LOG)).toBe(
      'slot 0 has 1 of 3 votes at ballot 3.p1.aaaaaaaa; quorum is majority: any 2 of 3',
    );
  });
});

describe('R14: what does not fit', () => {
  test('is not kept, and is fetched when its turn comes', () => {
    const r = new Rig({ windowSlots: 4 });
    for (const a of [0, 1]) expect(r.vote(a, votes(classic(1), 4, 'e f'))).toEqual([]);
    for (const a of [0, 1]) r.vote(a, votes(classic(1), 0, 'a b c d'));
    expect([...r.learner.status()][0]?.next).toBe(4);
    r.step({ kind: 'applied', log: LOG, next: 4 });
    expect(asked(r.tick(0))[0]).toBe('fetch 4,6 of 0 values');
  });

  test('in bytes either; the next slot is always taken', () => {
    const r = new Rig({ windowBytes: 8 });
    r.vote(0, votes(classic(1), 1, 'x'.repeat(20)));
    for (const a of [0, 1]) r.vote(a, votes(classic(1), 2, 'never-kept'));
    r.vote(0, votes(classic(1), 0, 'a'));
    expect(r.vote(1, votes(classic(1), 0, 'a'))).toEqual(['0@1 a']);
    expect(r.vote(1, votes(classic(1), 1, 'x'.repeat(20), false))).toHaveLength(1);
    expect(asked(r.tick(50))[0]).toBe('fetch 2,3 of 0 values');
  });

  test('over all logs either: one that cannot go on leaves others their next slot, and gives its room back', () => {
    const r = new Rig({ heldBytes: 8_000 });
    const of = (log: string, first: number, text: string): Votes => ({ ...votes(classic(1), first, text), log });
    // Only one acceptor is heard.
    r.vote(0, of('stuck', 0, 'x'.repeat(9_000)));
    for (const a of [0, 1]) r.vote(a, of('b', 1, 'late'));
    r.vote(0, of('b', 0, 'a'));
    expect(r.vote(1, of('b', 0, 'a'))).toEqual(['0@1 a']);
    r.step({ kind: 'ended', log: 'stuck' });
    for (const a of [0, 1]) r.vote(a, of('b', 2, 'c'));
    r.vote(0, of('b', 1, 'late'));
    expect(r.vote(1, of('b', 1, 'late'))).toEqual(['1@1 late', '2@1 c']);
  });
});

describe('what another learner has as chosen', () => {
  test('may replace the log by less than was learned: the rest is learned again', () => {
    const r = new Rig();
    for (const a of [0, 1]) r.vote(a, votes(classic(1), 0, 'a b c d e f'));
    r.step({ kind: 'applied', log: LOG, next: 3 });
    r.step({ kind: 'stopped', log: LOG });
    r.step({ kind: 'replaced', log: LOG, next: 4 });
    expect(asked(r.tick(50))[0]).toBe('fetch 4,6 of 0 values');
    r.vote(0, votes(classic(1), 4, 'e f'));
    expect(r.vote(1, votes(classic(1), 4, 'e f'))).toEqual(['4@1 e f']);
  });

  const told = (r: Rig, first: number, text: string): string[] =>
    chosenIn(r.step({ kind: 'chosen', log: LOG, first, batch: batch(text), ballot: classic(7) }));

  test('is handed over from the first slot that is missing, once, and not across a gap (R11)', () => {
    const r = new Rig();
    for (const a of [0, 1]) r.vote(a, votes(classic(1), 0, 'a'));
    r.step({ kind: 'acceptor', from: 0, message: { kind: 'head', log: LOG, highest: 3, watermark: 0, floor: 0 } });
    expect(told(r, 3, 'd')).toEqual([]);
    expect(told(r, 0, 'a b')).toEqual(['1@7 b']);
    expect(told(r, 0, 'a b')).toEqual([]);
    expect(told(r, 1, 'b c')).toEqual(['2@7 c', '3@7 d']);
  });

  test('takes the place of votes for another value that no quorum cast; of a chosen one it must be the same (R9)', () => {
    const r = new Rig();
    r.vote(0, votes(classic(1), 0, 'other'));
    expect(told(r, 0, 'x')).toEqual(['0@7 x']);
    const t = new Rig();
    for (const a of [0, 1]) t.vote(a, votes(classic(1), 1, 'y'));
    expect(t.step({ kind: 'chosen', log: LOG, first: 1, batch: batch('z'), ballot: classic(7) })).toContainEqual({
      kind: 'stopped',
      log: LOG,
      slot: 0,
      why: 'R9: orders: another learner has another value in slots 1 to 1',
    });
    const s = new Rig();
    for (const a of [0, 1]) s.vote(a, votes(classic(1), 1, 'y'));
    for (const a of [0, 1]) s.vote(a, votes(classic(2), 2, 'w', false));
    expect(told(s, 0, 'x y w')).toEqual(['0@7 x', '1@7 y', '2@7 w']);
  });

  test('and votes in a slot above a gap wait for the gap', () => {
    const r = new Rig();
    for (const a of [0, 1]) r.vote(a, votes(classic(1), 2, 'c'));
    expect(r.vote(0, votes(classic(1), 0, 'a b'))).toEqual([]);
    expect(r.vote(2, votes(classic(1), 0, 'a'))).toEqual(['0@1 a']);
    expect(r.vote(2, votes(classic(1), 1, 'b'))).toEqual(['1@1 b', '2@1 c']);
  });
});

describe('R14: while large values arrive', () => {
  /** Twenty logs have a chosen slot whose value has not arrived, and another log gets a value of so many bytes every 100 ms. */
  function behind(bytes: number) {
    const r = new Rig();
    for (let i = 0; i < 20; i++)
      for (const acceptor of [1, 2]) r.vote(acceptor, { ...votes(classic(1), 0, 'x', false), log: `log-${i}` });
    let slot = 0;
    /** The logs of all requests for values in so many milliseconds. */
    const pass = (ms: number): string[] =>
      Array.from({ length: ms / 100 }).flatMap(() => {
        const vote = votes(classic(1), slot++, 'x'.repeat(bytes));
        for (const acceptor of [0, 1]) r.vote(acceptor, vote);
        return r.tick(100).flatMap((e) => (e.kind === 'fetch' && e.message.values ? [e.message.log] : []));
      });
    return { r, pass };
  }
  const LARGE = 100_000;

  test('only four logs ask for values, and none twice; while small ones arrive, all ask again and again', () => {
    expect(behind(LARGE).pass(3_000)).toEqual(['log-0', 'log-1', 'log-2', 'log-3']);
    expect(behind(10).pass(3_000).length).toBeGreaterThan(100);
  });

  test('values that a proposer paces count as large, although one message has less than 64 KiB of them', () => {
    expect(behind(60_000).pass(3_000)).toHaveLength(4);
  });

  test('the next log asks when the acceptor that was asked for values has answered, not when another one has', () => {
    const { r, pass } = behind(LARGE);
    pass(100);
    const message = { kind: 'fetched', log: 'log-0', from: 0, until: 1, highest: 0, watermark: 0, floor: 0 } as const;
    r.step({ kind: 'acceptor', from: 2, message });
    expect(pass(100)).toEqual([]);
    r.step({ kind: 'acceptor', from: 1, message });
    expect(pass(100)).toEqual(['log-4']);
  });

  test('requests that are lost hold up nobody for long', () => {
    const { r, pass } = behind(LARGE);
    expect(pass(4_100)).toHaveLength(8);
    r.step({ kind: 'acceptor-down', acceptor: 1 });
    expect(pass(100)).toHaveLength(4);
    expect(new Set(r.tick(2_000).flatMap((e) => (e.kind === 'fetch' ? [e.message.log] : []))).size).toBe(20);
  });
});

test('the floor of a log is the greatest that an acceptor has named', () => {
  const r = new Rig();
  for (const [from, floor] of [6, 0].entries())
    r.step({ kind: 'acceptor', from, message: { kind: 'head', log: LOG, highest: 9, watermark: 8, floor } });
  expect(r.learner.floor(LOG)).toBe(6);
});

test('slots that only another learner has named are copied from it', () => {
  const r = new Rig();
  r.step({ kind: 'known', log: LOG, next: 3 });
  expect(Array.from({ length: 3 }, () => asked(r.tick(1_000))).flat()).toContain('catch-up 0');
  const given = r.step({ kind: 'chosen', log: LOG, first: 0, batch: batch('a b c'), ballot: classic(1) });
  expect(chosenIn(given)).toEqual(['0@1 a b c']);
});

test('R14: a tick looks at a part of the logs that are behind, and each gets its turn', () => {
  const learner = new Learner(majority(3), 0);
  const logs = Array.from({ length: 5_000 }, (_, i) => String(i));
  for (const log of logs) learner.step({ kind: 'known', log, next: 1 }, { now: 0, random: 0 });
  const tick = { kind: 'tick', full: logs.slice(0, -1) } as const;
  const asks = (): boolean => learner.step(tick, { now: 1_000, random: 0 }).some(({ kind }) => kind === 'fetch');
  expect([asks(), asks(), asks()]).toEqual([false, false, true]);
});

test('R17: a new configuration forgets how far the old acceptors said that a stopped log reaches', () => {
  const r = new Rig();
  r.step({ kind: 'acceptor', from: 0, message: { kind: 'head', log: LOG, highest: 6, watermark: 7, floor: 0 } });
  r.step({ kind: 'stopped', log: LOG });
  expect([[...r.learner.unsettled()], r.learner.seen(LOG)]).toEqual([[], 7]);
  r.step({ kind: 'configured', quorum: majority(3), source: 0 });
  expect(r.learner.seen(LOG)).toBe(0);
});
