// Goal: what one faulty member sends neither stops a log for good nor makes the state of others grow with the number of its messages
// (R10, R14). Method: single machines, messages by hand.
import { describe, expect, test } from '@jest/globals';
import { Batch } from '../../../shared/base/batch.ts';
import { Fifo } from '../../../shared/base/fifo.ts';
import { LIMITS } from '../../../shared/base/limits.ts';
import { Opener } from '../../../shared/paxos/fast/opener.ts';
import { FastVotes } from '../../../shared/paxos/fast/votes.ts';
import type { Prepare, Promised } from '../../../shared/paxos/messages.ts';
import { Phase1 } from '../../../shared/paxos/phase1.ts';
import { Campaign } from '../../../shared/paxos/proposer/campaign.ts';
import { Election } from '../../../shared/paxos/proposer/election.ts';
import { LeaderFlights, portionsOf } from '../../../shared/paxos/proposer/flights.ts';
import { Finished } from '../../../shared/paxos/proposer/leader-finishing.ts';
import { Leadership } from '../../../shared/paxos/proposer/leadership.ts';
import { Watched } from '../../../shared/paxos/proposer/progress.ts';
import { admit, refuse } from '../../../shared/paxos/proposer/proposals.ts';
import { PromiseRoom } from '../../../shared/paxos/proposer/promise-room.ts';
import { Leaders } from '../../../shared/paxos/proposer/leaders.ts';
import { HeardRounds } from '../../../shared/paxos/proposer/rounds.ts';
import { Routing, TAKE_OVERS_MAX } from '../../../shared/paxos/proposer/routing.ts';
import { Round } from '../../../shared/paxos/proposer/round.ts';
import { createContext, type Context, type Proposal } from '../../../shared/paxos/proposer/types.ts';
import { majority } from '../../../shared/paxos/quorum/quorum.ts';
import { ProposerRig, table } from './hearts.ts';
import {
  accept,
  AcceptorRig,
  batch,
  bytes,
  classic,
  LOG,
  owner,
  prepare,
  promised,
  rejected,
  vote,
} from './support.ts';

const MIB = 2 ** 20;
const context = (): Context => createContext(owner(1), majority(3), new Uint8Array());

describe('an Accept that skips slots', () => {
  const FAR = 1e9;
  /** Whether the acceptor votes in the slot if it is told that all below is chosen. */
  const votesAt = (a: AcceptorRig, slot: number): boolean =>
    a.answer(accept(classic(1), slot, 'x', slot)).kind === 'accepted';

  function away(): AcceptorRig {
    const a = new AcceptorRig();
    a.promise(prepare(classic(1)));
    expect(votesAt(a, FAR)).toBe(false);
    return a;
  }

  test('is refused far above what learners have, whatever its watermark says, and changes nothing', () => {
    const a = new AcceptorRig();
    expect(a.answer(accept(classic(1), FAR, 'x', FAR))).toMatchObject({ reason: 'ahead', highest: -1, watermark: 0 });
    expect(a.persisted).toEqual([]);
  });

  test('does not get further in several steps', () => {
    const a = new AcceptorRig();
    expect(votesAt(a, MIB - 1)).toBe(true);
    expect(votesAt(a, MIB + 1)).toBe(false);
  });

  test('gets the vote of an acceptor that was away for long, once a learner holds the slots below', () => {
    const a = away();
    a.hold(FAR - 5, ['disk-1']);
    expect(votesAt(a, FAR)).toBe(true);
  });

  test('gets it too once a learner asks for the slot, as it does where the log waits for this vote', () => {
    const a = away();
    const message = { kind: 'fetch', log: LOG, from: FAR, to: FAR + 1, values: false } as const;
    a.step({ kind: 'learner', from: 'learner', disk: 'disk-1', message });
    expect(votesAt(a, FAR)).toBe(true);
  });

  test('is judged by the floor after a start, and one that skips nothing may be further from it', () => {
    const a = away();
    const slot = 2 * MIB;
    a.hold(slot, ['disk-1']);
    votesAt(a, slot);
    expect([slot + 2, slot + 1].map((next) => votesAt(a.restarted(), next))).toEqual([false, true]);
    a.hold(slot);
    expect(votesAt(a.restarted(), slot + 2)).toBe(true);
  });

  test.each([
    { from: 100_000, overlap: 0 },
    { from: 100_000, overlap: 1 },
    { from: 0, overlap: 0 },
  ])(
    'cannot be followed by so many votes that its gap is too large to fill, unless a learner follows (%j)',
    ({ from, overlap }) => {
      const a = new AcceptorRig();
      const batch = Batch.of(new Array<Uint8Array>(60_000).fill(Uint8Array.of(1)));
      const send = (first: number) => a.answer({ ...accept(classic(1), first, 'x', first), batch });
      let first = from;
      while (first < 2 * LIMITS.gapSlotsMax && send(first).kind === 'accepted') first += batch.count - overlap;
      expect(first).toBeGreaterThanOrEqual(LIMITS.backlogSlotsMax);
      expect(first).toBeLessThan(LIMITS.gapSlotsMax);
      expect(send(first)).toMatchObject({ reason: 'space' });
      expect(votesAt(a, 0) || from === 0).toBe(true);
      a.hold(MIB, ['disk-1']);
      const again = a.restarted();
      expect([send(first).kind, votesAt(again, first + overlap)]).toEqual(['accepted', false]);
      again.hold(MIB, ['disk-1']);
      expect(votesAt(again, first + overlap)).toBe(true);
    },
  );
});

