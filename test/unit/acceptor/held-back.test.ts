/**
 * Goal: logs whose floors never rise do not keep a journal from being trimmed, and lose no vote by being moved. Method: an acceptor's node
 * over a journal on a disk in memory. Another log writes several times what the journal takes, and learners hold all of that. The exact
 * limits are tested on the acceptor alone, which is told the size of its journal or the room that is left.
 */
import { describe, expect, test } from '@jest/globals';
import { keptFor } from '../../../services/acceptor/grpc/status.ts';
import { Batch } from '#shared/base/batch.ts';
import type { Journal } from '#shared/journal/port.ts';
import { MemoryDisk } from '../../../services/local/embedded/memory-disk.ts';
import { open, settled } from '../journal/support.ts';
import { accept, AcceptorRig, classic, LOG, owner, prepare } from '../../support/paxos.ts';
import { NodeRig } from './support.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const OPTIONS = { segmentBytes: MIB, bytesMax: 10 * MIB, reserveBytes: 2 * MIB };
const SLOTS = 25;

/** The values of a log's batch with this number: 20 KiB. */
function batchOf(log: string, number: number): Batch {
  return Batch.of(Array.from({ length: SLOTS }, () => Buffer.alloc(820, `${log} ${number};`)));
}

class Run {
  rig: NodeRig<Journal>;
  /** The batches that were taken, by log. */
  readonly taken = new Map<string, number>();

  constructor(rig: NodeRig<Journal>) {
    this.rig = rig;
  }

  /** Unless it is told `journalBytes`, the acceptor lets one log take all of the journal. */
  static async start(disk = new MemoryDisk(), journalBytes = Infinity): Promise<Run> {
    return new Run(await NodeRig.over((await open(disk, OPTIONS)).journal, { journalBytes }));
  }

  async settle(rounds: number): Promise<void> {
    for (let i = 0; i < rounds; i++) {
      await this.rig.settle();
      await settled();
    }
    if (this.rig.fatal.length > 0) throw this.rig.fatal[0];
  }

  /** Whether the next batch of the log got a vote. */
  async write(log: string): Promise<boolean> {
    const number = this.taken.get(log) ?? 0;
    const [first, batch] = [number * SLOTS, batchOf(log, number)];
    const message = { kind: 'accept', log, ballot: classic(1), first, batch, watermark: first } as const;
    this.rig.sent.length = 0;
    this.rig.node.post({ kind: 'proposer', from: 'p', owner: owner(1), message });
    while (this.rig.sent.length === 0) await this.settle(1);
    if (this.rig.kinds().includes('rejected')) return false;
    this.taken.set(log, number + 1);
    return true;
  }

  /** A second in which "orders" writes up to 80 KiB, and learners hold it. Returns how many batches were refused. */
  async second(): Promise<number> {
    let refused = 0;
    for (let i = 0; i < 4; i++) if (!(await this.write('orders'))) refused++;
    this.hold();
    await this.tick();
    return refused;
  }

  hold(): void {
    const held = (this.taken.get('orders') ?? 0) * SLOTS;
    for (const disk of ['d1', 'd2'])
      this.rig.node.post({
        kind: 'learner',
        from: 'l',
        disk,
        message: { kind: 'held', log: 'orders', held, agreed: held },
      });
  }

  async tick(): Promise<void> {
    this.rig.now += 1_000;
    this.rig.tick();
    await this.settle(30);
  }

  /** The batches of the log whose values a learner gets as they were written. */
  async sound(log: string): Promise<number> {
    let count = 0;
    for (let number = 0; number < (this.taken.get(log) ?? 0); number++) {
      this.rig.sent.length = 0;
      const message = { kind: 'fetch', log, from: number * SLOTS, to: (number + 1) * SLOTS, values: true } as const;
      this.rig.node.post({ kind: 'learner', from: 'l', disk: 'd1', message });
      while (!this.rig.kinds().includes('fetched')) await this.settle(1);
      const sent = this.rig.sent[0]?.message;
      const found = sent?.kind === 'reply-learner' && sent.message.kind === 'votes' ? sent.message.batch : undefined;
      if (found?.equals(batchOf(log, number)) === true) count++;
    }
    return count;
  }
}

test.each([
  [['a'], 150],
  [['a', 'b', 'c'], 50],
])(
  'the logs %j, with %i batches each that must stay, let another log go on and keep their votes',
  async (logs, batches) => {
    const run = await Run.start();
    for (let i = 0; i < batches; i++) for (const log of logs) await run.write(log);
    let refused = 0;
    for (let second = 0; second < 250; second++) {
      refused += await run.second();
      // A restart finds some votes twice, and those of a log out of order.
      if (second % 13 === 12) run.rig = await NodeRig.over(run.rig.journal);
    }
    expect([refused, run.rig.fatal]).toEqual([0, []]);
    for (const log of logs) expect(await run.sound(log)).toBe(batches);
    await run.rig.journal.close();
  },
);

