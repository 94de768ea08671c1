// Goal: what an acceptor keeps, says to learners and people, and may forget (R10), to the slot and the record: the head of a
// segment, the end of pages, the trim floor, what is written again. Method: one acceptor, messages by hand.
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test } from '@jest/globals';
import type { AcceptorEffect, AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { BALLOT_ZERO } from '#shared/paxos/ballot.ts';
import type { AcceptorRecord, FromAcceptor } from '#shared/paxos/messages.ts';
import { keptFor } from '../../../services/acceptor/grpc/status.ts';
import { Prng } from '../../support/prng.ts';
import { AcceptorRig, accept, batch, classic, LOG, owner, prepare, words } from '../../support/paxos.ts';
import { collectGarbage } from '../../support/garbage.ts';

/** An acceptor that knows only what stands at the head of a segment of this one's journal. */
function fromHead(a: AcceptorRig): AcceptorRig {
  const bare = new AcceptorRig();
  for (const record of a.machine.state.head()) bare.machine.state.restore(record, undefined);
  return bare;
}

function reason(reply: FromAcceptor): string {
  return reply.kind === 'rejected' ? reply.reason : reply.kind;
}

function held(a: AcceptorRig, disk: string, slots: number, agreed = slots, log = LOG): void {
  a.step({ kind: 'learner', from: 'learner', disk, message: { kind: 'held', log, held: slots, agreed } });
}

/** Time for the acceptor to look what may be trimmed; returns what it did. */
function trim(a: AcceptorRig): AcceptorEffect[] {
  a.now += 1_000;
  return a.step({ kind: 'tick' });
}

describe('the head of a segment', () => {
  test('carries the greatest ballot of any vote, below which nothing is promised when the votes are gone (R1)', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(2)));
    a.ask(accept(classic(6, 2), 0, 'x'));
    expect(reason(fromHead(a).answer(prepare(classic(5))))).toBe('ballot');
    expect(reason(fromHead(a).answer(prepare(classic(6, 2))))).toBe('promised');
    expect([...a.machine.state.head()]).toEqual([expect.objectContaining({ voted: classic(6, 2), highest: 0 })]);
  });

  test('does not stand for a vote that a crash kept from the journal: its slot would get a no-op, even that of a decree', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(2), 0, 'x'));
    // The head is written while the vote is still queued.
    const promised = fromHead(a).promise(prepare(classic(3)));
    expect([promised.highest, promised.votes]).toEqual([-1, []]);
  });

  test('keeps the end of what is chosen when the votes are gone', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(2), 0, 'x'));
    a.ask({ ...accept(classic(2), 1, 'y'), watermark: 1 });
    const promised = fromHead(a).promise(prepare(classic(3)));
    expect([promised.highest, promised.watermark]).toEqual([0, 1]);
  });

  test('and a later floor leave the log ending where it did, though the votes above its watermark are gone', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(2), 0, 'x y z'));
    const again = fromHead(a);
    again.machine.state.restore({ kind: 'floor', log: LOG, floor: 3 }, 1);
    expect(again.promise(prepare(classic(3)))).toMatchObject({ highest: 2, watermark: 3, floor: 3 });
  });

  test('of a log without votes names no ballot of a vote', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(2)));
    expect([...a.machine.state.head()]).toEqual([
      {
        kind: 'log',
        log: LOG,
        promised: classic(2),
        state: 'led',
        highest: -1,
        voted: undefined,
        watermark: 0,
        floor: 0,
      },
    ]);
    expect(reason(fromHead(a).answer(accept(classic(2), 0, 'x')))).toBe('accepted');
  });

  test('and older promises in any order behind it leave the greatest one, and who leads', () => {
    const records: AcceptorRecord[] = [
      { kind: 'promise', log: LOG, ballot: classic(7), lead: true },
      { kind: 'promise', log: LOG, ballot: classic(5, 2), lead: false },
      { kind: 'promise', log: LOG, ballot: classic(7), lead: false },
      { kind: 'resign', log: LOG, ballot: classic(5, 2) },
    ];
    const state = (kept: readonly AcceptorRecord[]): unknown => {
      const a = new AcceptorRig({}, kept);
      return [...a.machine.state.status()].map((s) => [s.promised, s.state]);
    };
    expect(state(records)).toEqual([[classic(7), 'led']]);
    expect(state([...records, { kind: 'resign', log: LOG, ballot: classic(7) }])).toEqual([[classic(7), 'closed']]);
    expect(state([{ kind: 'promise', log: LOG, ballot: classic(7), lead: false }])).toEqual([[classic(7), 'closed']]);
  });

  test('holds no vote: a vote there is a mistake of the journal (R6)', () => {
    const a = new AcceptorRig();
    expect(() => {
      a.machine.state.restore(
        { kind: 'vote', log: LOG, ballot: classic(1), first: 0, batch: batch('x'), watermark: 0 },
        undefined,
      );
    }).toThrow('R6: a vote at the head of a segment');
  });
});