describe('state that does not grow with the number of messages', () => {
  test('a peer leads no more logs than a cluster has', () => {
    const election = new Election(context(), [1, 2]);
    const most = LIMITS.logsMax + LIMITS.ownLogsMax;
    const ballot = classic(1, 2);
    const added = Array.from({ length: most + 10 }, (_, i) => ({ log: String(i), ballot }));
    election.onLedChange(2, { kind: 'led-change', full: false, added, removed: [] });
    expect([...election.peers()]).toMatchObject([{ led: most }]);
  });

  test('the pages of a promise hold no more votes than an acceptor can have above its watermark', () => {
    const phase1 = new Phase1(classic(2), majority(3), 0, true);
    const page = (from: number): Promised =>
      promised(classic(2), { from, until: from + 1, votes: new Array(1_024).fill(vote(from, classic(1), 'x')) });
    const heard = Array.from({ length: 70 }, (_, from) => phase1.onPromised(0, page(from)).kind);
    expect(heard.filter((kind) => kind === 'more')).toHaveLength(LIMITS.slotsAheadMax / 1_024);
  });

  test('a proposer counts one fast vote of each acceptor in a slot', () => {
    const counted = new FastVotes(majority(3), 'all');
    for (let i = 0; i < 10; i++) counted.add(0, `value ${String(i)}`, undefined);
    expect(counted.voted.map(([identity]) => identity)).toEqual(['value 0']);
  });

  test('the values that leaders finished have one limit over all logs, and their slots are remembered (R2)', () => {
    const ctx = context();
    const large = Batch.of([new Uint8Array(MIB)]);
    const logs = Array.from({ length: 40 }, () => new Finished());
    for (const finished of logs) finished.add(ctx, 0, large);
    expect(logs.filter(({ values }) => values.size > 0).length).toBeLessThanOrEqual(17);
    expect(logs.at(-1)?.values.size).toBe(1);
    expect(logs.every(({ slots }) => slots.size === 1)).toBe(true);
  });

  test('slots that a leader finished here and there take a bounded number of entries, and none is forgotten (R2)', () => {
    const [ctx, finished] = [context(), new Finished()];
    const slots = Array.from({ length: 3_000 }, (_, i) => 2 * i);
    for (const slot of slots) finished.add(ctx, slot, batch('x'));
    expect(finished.slots.size).toBeLessThanOrEqual(1_000);
    expect(slots.filter((slot) => finished.slots.rangeAt(slot) === undefined)).toEqual([]);
  });
});