test.each([[['a']], [['a', 'b', 'c']]])(
  'the logs %j, which grow while no learner holds them, are refused before they harm another log',
  async (logs) => {
    const run = await Run.start(new MemoryDisk(), OPTIONS.bytesMax);
    let refused = 0;
    for (let second = 0; second < 200; second++) {
      for (let i = 0; i < 4; i++) for (const log of logs) await run.write(log);
      refused += await run.second();
    }
    expect(refused).toBe(0);
    for (const log of logs) expect([await run.write(log), await run.sound(log)]).toEqual([false, run.taken.get(log)]);
    await run.rig.journal.close();
  },
);

test('hundreds of logs that no learner holds let another log go on', async () => {
  const run = await Run.start(new MemoryDisk(), OPTIONS.bytesMax);
  await run.second();
  while (await run.write('a'));
  for (let i = 0; i < 300; i++) await run.write(`log ${i}`);
  // This is more than the journal has left, so the votes of all these logs are moved.
  for (let second = 0; second < 200; second++) expect(await run.second()).toBeLessThan(4);
  expect([await run.sound('a'), await run.sound('log 0')]).toEqual([run.taken.get('a'), 1]);
  await run.rig.journal.close();
});

test('a journal that is already full because of such a log gets room again', async () => {
  const run = await Run.start();
  for (let i = 0; i < 150; i++) await run.write('a');
  while (await run.write('orders'));
  expect(await run.second()).toBe(4);
  for (let second = 0; second < 20; second++) await run.second();
  expect([await run.second(), await run.sound('a'), run.rig.fatal]).toEqual([0, 150, []]);
  await run.rig.journal.close();
});

test('nothing is moved in a journal that is full of votes that must stay', async () => {
  const run = await Run.start();
  while (await run.write('a'));
  const { newest } = run.rig.journal;
  for (let second = 0; second < 3; second++) expect(await run.second()).toBe(4);
  expect(run.rig.journal.newest).toBe(newest);
  await run.rig.journal.close();
});

test('little is moved while the disk stalls: it frees nothing yet, and could use up the room', async () => {
  const disk = new MemoryDisk();
  const run = await Run.start(disk);
  for (let i = 0; i < 150; i++) await run.write('a');
  for (let i = 0; i < 200; i++) await run.write('orders');
  run.hold();
  let goOn = (): void => undefined;
  const stalled = new Promise<void>((resolve) => (goOn = resolve));
  disk.gate = (operation) => (operation.kind === 'sync' ? stalled : undefined);
  for (let second = 0; second < 10; second++) await run.tick();
  expect(run.rig.journal.queuedBytes).toBeGreaterThan(100 * KIB);
  expect(run.rig.journal.queuedBytes).toBeLessThan(OPTIONS.segmentBytes / 2);
  goOn();
  await run.rig.journal.close();
});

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

  test('gets 45 % of the journal, the next one 9 %, and a log that keeps nothing goes on', () => {
    const a = refusing();
    expect(['b', 'c', 'd', 'e', 'f'].map((log) => fill(a, log))).toEqual([10, 2, 1, 1, 1]);
    expect(fill(new AcceptorRig(), LOG)).toBe(120);
  });

  test('gets no more than 45 % even if it is the log that ends logs, so that its commands cannot fill the journal', () => {
    const a = new AcceptorRig({ journalBytes: 10 * MIB, relief: 'retention' });
    expect([fill(a, 'retention'), fill(a, LOG)]).toEqual([46, 10]);
  });

  test('gets nothing once very many fill the journal, while one that learners trim takes a batch at a time', () => {
    const a = new AcceptorRig({ journalBytes: 10 * MIB });
    vote(a, 'trimmed', 0);
    hold(a, 'trimmed', 1);
    let logs = 0;
    while (fill(a, `log ${logs}`) > 0) logs++;
    expect(a.machine.state.totals.liveWeight).toBeLessThan(7 * MIB);
    expect([vote(a, 'trimmed', 1), vote(a, 'trimmed', 2), vote(a, 'synod.own', 0)]).toEqual([
      'accepted',
      'space',
      'accepted',
    ]);
    hold(a, 'trimmed', 2);
    expect(vote(a, 'trimmed', 2)).toBe('accepted');
  });

  test('takes slots that a learner asks for: another acceptor has voted there, and reads wait for them (R13)', () => {
    const a = refusing();
    const message = { kind: 'fetch', log: LOG, from: 46, to: 47, values: true } as const;
    a.step({ kind: 'learner', from: 'learner', disk: 'disk-2', message });
    expect([vote(a, LOG, 46), vote(a, LOG, 47)]).toEqual(['accepted', 'space']);
  });

  test('is named in the status, and goes on once learners hold it', () => {
    const a = refusing();
    vote(a, 'longer', 1_000, 'x');
    expect(keptFor(a).keptBecause).toMatch(new RegExp(`^log "${LOG}".* has used its part`));
    expect(keptFor(a).refusedLogs).toEqual([LOG]);
    hold(a, LOG, 46);
    expect(keptFor(a).refusedLogs).toEqual([]);
    expect(keptFor(a).keptBecause).not.toMatch('has used its part');
    expect(vote(a, LOG, 46)).toBe('accepted');
  });

  test('lets a new leader finish its slots, also in one batch with slots that only other acceptors have', () => {
    const a = refusing();
    expect(a.answer(prepare(classic(2))).kind).toBe('promised');
    expect(vote(a, LOG, 45, `${VALUE} y`, 2)).toBe('accepted');
    expect(vote(a, LOG, 47, 'z', 2)).toBe('space');
    const message = { kind: 'fetch', log: LOG, from: 47, to: 48, values: true } as const;
    a.step({ kind: 'learner', from: 'l', disk: 'd1', message });
    expect([vote(a, LOG, 47, 'z', 2), vote(a, LOG, 48, 'z', 2)]).toEqual(['accepted', 'space']);
  });

  test('can be ended, which gives its part to the others: the log that ends logs always has 1/16', () => {
    const crowded = refusing();
    expect(['b', 'c', 'd', 'retention'].map((log) => fill(crowded, log))).toEqual([10, 2, 1, 7]);
    const a = refusing();
    for (const disk of ['d1', 'd2']) a.step({ kind: 'learner', from: 'l', disk, message: { kind: 'ended', log: LOG } });
    tick(a);
    expect(fill(a, 'next')).toBe(46);
  });
});

