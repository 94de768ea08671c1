// Goal: many logs, large values and slow links neither fill the memory of a proposer nor keep it from leading (R14).
// Method: single machines, messages by hand.
import { describe, expect, test } from '@jest/globals';
import { Batch } from '#shared/base/batch.ts';
import { Fifo } from '#shared/base/fifo.ts';
import { Opener } from '#shared/paxos/fast/opener.ts';
import type { Prepare, Promised } from '#shared/paxos/messages.ts';
import { Phase1 } from '#shared/paxos/phase1.ts';
import { Campaign } from '#shared/paxos/proposer/campaign.ts';
import { LeaderFlights, portionsOf } from '#shared/paxos/proposer/flights.ts';
import { Phase2 } from '#shared/paxos/proposer/phase2.ts';
import { Watched } from '#shared/paxos/proposer/progress.ts';
import { admit, refuse } from '#shared/paxos/proposer/proposals.ts';
import { HighestRound } from '#shared/paxos/proposer/rounds.ts';
import { TAKE_OVERS_MAX } from '#shared/paxos/proposer/routing.ts';
import { Round } from '#shared/paxos/proposer/round.ts';
import { createContext, type Context, type Proposal } from '#shared/paxos/proposer/context.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { ProposerRig, table } from './hearts.ts';
import { batch, bytes, classic, LOG, owner, promised, vote } from '../../support/paxos.ts';

const MIB = 2 ** 20;
const context = (): Context => createContext(owner(1), majority(3), new Uint8Array());

test('logs that a peer hands over are taken a few at a time, and one with a proposal at once', () => {
  const rig = new ProposerRig(owner(1), [2]);
  for (let i = 0; i < TAKE_OVERS_MAX + 2; i++) rig.peer(2, { kind: 'take-over', log: String(i) });
  expect([...rig.machine.logs()]).toHaveLength(TAKE_OVERS_MAX);
  rig.propose('x', { log: String(TAKE_OVERS_MAX) });
  expect(rig.take('prepare')).toHaveLength(TAKE_OVERS_MAX + 1);
  rig.now += 4_000;
  rig.tick(50);
  expect([...rig.machine.logs()]).toContain(String(TAKE_OVERS_MAX + 1));
});

describe('what a proposer keeps of the votes of one acceptor', () => {
  const value = Batch.of([new Uint8Array(100_000)]);
  const PAGES = 10;

  /** A proposer that takes promises of up to `PAGES` pages. */
  function proposing(logs: readonly string[]): ProposerRig {
    const rig = new ProposerRig(owner(1), [], { promisedBytesMax: MIB });
    for (const log of logs) rig.propose('x', { log, timeoutMs: 60_000 });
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

  test('a promise above the limit is reported once and not read on, and the other acceptors still elect', () => {
    const rig = proposing(['a']);
    const [{ log, ballot }] = rig.take('prepare') as [Prepare];
    for (const a of [0, 1]) rig.from(a, { kind: 'would-promise', log, ballot, highest: -1, watermark: 0 });
    const [asked] = rig.take('prepare') as [Prepare];
    for (let from = 0; from < 2 * PAGES; from++) rig.from(0, pageOf({ ...asked, from }, 2 * PAGES));
    expect(rig.notes().filter(({ kind }) => kind === 'large-promise')).toMatchObject([{ log, bytesMax: MIB }]);
    expect(rig.take('prepare')).toHaveLength(PAGES);
    rig.tick(200);
    answer(rig, [1], PAGES);
    expect(rig.machine.ledCount).toBe(0);
    rig.tick(400);
    answer(rig, [2], PAGES);
    expect(rig.machine.ledCount).toBe(1);
  });

  test.each([
    ['a value that another promise has is kept once', 'x', true],
    ['another value in the same slot is kept by itself (control)', 'y', false],
  ])('%s', (_, other, isShared) => {
    const phase1 = new Phase1(classic(3), majority(3), 0, true);
    const offer = (acceptor: number, round: number, voted: string): unknown =>
      phase1.onPromised(acceptor, promised(classic(3), { highest: 0, votes: [vote(0, classic(round), voted)] }));
    offer(0, 1, 'x');
    phase1.onPromised(2, promised(classic(3)));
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
});

test.each([
  [MIB, 128],
  [1_000, 1_000],
])('with batches of %d bytes, a leader keeps %d open, so that their votes fit into a promise', (bytes, count) => {
  const ctx = context();
  const flights = new LeaderFlights({ ...ctx, options: { ...ctx.options, pipeline: 1_000 } }, classic(1), 0);
  const values = Batch.of([new Uint8Array(bytes)]);
  while (flights.hasCapacity) flights.add(values, undefined);
  expect(flights.all.length).toBe(count);
});

test('a leader forgets retries that wait for a slot once their time is up, and hands back any number of the others', () => {
  const ctx = context();
  const phase1 = new Phase1(classic(1), ctx.quorum, 0, true);
  for (const a of [0, 1]) phase1.onPromised(a, promised(classic(1)));
  const leadership = new Phase2(ctx, LOG, phase1, 0, new Watched(ctx));
  leadership.onSessions(0, table());
  const first = admit(ctx, 1, { log: LOG, entries: Batch.of([bytes('x')]), retry: true, timeoutMs: 1 }, undefined);
  const retries = Array.from({ length: 200_000 }, () => ({ ...first }));
  const queue = new Fifo<Proposal>();
  for (const proposal of [first, ...retries]) queue.push(proposal);
  leadership.pump(queue);
  expect(leadership.unanswered()).toHaveLength(200_001);
  for (const retry of retries.slice(1)) refuse(ctx, retry, { kind: 'late', ms: 1, wait: 'votes', sawFullDisk: false });
  leadership.onTick(Infinity);
  expect(leadership.unanswered()).toHaveLength(2);
});

describe.each<[string, (ctx: Context) => Campaign | Round | Opener]>([
  [
    'a campaign',
    (ctx) => {
      const campaign = new Campaign(ctx, LOG, classic(1), false, new HighestRound());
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