describe('the floor', () => {
  function voted(): AcceptorRig {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b c d e f'));
    return a;
  }

  test('is what the second best learner disk holds and agreed on, whichever is less, in whatever order they speak', () => {
    for (const order of [
      [0, 1, 2],
      [2, 1, 0],
      [1, 0, 2],
      [0, 2, 1],
    ]) {
      const a = voted();
      const reports = [
        ['disk-1', 6, 5],
        ['disk-2', 3, 6],
        ['disk-3', 6, 1],
      ] as const;
      for (const i of order) {
        const [disk, slots, agreed] = reports[i]!;
        held(a, disk, slots, agreed);
      }
      expect(trim(a)).toContainEqual({ kind: 'persist', record: { kind: 'floor', log: LOG, floor: 3 } });
    }
  });

  test('is looked at once per trim interval, and told to people', () => {
    const a = voted();
    trim(a);
    for (const disk of ['disk-1', 'disk-2']) held(a, disk, 4);
    a.now += 999;
    expect(a.step({ kind: 'tick' })).toEqual([]);
    a.now += 1;
    expect(a.step({ kind: 'tick' })).toContainEqual({ kind: 'note', note: { kind: 'trimmed', log: LOG, floor: 4 } });
    expect([...a.machine.state.status()][0]?.holders).toEqual([
      { disk: 'disk-1', held: 4, agreed: 4 },
      { disk: 'disk-2', held: 4, agreed: 4 },
    ]);
  });

  test('of one log frees nothing of the journal that another log still needs', () => {
    const a = new AcceptorRig();
    a.ask({ ...accept(classic(1), 0, 'x y'), log: 'other' });
    a.ask(accept(classic(1), 0, 'a b'));
    for (const disk of ['disk-1', 'disk-2']) held(a, disk, 2);
    expect(trim(a).filter((e) => e.kind === 'trim')).toEqual([]);
    for (const disk of ['disk-1', 'disk-2']) held(a, disk, 2, 2, 'other');
    expect(trim(a).filter((e) => e.kind === 'trim')).toEqual([{ kind: 'trim', below: a.records.length }]);
    // Nothing new is free: nothing is said.
    expect(trim(a)).toEqual([]);
  });
});