describe('what a peer repeats to a proposer', () => {
  test('logs that it hands over are taken a few at a time, and one with a proposal at once', () => {
    const rig = new ProposerRig(owner(1), [2]);
    for (let i = 0; i < TAKE_OVERS_MAX + 2; i++) rig.peer(2, { kind: 'take-over', log: String(i) });
    expect([...rig.machine.logs()]).toHaveLength(TAKE_OVERS_MAX);
    rig.propose('x', { log: String(TAKE_OVERS_MAX) });
    expect(rig.take('prepare')).toHaveLength(TAKE_OVERS_MAX + 1);
    rig.now += 4_000;
    rig.tick(50);
    expect([...rig.machine.logs()]).toContain(String(TAKE_OVERS_MAX + 1));
  });

  test('no more logs wait to be taken over than a cluster has', () => {
    const ctx = context();
    const election = new Election(ctx, [1, 2]);
    const leaders = new Leaders(ctx, election);
    const routing = new Routing(ctx, election, leaders);
    const most = TAKE_OVERS_MAX + LIMITS.logsMax + LIMITS.ownLogsMax;
    for (let i = 0; i < most + 10; i++) routing.onTakeOver(2, { kind: 'take-over', log: String(i) });
    let begun = 0;
    while (ctx.out.splice(0).length > 0) {
      begun += [...leaders.all()].length;
      leaders.clear();
      ctx.out.length = 0;
      routing.onTick();
    }
    expect(begun).toBe(most);
  });

  test('its questions for the led logs get a few answers in each timeout', () => {
    const rig = new ProposerRig(owner(1), [2]);
    const answers = (): number => Array.from({ length: 50 }, () => rig.peer(2, { kind: 'led?' })).flat().length;
    expect(answers()).toBe(4);
    rig.tick(1_000);
    expect(answers()).toBe(4);
  });

  test('the progress that it reports of one proposal has an end', () => {
    const rig = new ProposerRig(owner(1), [2]);
    rig.hear(2);
    rig.peer(2, { kind: 'led-change', full: true, added: [{ log: LOG, ballot: classic(1, 2) }], removed: [] });
    rig.propose('x', { progress: true });
    const [id = 0] = rig.out.flatMap((e) =>
      e.kind === 'to-peer' && e.message.kind === 'forward' ? [e.message.id] : [],
    );
    const { incarnation } = owner(1);
    const message = { kind: 'progress', id, incarnation, progress: { kind: 'forwarded', to: 3 } } as const;
    expect(Array.from({ length: 300 }, () => rig.peer(2, message)).flat().length).toBe(256);
  });
});

describe('a failure names the acceptor that was alone in what it said', () => {
  const SLOTS = '. So far only acceptor 12 has said that the slots below 9 are chosen';
  const rigged = (probeMs = 1e9): ProposerRig =>
    new ProposerRig(owner(1), [], { probeMs, acceptorAt: (position) => 10 + position });
  const asked = (rig: ProposerRig): Prepare => rig.take('prepare').at(-1)!;
  const hintOf = (rig: ProposerRig, token: number): string | undefined => {
    const answer = rig.answerTo(token);
    return answer?.kind === 'refused' ? (/\. So far.*/.exec(answer.message)?.[0] ?? '') : undefined;
  };

  test.each([
    [{ reason: 'floor', floor: 9 }, SLOTS],
    [{ reason: 'led', leader: 3 }, '. So far only acceptor 12 has said that proposer 3 leads the log'],
    [{ reason: 'led', leader: 3, watermark: 9 }, '. So far only acceptor 12 has said that proposer 3 leads the log'],
  ] as const)('for a decree (%j)', (word, hint) => {
    const rig = rigged();
    const token = rig.propose('x', { protocol: 'basic' });
    const { ballot } = asked(rig);
    rig.from(2, rejected(ballot, ballot, word));
    rig.step({ kind: 'slot', log: LOG, slot: 0, entry: undefined });
    expect(hintOf(rig, token)).toBe(hint);
  });

  test.each([
    ['for a leader that begins at its watermark', 0, SLOTS],
    ['control: not if a second one says the same', 9, ''],
  ])('%s', (_, watermark, hint) => {
    const rig = rigged();
    const token = rig.propose('x');
    const { ballot } = asked(rig);
    for (const a of [0, 2]) rig.from(a, { kind: 'would-promise', log: LOG, ballot, highest: -1, watermark: 0 });
    rig.from(0, promised(ballot, { from: watermark, watermark }));
    rig.from(2, promised(ballot, { from: 9, watermark: 9 }));
    rig.tick(5_100);
    expect(hintOf(rig, token)).toBe(hint);
  });

  test('for probes, once they fail', () => {
    const rig = rigged(10_000);
    rig.tick(5_100);
    const { ballot, log } = asked(rig);
    rig.from(2, rejected(ballot, ballot, { log, reason: 'floor', floor: 9 }));
    expect(rig.machine.probeHint).toBe('');
    rig.tick(5_100);
    expect(rig.machine.probeHint).toBe(SLOTS);
  });
});

