/**
 * Goal: an acceptor whose journal fills while its disk stalls answers again once the disk goes on and learners hold everything. Method: an
 * acceptor's node over a journal on a disk in memory, which holds its syncs back.
 */
import { expect, test } from '@jest/globals';
import { Batch } from '#shared/base/batch.ts';
import { MemoryDisk } from '../../../services/local/embedded/memory-disk.ts';
import { open, settled } from '../journal/support.ts';
import { classic, owner, prepare } from '../../support/paxos.ts';
import { NodeRig } from './support.ts';

const MIB = 1024 * 1024;
const QUEUE_BYTES = 4 * MIB;

test.each([50_000, 3_000])(
  'a journal that filled with values of %i bytes while its disk stalled can be trimmed',
  async (size) => {
    const disk = new MemoryDisk();
    const options = { segmentBytes: MIB, bytesMax: 4 * MIB, reserveBytes: MIB + QUEUE_BYTES };
    const { journal } = await open(disk, options);
    const rig = await NodeRig.over(journal);
    const settle = async (rounds: number): Promise<void> => {
      for (let i = 0; i < rounds; i++) {
        await rig.settle();
        await settled();
      }
    };
    const batch = Batch.of([new Uint8Array(size).fill(65)]);
    let slot = 0;
    const vote = async (rounds: number): Promise<void> => {
      const watermark = Math.max(0, slot - 1_000);
      const message = { kind: 'accept', log: 'orders', ballot: classic(1), first: slot++, batch, watermark } as const;
      rig.node.post({ kind: 'proposer', from: 'p1', owner: owner(1), message });
      await settle(rounds);
    };
    while (journal.bytes <= options.bytesMax) await vote(3);
    let goOn = (): void => undefined;
    const stalled = new Promise<void>((resolve) => (goOn = resolve));
    disk.gate = (operation) => (operation.kind === 'sync' ? stalled : undefined);
    while (journal.queuedBytes < QUEUE_BYTES - size) await vote(1);
    disk.gate = () => undefined;
    goOn();
    await settle(30);

    for (const learnerDisk of ['d1', 'd2']) {
      const held = journal.synced - 5;
      rig.node.post({
        kind: 'learner',
        from: 'f',
        disk: learnerDisk,
        message: { kind: 'held', log: 'orders', held, agreed: held },
      });
    }
    rig.sent.length = 0;
    rig.node.post({
      kind: 'proposer',
      from: 'p2',
      owner: owner(2),
      message: prepare(classic(9, 2), { log: 'synod.new' }),
    });
    for (let second = 0; second < 10; second++) {
      rig.now += 1_000;
      rig.tick();
      if (!journal.hasRoom) journal.seekRoom();
      await settle(30);
    }
    expect(rig.kinds()).toContain('promised');
    expect([journal.hasRoom, rig.fatal]).toEqual([true, []]);
    await journal.close();
  },
);