describe('what leaves an acceptor', () => {
  test('a vote is told to learners with its value and the watermark, and to people', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'x y', 1));
    const all = batch('x y');
    expect(a.effects).toEqual([
      {
        kind: 'persist',
        record: { kind: 'vote', log: LOG, ballot: classic(1), first: 0, batch: all, watermark: 1 },
      },
      {
        kind: 'publish',
        votes: { kind: 'votes', log: LOG, ballot: classic(1), first: 0, count: 2, batch: all, watermark: 1 },
      },
      {
        kind: 'note',
        note: { kind: 'voted', log: LOG, ballot: classic(1), first: 0, count: 2, bytes: all.bytes.length },
      },
      {
        kind: 'reply',
        to: 'stream',
        message: { kind: 'accepted', log: LOG, ballot: classic(1), first: 0, count: 2 },
      },
    ]);
  });

  test('a watermark that is told with a vote never falls', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'x y', 2));
    a.ask(accept(classic(1), 2, 'z', 0));
    expect(a.persisted).toEqual([expect.objectContaining({ kind: 'vote', watermark: 2 })]);
    a.ask({ kind: 'tell', log: LOG, watermark: 1 });
    expect([...a.machine.state.status()][0]?.watermark).toBe(2);
    expect(a.step({ kind: 'proposer', from: 's', owner: owner(1), message: { kind: 'tell', log: 'no', watermark: 9 } }))
      // A log that nobody voted in is not made by being told of.
      .toEqual([]);
  });

  test('a promise and a reject are told to people, with why', () => {
    const a = new AcceptorRig();
    a.ask(prepare(classic(4), { purpose: 'decree' }));
    expect(a.effects).toContainEqual({
      kind: 'note',
      note: { kind: 'promised', log: LOG, ballot: classic(4), purpose: 'decree' },
    });
    a.ask(accept(classic(3), 0, 'x'));
    expect(a.effects).toContainEqual({
      kind: 'note',
      note: {
        kind: 'rejected',
        phase: 'accept',
        log: LOG,
        reason: 'ballot',
        ballot: classic(3),
        promised: classic(4),
      },
    });
  });

  test('a reject for a log that is not there says how such a log stands: open, without a promise or a vote', () => {
    const a = new AcceptorRig({ logsMax: 0 });
    expect(a.answer(accept(classic(3), 0, 'x'))).toEqual({
      kind: 'rejected',
      log: LOG,
      ballot: classic(3),
      first: 0,
      reason: 'logs',
      promised: BALLOT_ZERO,
      state: 'open',
      leader: undefined,
      highest: -1,
      watermark: 0,
      floor: 0,
    });
  });

  test('a learner that joins hears the head of every log', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'x y', 1));
    expect(a.step({ kind: 'learner-joined', from: 'learner', disk: 'disk-9' })).toEqual([
      {
        kind: 'reply-learner',
        to: 'learner',
        message: { kind: 'head', log: LOG, highest: 1, watermark: 1, floor: 0 },
      },
    ]);
  });

  test('a learner that reads a log beyond its end, or one that is not there, is told so', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'x y'));
    const fetch = (log: string, from: number, to: number): string[] =>
      a
        .step({ kind: 'learner', from: 'l', disk: 'd', message: { kind: 'fetch', log, from, to, values: true } })
        .flatMap((e) => (e.kind === 'reply-learner' ? [e.message] : []))
        .map((m) => (m.kind === 'votes' ? `${m.first} ${words(m.batch) ?? ''}` : JSON.stringify(m)));
    const end = (log: string, from: number, until: number, highest: number): string =>
      JSON.stringify({ kind: 'fetched', log, from, until, highest, watermark: 0, floor: 0 });
    expect(fetch(LOG, 0, 1)).toEqual(['0 x', end(LOG, 0, 1, 1)]);
    expect(fetch(LOG, 2, 9)).toEqual([end(LOG, 2, 9, 1)]);
    expect(fetch('none', 0, 9)).toEqual([end('none', 0, 9, -1)]);
  });
});

describe('the end of a page (R10)', () => {
  test('is named where votes above it were not asked for, and only there', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b c d'));
    const until = (to: number | undefined, from = 0): number | undefined =>
      a.promise(prepare(classic(5), { from, to, purpose: 'finish' })).until;
    expect([until(3), until(4), until(5), until(undefined)]).toEqual([3, undefined, undefined, undefined]);
    expect([until(2, 3), until(4, 3)]).toEqual([3, undefined]);
  });
});

describe('the end of a page that is full (R10)', () => {
  test('is where the next vote begins, also where fewer slots were asked for than are voted', () => {
    const a = new AcceptorRig({ pageBytes: 1 });
    for (let slot = 0; slot < 5; slot++) a.ask(accept(classic(1), slot, 'x'));
    for (const to of [2, 4, undefined]) {
      const page = a.promise(prepare(classic(5), { to, purpose: 'finish' }));
      expect([page.votes.map((v) => v.first), page.until]).toEqual([[0], 1]);
    }
  });
});

