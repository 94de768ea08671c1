/**
 * Goal: logs whose floors never rise do not keep a journal from being trimmed, and lose no vote by being moved. Method: an acceptor's node
 * over a journal on a disk in memory. Another log writes several times what the journal takes, and learners hold all of that.
 */
import { expect, test } from '@jest/globals';
import { Batch } from '../../../shared/base/batch.ts';
import type { Journal } from '../../../shared/ports/journal.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';
import { open, settled } from '../journal/support.ts';
import { classic, owner } from '../paxos/support.ts';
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
    this.rig.node.tick();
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