test('slots below a vote leave the last of the journal to the log that ends logs', () => {
  const a = new AcceptorRig({ relief: 'retention' });
  vote(a, LOG, 1_000, 'x');
  a.setRoom(false, 200 * KIB);
  expect([LOG, 'retention'].map((log) => vote(a, log, 0, 'x'))).toEqual(['space', 'accepted']);
});

describe('logs that learners held at first, and hold no more', () => {
  const JOURNAL = 1024 * MIB;
  const [LARGE, SMALL] = [MIB, 100].map((bytes) => Batch.of([Buffer.alloc(bytes)])) as [Batch, Batch];

  /** How many of these batches the log takes from a slot on, up to `most`. */
  function taken(a: AcceptorRig, log: string, from: number, batch: Batch, most = 1_000): number {
    for (let first = from; first < from + most; first++) {
      const answer = a.answer({ kind: 'accept', log, ballot: classic(1), first, batch, watermark: first + 1 });
      if (answer.kind !== 'accepted') return first - from;
    }
    return most;
  }

  /** So many of them have taken all that they get. Learners have held the first slot of "sound", too. */
  function crowded(count: number): AcceptorRig {
    const a = new AcceptorRig({ journalBytes: JOURNAL });
    const logs = Array.from({ length: count }, (_, i) => `log ${i}`);
    for (const log of ['sound', ...logs]) {
      taken(a, log, 0, LARGE, 1);
      for (const disk of ['d1', 'd2'])
        a.step({ kind: 'learner', from: 'l', disk, message: { kind: 'held', log, held: 1, agreed: 1 } });
    }
    tick(a);
    for (const log of logs) taken(a, log, 1, LARGE);
    return a;
  }

  test('leave another log hundreds of small batches at a time, if they are dozens', () => {
    expect(taken(crowded(90), 'sound', 1, SMALL)).toBeGreaterThan(500);
  });
});

describe('moving votes when little space is left on the disk', () => {
  /** The log has so many values that must stay, and behind them much that is trimmed. Returns how many are written again. */
  function moved(values: number, room: number): number {
    const a = new AcceptorRig();
    for (let slot = 0; slot < values; slot++) vote(a, LOG, slot);
    hold(a, 'other', fill(a, 'other'));
    a.setRoom(false, room);
    a.compact(values);
    return a.persisted.length;
  }

  test('leaves the last 256 KiB to the command that ends a large log', () => {
    expect([500 * KIB, 600 * KIB, MIB, Infinity].map((room) => moved(90, room))).toEqual([0, 3, 6, 90]);
  });

  test('moves a small log only if all of it fits, with room for floors', () => {
    expect([305 * KIB, 320 * KIB].map((room) => moved(3, room))).toEqual([0, 3]);
  });

  test('does not read votes back that it could not write', () => {
    const effects = (room: number): string[] => {
      const a = new AcceptorRig();
      a.ask(accept(classic(1), 0, VALUE, 1));
      a.setRoom(false, room);
      return a.beginCompaction(1).map(({ kind }) => kind);
    };
    expect([effects(100 * KIB), effects(120 * KIB)]).toEqual([[], ['load']]);
  });

  test('writes nothing if the space went while the votes were read', () => {
    const written = (room: number): number => {
      const a = new AcceptorRig();
      const { ballot, batch } = accept(classic(1), 0, VALUE);
      a.ask(accept(ballot, 0, VALUE, 1));
      const moment = { now: a.now, random: 0 };
      const [load] = a.beginCompaction(1);
      if (load?.kind !== 'load') throw new Error('no load');
      a.setRoom(false, room);
      return a.machine.step({ kind: 'loaded', id: load.id, votes: [{ first: 0, ballot, batch }] }, moment).length;
    };
    expect([written(100 * KIB), written(120 * KIB)]).toEqual([0, 1]);
  });
});