describe('votes that are written again', () => {
  const rewritten = (a: AcceptorRig, below: number): string[] => {
    a.compact(below);
    return a.persisted.map((r) => (r.kind === 'vote' ? `${r.log} ${r.first} ${words(r.batch) ?? ''}` : r.kind));
  };

  test('are those of logs whose oldest vote stands below what the journal wants to free, and no others', () => {
    const a = new AcceptorRig();
    a.ask({ ...accept(classic(1), 0, 'x y'), log: 'old' });
    a.ask(accept(classic(1), 0, 'a b'));
    expect(rewritten(a, 0)).toEqual([]);
    expect(rewritten(a, 1)).toEqual(['old 0 x y']);
    expect(rewritten(a, 2)).toEqual([`${LOG} 0 a b`]);
    expect(rewritten(a, 2)).toEqual([]);
    // Written again, they can be written again.
    expect(rewritten(a, 1_000)).toEqual(['old 0 x y', `${LOG} 0 a b`]);
    expect(rewritten(a, 2)).toEqual([]);
    // Nobody is told: they are the same votes. They are found where they stand now.
    expect(a.effects).toEqual([]);
    a.ask({ kind: 'tell', log: 'old', watermark: 2 });
    const page = a.promise({ ...prepare(classic(3)), log: 'old' });
    expect(page.votes.map((v) => words(v.batch))).toEqual(['x y']);
  });

  test('of a log that was never voted in are none', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(1)));
    expect(rewritten(a, 9)).toEqual([]);
  });

  /** A proposer's load is under way, and the votes that it reads are written again. */
  function movedDuringLoad() {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b', 2));
    const moment = { now: a.now, random: 0 };
    const votes = [{ first: 0, ballot: classic(1), batch: batch('a b') }];
    const message = prepare(classic(2), { purpose: 'decree' });
    const asked = a.machine.step({ kind: 'proposer', from: 'p', owner: classic(2), message }, moment).at(-1);
    const [moved] = a.beginCompaction(1);
    if (asked?.kind !== 'load' || moved?.kind !== 'load') throw new Error('no loads');
    a.machine.step({ kind: 'loaded', id: moved.id, votes }, moment);
    return { a, moment, votes, asked };
  }

  test('do not make a proposer wait for another read while their old place is still there', () => {
    const { a, moment, votes, asked } = movedDuringLoad();
    const [reply] = a.machine.step({ kind: 'loaded', id: asked.id, votes }, moment);
    expect(reply).toMatchObject({ message: { kind: 'promised', votes: [{ first: 0, ballot: classic(1) }] } });
  });

  test('while a proposer waits for them are read once more if their old place may be gone (R10)', () => {
    const { a, moment, votes, asked } = movedDuringLoad();
    expect(trim(a)).toEqual([{ kind: 'trim', below: 2 }]);
    // The segment with the old votes was trimmed, so the first load finds nothing.
    const [again, ...others] = a.machine.step({ kind: 'loaded', id: asked.id, votes: [] }, moment);
    expect(others).toEqual([]);
    if (again?.kind !== 'load') throw new Error(`${String(again?.kind)} instead of another load`);
    const [reply] = a.machine.step({ kind: 'loaded', id: again.id, votes }, moment);
    expect(reply).toMatchObject({ message: { kind: 'promised', votes: [{ first: 0, ballot: classic(1) }] } });
  });

  test('leave out a slot that got another vote while they were read, and are not read again for that (R10)', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b c', 3));
    const moment = { now: a.now, random: 0 };
    const [load] = a.beginCompaction(1);
    if (load?.kind !== 'load') throw new Error('no load');
    a.ask(accept(classic(2), 1, 'B'));
    const votes = [{ first: 0, ballot: classic(1), batch: batch('a b c') }];
    expect(a.machine.step({ kind: 'loaded', id: load.id, votes }, moment)).toMatchObject([
      { record: { first: 0, batch: batch('a') } },
      { record: { first: 2, batch: batch('c') } },
    ]);
  });

  test.each([
    ['all of them', 8_192, 3_000],
    ['as many as leave room for the command that ends a log', 900, 634],
  ])('if later votes have split a few records into thousands: %s', (_, kib, count) => {
    const [a, large] = [new AcceptorRig(), 'x'.repeat(1024 * 1024)];
    for (let first = 0; first < 6_000; first += 1_000)
      a.ask(accept(classic(1), first, 'a '.repeat(1_000).trim(), first + 1_000));
    for (let round = 1; round < 3; round++) a.ask({ ...accept(classic(round), 0, large), log: 'freed' });
    for (let slot = 1; slot < 6_000; slot += 2) a.ask(accept(classic(slot + 1), slot, 'b'));
    a.setRoom(true, kib * 1024);
    a.compact(6);
    expect(a.persisted).toHaveLength(count);
  });

  test('stay where they are if their load is given up, and go no further than the floor that rose during the next', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b c', 3));
    const moment = { now: a.now, random: 0 };
    const loadId = (): number => (a.beginCompaction(1)[0] as { id: number }).id;
    expect(a.machine.step({ kind: 'loaded', id: loadId(), votes: undefined }, moment)).toEqual([]);
    const id = loadId();
    a.hold(2);
    const votes = [{ first: 0, ballot: classic(1), batch: batch('a b c') }];
    expect(a.machine.step({ kind: 'loaded', id, votes }, moment)).toMatchObject([
      { record: { first: 2, batch: batch('c') } },
    ]);
  });

  test('are only those of the oldest pieces, also if a proposer has spread their slots among all others', () => {
    const a = new AcceptorRig();
    // Each piece has three slots, 500 apart, and ends with a large value.
    const large = 'x'.repeat(300_000);
    for (let slot = 0; slot < 40; slot++)
      for (const [part, value] of ['a', 'b', large].entries())
        a.ask(accept(classic(1), 500 * part + slot, value, 1_100));
    for (let round = 1; round < 40; round++) a.ask({ ...accept(classic(round), 0, large), log: 'freed' });
    a.compact(30);
    const slots = a.persisted.map((record) => (record.kind === 'vote' ? record.first % 500 : NaN));
    expect([slots.length, Math.max(...slots)]).toEqual([30, 9]);
    expect(trim(a)).toEqual([{ kind: 'trim', below: 30 }]);
  });

  test.each([1, 2, 3])(
    'are the latest ones after any votes, also for a start from the trimmed journal (seed %i)',
    (seed) => {
      const [a, random] = [new AcceptorRig(), new Prng(seed)];
      const below = (count: number): number => Math.floor(random.next() * count);
      const latest: Record<number, string> = {};
      let trimmed = 0;
      for (let round = 1; round < 300; round++) {
        const [first, value] = [below(60), String(round)];
        const values = Array.from({ length: 1 + below(5) }, (_, at) => (latest[first + at] = value));
        a.ask(accept(classic(round), first, values.join(' '), round < 100 ? 0 : first));
        // A megabyte of another log ends the piece.
        if (below(2) === 0) a.ask({ ...accept(classic(round), 0, 'x'.repeat(1024 * 1024)), log: 'other' });
        if (below(30) === 0) a.compact(a.records.length);
        for (const effect of trim(a)) if (effect.kind === 'trim') trimmed = effect.below;
      }
      const [again, found] = [new AcceptorRig({}, a.records.slice(trimmed)), {} as typeof latest];
      for (let from: number | undefined = 0; from !== undefined;) {
        const page = again.promise(prepare(classic(300), { from, purpose: 'finish' }));
        for (const vote of page.votes)
          for (const [at, word] of words(vote.batch)!.split(' ').entries()) found[vote.first + at] = word;
        from = page.until;
      }
      expect([found, trimmed > 300]).toEqual([latest, true]);
    },
  );

  test('are read back from the journal once, although they are asked for again meanwhile', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b', 2));
    const moment = { now: a.now, random: 0 };
    const first = a.beginCompaction(1);
    expect(first.map((e) => e.kind)).toEqual(['load']);
    expect(a.beginCompaction(1)).toEqual([]);
    const [load] = first;
    if (load?.kind !== 'load') throw new Error('no load');
    const votes = [{ first: 0, ballot: classic(1), batch: batch('a b') }];
    const done = a.machine.step({ kind: 'loaded', id: load.id, votes }, moment);
    expect(done.map((e) => (e.kind === 'persist' ? e.record.kind : e.kind))).toEqual(['vote']);
    // An answer that comes twice, or that nobody asked for, is nothing.
    expect(a.machine.step({ kind: 'loaded', id: load.id, votes }, moment)).toEqual([]);
  });
});