describe('what a proposer keeps of the votes of one acceptor', () => {
  const value = Batch.of([new Uint8Array(100_000)]);
  const PAGES = 10;

  /** A proposer with room for `PAGES` pages of each acceptor. */
  function proposing(logs: readonly string[], decree = false): ProposerRig {
    const rig = new ProposerRig(owner(1), [], { promisedBytesMax: MIB });
    for (const log of logs)
      rig.propose('x', { log, timeoutMs: 60_000, ...(decree ? { decree, protocol: 'basic' } : {}) });
    return rig;
  }

  function pageOf({ log, ballot, from }: Prepare, pages: number): Promised {
    const until = from + 1 < pages ? from + 1 : undefined;
    const found = [{ first: from, ballot: classic(0, 2), batch: value }];
    return promised(ballot, { log, from, until, highest: pages - 1, votes: found });
  }

  /** These acceptors answer until nothing more is asked, in opposite orders. Returns how many pages they sent. */
  function answer(rig: ProposerRig, acceptors: readonly number[], pages: number): number {
    let sent = 0;
    while (rig.out.length > 0) {
      const out = rig.out.splice(0);
      for (const a of [0, 1, 2])
        for (const e of out.reverse()) {
          if (e.kind !== 'to-acceptor' || e.message.kind !== 'prepare' || (e.to ?? a) !== a) continue;
          const { log, ballot, ask } = e.message;
          if (ask) rig.from(a, { kind: 'would-promise', log, ballot, highest: -1, watermark: 0 });
          if (ask || !acceptors.includes(a)) continue;
          rig.from(a, pageOf(e.message, pages));
          sent++;
        }
    }
    return sent;
  }

  test('its promises have one limit over all logs, and the other acceptors still elect', () => {
    const rig = proposing(['a', 'b', 'c']);
    expect(answer(rig, [0], 100)).toBeLessThan(3 * PAGES);
    rig.tick(200);
    answer(rig, [1, 2], 3);
    expect(rig.machine.ledCount).toBe(3);
  });

  test('campaigns that each need all of the room are elected one after the other', () => {
    const rig = proposing(['a', 'b', 'c', 'd']);
    const led = Array.from({ length: 4 }, () => {
      answer(rig, [0, 1], PAGES);
      rig.tick(200);
      return rig.machine.ledCount;
    });
    expect(led).toEqual([1, 2, 3, 4]);
  });

  test.each([
    ['is reported once if it is above the limit by itself', ['a'], [{ log: 'a', bytesMax: MIB }]],
    ['is not reported if it only waits for the room of another log', ['a', 'b'], []],
  ])('its promise %s', (_, logs, expected) => {
    const rig = proposing(logs);
    for (const { log, ballot } of rig.take('prepare'))
      for (const a of [0, 1]) rig.from(a, { kind: 'would-promise', log, ballot, highest: -1, watermark: 0 });
    for (const asked of rig.take('prepare'))
      for (let from = 0; from <= PAGES / logs.length; from++)
        for (let again = 0; again < 2; again++) rig.from(0, pageOf({ ...asked, from }, 100));
    expect(rig.notes().filter(({ kind }) => kind === 'large-promise')).toMatchObject(expected);
  });

  test('a fast proposal keeps the value of another one only once that is chosen', () => {
    const fastVotes = new FastVotes(majority(3), 'chosen');
    const kept = [0, 0, 1, 2].map((a) => {
      fastVotes.add(a, 'other', value.bytes);
      return fastVotes.voted.some(([, voted]) => voted.value !== undefined);
    });
    expect(kept).toEqual([false, false, false, true]);
  });

  test('the room of a campaign that was dropped comes back', () => {
    const rig = proposing(['a']);
    answer(rig, [0], PAGES);
    rig.step({ kind: 'log-ended', log: 'a' });
    rig.tick(2_000);
    rig.propose('x');
    answer(rig, [0, 1], PAGES);
    expect(rig.machine.ledCount).toBe(1);
  });

  test('an opener that finds votes leaves its room to the campaign that must finish them', () => {
    const ctx = { ...context(), promiseRoom: new PromiseRoom(150_000) };
    const found = { highest: 0, votes: [{ first: 0, ballot: classic(0, 2), batch: value }] };
    const opener = new Opener(ctx, LOG, classic(1));
    const next = new Phase1(classic(2), majority(3), 0, true);
    const heard = [0, 1].map((a) => {
      opener.onPromised(a, promised(opener.ballot, found));
      return ctx.promiseRoom.offer(next, 0, promised(classic(2), found), ctx.now).kind;
    });
    expect(heard).toEqual(['ignored', 'counted']);
  });

  test('decrees share the limit, and give their room back at once', () => {
    const logs = Array.from({ length: PAGES + 2 }, (_, i) => String(i));
    const rig = proposing(logs, true);
    const asked = rig.take('prepare');
    for (const a of [0, 1]) for (const each of asked) rig.from(a, pageOf(each, 1));
    expect(rig.take('accept').length).toBe(PAGES);
    for (const each of asked) rig.from(0, pageOf(each, 1));
    expect(rig.take('accept').length).toBe(2);
  });

  test('a promise that had to make room counts no more, and is read again from its beginning (R10)', () => {
    const phase1 = new Phase1(classic(2), majority(3), 0, true);
    phase1.onPromised(0, promised(classic(2), { highest: 0, votes: [vote(0, classic(1), 'x')] }));
    phase1.forget(0);
    phase1.onPromised(1, promised(classic(2)));
    phase1.onPromised(0, promised(classic(2), { from: 1 }));
    expect([phase1.reached, phase1.nextFrom(0)]).toEqual([false, 0]);
  });

  test.each([
    ['a value that another promise has is kept once', 'x', true],
    ['another value in the same slot is kept by itself (control)', 'y', false],
  ])('%s', (_, other, isShared) => {
    const { promiseRoom } = context();
    const phase1 = new Phase1(classic(3), majority(3), 0, true);
    const offer = (acceptor: number, round: number, voted: string): unknown =>
      promiseRoom.offer(
        phase1,
        acceptor,
        promised(classic(3), { highest: 0, votes: [vote(0, classic(round), voted)] }),
        0,
      );
    offer(0, 1, 'x');
    promiseRoom.offer(phase1, 2, promised(classic(3)), 0);
    const before = phase1.choose(0, 1)[0]?.batch;
    offer(1, 2, other);
    const after = phase1.choose(0, 1)[0]?.batch;
    expect([after?.bytes === before?.bytes, after?.equals(batch(other))]).toEqual([isShared, true]);
  });

  test('a new leader sends large votes as they are, joins small ones, and lets go of each as it goes on', () => {
    const large = Batch.of([new Uint8Array(MIB)]);
    const found = [batch('a'), batch('b'), large, large, large].map((each, from) => ({
      from,
      to: from + 1,
      batch: each,
      ballot: classic(1),
    }));
    const sent = Array.from(portionsOf(context(), LOG, found), (each) => [each.count, each === large, found.length]);
    expect(sent).toEqual([
      [2, false, 2],
      [1, true, 1],
      [1, true, 0],
      [1, true, 0],
    ]);
  });

  test('its fast votes in undecided slots have a limit', () => {
    const isRecovered = (slot: number): boolean => {
      const ctx = context();
      const opener = new Opener(ctx, LOG, classic(1));
      const { ballot } = opener;
      for (const a of [0, 1]) opener.onPromised(a, promised(ballot));
      const large = { kind: 'accepted', log: LOG, ballot, count: 1, voted: new Uint8Array(MIB) } as const;
      for (let first = 0; first <= slot; first++) {
        opener.onAccepted(0, { ...large, first, identity: 'a' });
        ctx.openSlotBytes.clear();
        opener.onTick();
      }
      opener.onAccepted(1, { ...large, first: slot, identity: 'b' });
      return ctx.out.some((e) => e.kind === 'note' && e.note.kind === 'recovering');
    };
    expect([60, 70].map(isRecovered)).toEqual([true, false]);
  });
});