describe('an Accept for slots whose large votes are only in the journal', () => {
  const LARGE = 'x'.repeat(1024 * 1024);
  const SMALL = 'a '.repeat(20).trim();
  /** Slot 30 has a vote at ballot 3, so an Accept at 2 must look at the old votes. */
  function withOldVotes(ballotOf: (slot: number) => number): AcceptorRig {
    const a = new AcceptorRig();
    for (let slot = 0; slot < 20; slot++) a.ask(accept(classic(ballotOf(slot)), slot, LARGE, slot + 1));
    a.ask(accept(classic(3), 30, 'z'));
    return a;
  }

  test.each([
    ['is refused after the first read that shows a conflict', () => 2, 'conflict', 1],
    ['is refused for a conflict in the last slot (R2)', (slot: number) => (slot < 19 ? 1 : 2), 'conflict', 10],
    ['is refused for a higher ballot in the last slot (R2)', (slot: number) => (slot < 19 ? 1 : 3), 'ballot', 10],
    ['gets its vote if all are of lower ballots', () => 1, 'accepted', 10],
  ])('%s', (_, ballotOf, answer, loads) => {
    const a = withOldVotes(ballotOf);
    expect([reason(a.answer(accept(classic(2), 0, SMALL))), a.loads]).toEqual([answer, loads]);
  });

  test.each([
    ['is no new vote if every read shows that it has been given', 0, 0],
    ['is a new vote if the first read shows a slot without it (control)', 1, 1],
  ])('%s', (_, lowest, written) => {
    const a = new AcceptorRig();
    for (let slot = lowest; slot < 20; slot++) {
      a.ask(accept(classic(2), slot, 'a', slot + 1));
      a.ask({ ...accept(classic(2), slot, LARGE), log: 'between' });
    }
    expect([reason(a.answer(accept(classic(2), 0, SMALL))), a.loads, a.persisted.length]).toEqual([
      'accepted',
      4,
      written,
    ]);
  });

  test('is refused if a slot that it has checked gets a higher vote before its next read ends (R2)', () => {
    const [a, moment] = [withOldVotes(() => 1), { now: 1_000, random: 0 }];
    const idOf = (effects: AcceptorEffect[]): number => (effects[0] as { id: number }).id;
    const message = accept(classic(2), 0, SMALL);
    const first = idOf(a.machine.step({ kind: 'proposer', from: 'p', owner: classic(2), message }, moment));
    const second = idOf(a.machine.step({ kind: 'loaded', id: first, votes: [] }, moment));
    a.ask(accept(classic(4), 0, 'b'));
    a.step({ kind: 'loaded', id: second, votes: [] });
    expect(reason(a.reply!)).toBe('ballot');
  });

  test('keeps neither them nor its frame while it waits for the next read (R14)', async () => {
    const [a, moment] = [withOldVotes(() => 1), { now: 1_000, random: 0 }];
    const values = new WeakRef(batch(`${SMALL} ${LARGE}`).slice(0, 20));
    const frame = new WeakRef(values.deref()!.bytes.buffer);
    const [load] = a.machine.step(
      {
        kind: 'proposer',
        from: 'p',
        owner: classic(2),
        message: { ...accept(classic(2), 0, ''), batch: values.deref()! },
      },
      moment,
    );
    const read = new WeakRef(batch('x y'));
    const { id } = load as { id: number };
    const kinds = a.machine
      .step({ kind: 'loaded', id, votes: [{ first: 0, ballot: classic(1), batch: read.deref()! }] }, moment)
      .map(({ kind }) => kind);
    await nextTurn();
    collectGarbage();
    expect([kinds, read.deref(), frame.deref()?.byteLength, a.machine.state.logs.has(LOG)]).toEqual([
      ['load'],
      undefined,
      undefined,
      true,
    ]);
  });
});

describe('while a proposer votes below the watermark during several reads', () => {
  const fetch = { kind: 'fetch', log: LOG, from: 0, to: 2, values: true } as const;
  const ASKERS: [string, AcceptorEvent][] = [
    ['a learner', { kind: 'learner', from: 'l', disk: 'd', message: fetch }],
    ['an heir', { kind: 'hand-over', from: 'h', log: LOG, slot: 0 }],
    ['a proposer', { kind: 'proposer', from: 'p', owner: classic(2), message: prepare(classic(2)) }],
  ];

  /** The values in the answer. `isTrimmed`: the journal drops the place of the votes that each read looks for. */
  function answerTo(event: AcceptorEvent, isTrimmed: boolean): (string | undefined)[] {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b', 2));
    const step = (each: AcceptorEvent): AcceptorEffect[] => {
      const effects = a.machine.step(each, { now: a.now, random: 0 });
      for (const effect of effects) if (effect.kind === 'persist') a.records.push(effect.record);
      return effects;
    };
    let effects = step(event);
    for (let round = 3, load = effects.at(-1); load?.kind === 'load' && round < 30; round++, load = effects.at(-1)) {
      const isDisturbed = round < 6;
      const votes =
        isTrimmed && isDisturbed
          ? []
          : a.records
              .filter((record) => record.kind === 'vote')
              .filter(({ log }) => log === LOG)
              .slice(-1);
      if (isDisturbed) {
        // So that the vote begins a new piece of the journal.
        a.ask({ ...accept(classic(round), 0, 'x'.repeat(1024 * 1024)), log: 'other' });
        a.ask(accept(classic(round), 0, `a ${round}`));
        if (isTrimmed) trim(a);
      }
      effects = step({ kind: 'loaded', id: load.id, votes });
    }
    return effects.flatMap((effect) => {
      if (effect.kind === 'reply-learner' && effect.message.kind === 'votes') return words(effect.message.batch);
      if (effect.kind !== 'reply' || effect.message.kind !== 'promised') return [];
      return effect.message.votes.length === 0 ? 'free' : effect.message.votes.map((vote) => words(vote.batch));
    });
  }

  test.each(ASKERS)('%s gets the latest votes', (_, event) => {
    expect(answerTo(event, false)).toEqual(['a 5']);
  });

  test.each(ASKERS)('%s is not told that the slots are free if their place was trimmed (R10)', (_, event) => {
    expect(answerTo(event, true)).toEqual(['a 5']);
  });
});