test.each([
  [MIB, 128],
  [1_000, 1_000],
])('with batches of %d bytes, a leader keeps %d open, so that their votes fit into a promise', (bytes, count) => {
  const ctx = context();
  const flights = new LeaderFlights({ ...ctx, options: { ...ctx.options, pipeline: 1_000 } }, classic(1), 0);
  const values = Batch.of([new Uint8Array(bytes)]);
  while (flights.hasRoom) flights.add(values, undefined);
  expect(flights.all.length).toBe(count);
});

test('a leader forgets retries that wait for a slot once their time is up, and hands back any number of the others', () => {
  const ctx = context();
  const phase1 = new Phase1(classic(1), ctx.quorum, 0, true);
  for (const a of [0, 1]) phase1.onPromised(a, promised(classic(1)));
  const leadership = new Leadership(ctx, LOG, phase1, 0, new Watched(ctx));
  leadership.onSessions(0, table());
  const first = admit(ctx, 1, { log: LOG, entry: bytes('x'), retry: true, timeoutMs: 1 }, undefined);
  const retries = Array.from({ length: 200_000 }, () => ({ ...first }));
  const queue = new Fifo<Proposal>();
  for (const proposal of [first, ...retries]) queue.push(proposal);
  leadership.pump(queue);
  expect(leadership.unanswered()).toHaveLength(200_001);
  for (const retry of retries.slice(1)) refuse(ctx, retry, 'DEADLINE_EXCEEDED', 'late');
  leadership.onTick();
  expect(leadership.unanswered()).toHaveLength(2);
});