describe('votes for some of the slots of a batch', () => {
  test('do not keep the values that they replace in memory (R14)', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, `a ${'x'.repeat(1024 * 1024)}`));
    a.ask(accept(classic(2), 1, 'b'));
    const [left] = a.promise(prepare(classic(3))).votes;
    expect(words(left!.batch)).toBe('a');
    expect(left!.batch.bytes.buffer.byteLength).toBeLessThan(100_000);
  });

  test('that came before do not stand for the rest: a batch that goes further is written, and answered after that (R3)', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 2, 'x y'));
    expect(a.answer(accept(classic(1), 2, 'x y z')).kind).toBe('accepted');
    expect(a.persisted).toEqual([expect.objectContaining({ kind: 'vote', first: 2, batch: batch('x y z') })]);
    expect(a.answer(accept(classic(1), 3, 'y z')).kind).toBe('accepted');
    expect(a.persisted).toEqual([]);
  });

  test('below the watermark leave every slot above it its own value (R10)', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b c d'));
    a.ask({ kind: 'tell', log: LOG, watermark: 2 });
    a.ask(accept(classic(2), 1, 'b c d'));
    const shown = (from: number, fromWatermark: boolean): string[] =>
      a
        .promise(prepare(classic(3), { from, fromWatermark }))
        .votes.map((v) => `${v.first}@${v.ballot.round} ${words(v.batch) ?? ''}`);
    expect(shown(0, true)).toEqual(['2@2 c d']);
    expect(shown(0, false).join(' ')).toContain('0@1 a');
  });
});

describe('small print', () => {
  test('a Resign counts for a log that is led, at its ballot, and for no other', () => {
    const a = new AcceptorRig();
    const resign = { kind: 'resign', log: LOG, ballot: classic(1) } as const;
    a.ask(resign);
    expect(a.effects).toEqual([]);
    a.promise(prepare(classic(1)));
    a.ask(resign);
    expect([a.persisted.length, [...a.machine.state.status()][0]?.state]).toEqual([1, 'closed']);
    a.ask(resign);
    expect(a.persisted).toEqual([]);
  });

  test('the greatest round that a log takes is a round; a range that ends at the floor is below it', () => {
    const a = new AcceptorRig();
    const greatest = classic(LIMITS.roundMax);
    expect(reason(a.answer(accept(greatest, 0, 'a b')))).toBe('accepted');
    for (const disk of ['disk-1', 'disk-2']) held(a, disk, 2);
    trim(a);
    expect(reason(a.answer(prepare(greatest, { to: 2, purpose: 'finish' })))).toBe('floor');
    expect(reason(a.answer(prepare(greatest, { to: 3, purpose: 'finish' })))).toBe('promised');
  });

  test('a log that is there is served although there is room for no other', () => {
    const a = new AcceptorRig({ logsMax: 1 });
    expect(reason(a.answer(accept(classic(1), 0, 'x')))).toBe('accepted');
    expect([...a.machine.state.status()][0]?.state).toBe('open');
    expect(reason(a.answer(prepare(classic(2))))).toBe('promised');
  });

  test('what a learner holds of a log that is not here is nothing to an acceptor', () => {
    const a = new AcceptorRig();
    held(a, 'disk-1', 4);
    expect([a.effects, [...a.machine.state.status()]]).toEqual([[], []]);
  });
});

describe('a log that is stopped at a learner', () => {
  const VALUES = Array.from({ length: 1_000 }, () => 'x').join(' ');

  function stop(a: AcceptorRig, log: string): void {
    a.ask({ ...accept(classic(1), 0, 'x'), log });
    const message = { kind: 'held', log, held: 0, agreed: 0, isStopped: true } as const;
    a.step({ kind: 'learner', from: 'learner', disk: 'disk-1', message });
  }

  test('is named as what the journal is kept for, also if it is that of a state machine', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b'));
    a.ask({ ...accept(classic(1), 0, 'a b c'), log: 'synod.probe' });
    expect(keptFor(a).keptBecause).toMatch(`log "${LOG}"`);
    a.setRoom(false, Infinity);
    expect(keptFor(a).keptBecause).toMatch('log "synod.probe"');
    a.setRoom(true, Infinity);
    stop(a, 'synod.machine.bank');
    expect(keptFor(a).keptBecause).toMatch(/^stopped log "synod.machine.bank": slot 0 .*alerts\.md#synodlogstopped/);
  });

  test('has its votes written again once that frees enough of the journal', () => {
    const a = new AcceptorRig();
    stop(a, LOG);
    for (let i = 0; i < 5; i++) a.ask(accept(classic(1), 1 + i * 1_000, VALUES));
    const moved = (): number => a.compact(1).filter(({ kind }) => kind === 'persist').length;
    a.ask({ ...accept(classic(1), 0, 'x'.repeat(100_000)), log: 'other' });
    expect(moved()).toBe(0);
    for (const disk of ['disk-1', 'disk-2']) held(a, disk, 1, 1, 'other');
    trim(a);
    expect(moved()).toBe(6);
  });
});