describe.each<[string, (ctx: Context) => Campaign | Round | Opener]>([
  [
    'a campaign',
    (ctx) => {
      const campaign = new Campaign(ctx, LOG, classic(1), false, new HeardRounds(ctx.quorum));
      for (const a of [0, 1]) campaign.onWouldPromise(a);
      return campaign;
    },
  ],
  ['a round', (ctx) => new Round(ctx, LOG, { kind: 'finish', from: 0, to: 1_000 }, 0)],
  ['an opener', (ctx) => new Opener(ctx, LOG, classic(1))],
])('%s whose Prepare is lost', (_, begin) => {
  /** When ticks ask the acceptor again, while acceptor 0 reports one more slot in each. */
  function askedAt(acceptor: number): number[] {
    const ctx = context();
    const asker = begin(ctx);
    const times: number[] = [];
    for (let from = 0; from < 40; from++) {
      ctx.now += 100;
      asker.onPromised(0, promised(asker.ballot!, { from, until: from + 1 }));
      ctx.out.length = 0;
      asker.onTick();
      if (ctx.out.some((e) => e.kind === 'to-acceptor' && e.to === acceptor)) times.push(ctx.now);
    }
    return times;
  }

  test('sends it again, at least once in two timeouts, although another acceptor keeps sending pages', () => {
    expect(askedAt(1)).toEqual([1_000, 2_000, 3_000, 4_000]);
  });

  test('does not repeat it to the acceptor whose pages arrive (control)', () => {
    expect(askedAt(0)).toEqual([]);
  });

  test.each([
    ['asks for no page twice while the pages of all acceptors take turns on a slow link', 100, false],
    ['control: it asks again when no page comes for a while', 250, true],
  ])('%s', (_, pageMs, isRepeated) => {
    const ctx = context();
    const asker = begin(ctx);
    const repeats = Array.from({ length: 12 }, (_, page) => {
      ctx.now += pageMs;
      ctx.out.length = 0;
      asker.onTick();
      const sent = ctx.out.filter(({ kind }) => kind === 'to-acceptor');
      const from = Math.floor(page / 3);
      asker.onPromised(page % 3, promised(asker.ballot!, { from, until: from + 1 }));
      return sent;
    });
    expect(repeats.flat().length > 0).toBe(isRepeated);
  });
});
