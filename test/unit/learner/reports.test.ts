/**
 * Goal: no acceptor adds a learner's report to that of a removed learner, and none misses a report (R18). Method: a learner without sockets,
 * whose acceptors the test plays.
 */
import { createHash } from 'node:crypto';
import { expect, test } from '@jest/globals';
import { LearnerNode } from '../../../services/learner/node.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { applyChange, NO_MEMBERS } from '#shared/membership/member-list.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { withoutProposers } from '../../support/learner-ports.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';
import { batchesOf, IDENTITY, someLog } from '../replica/support.ts';

const nothing = (): void => undefined;

/** Starts learner 1. An acceptor then shows it a list with these learners; the result has the logs that the learner reports to it. */
async function started(disk: MemoryDisk) {
  const reported: string[] = [];
  const replica = await openMemoryReplica(disk, { identity: IDENTITY });
  const node = new LearnerNode(
    {
      ...{ id: 1, quorum: majority(3), acceptors: [1, 2, 3], replica, newHash: () => createHash('sha256') },
      ...{ saveMs: 1_000, checkMs: 1e9, queueBytesMax: 1e6, compareMs: 1e9 },
    },
    {
      ...withoutProposers(),
      ...{ clock: new ManualClock(), random: { next: () => 0 }, log: silentLog, soon: queueMicrotask },
      ...{ toLearner: nothing, fillGap: nothing, note: nothing, onTransaction: nothing, onCopied: nothing },
      toAcceptor: (_, message) => {
        if (message.kind === 'held') reported.push(message.log);
        return true;
      },
      learners: () => [],
      copy: () => {
        throw new Error('there is no other learner');
      },
      lateBecause: () => '',
      onFatal: (error) => {
        throw error;
      },
    },
  );
  node.start();
  const show = (acceptor: number, number: number, learners: number[]): string[] => {
    const add = learners.map((id) => ({ role: 'learner', id, address: '', zone: '', isPinned: false }) as const);
    const isHeard = node.acceptors.all[acceptor - 1]?.state === 'heard';
    node.acceptors.onFrame(acceptor - 1, {
      welcome: isHeard ? undefined : { acceptor, disk: 'ab'.repeat(16), start: 1, draw: 1, position: 0 },
      members: { ...applyChange(NO_MEMBERS, { add }), number },
      position: 0,
      messages: [],
    });
    return reported.splice(0);
  };
  return { node, replica, show };
}

async function diskWithLog(): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  await applyAll(
    await openMemoryReplica(disk, { identity: IDENTITY }),
    batchesOf('x', someLog(20), () => 10),
  );
  return disk;
}

test('an acceptor with an older list gets no report until it has caught up, also after a restart of the learner', async () => {
  const disk = await diskWithLog();
  const first = await started(disk);
  expect([first.show(1, 2, [1, 2]), first.show(2, 1, [1, 2, 3])]).toEqual([['x'], []]);
  expect(first.node.acceptors.send(1, { kind: 'ended', log: 'y' })).toBe(false);
  await first.replica.save();
  first.node.silence();
  const { show } = await started(disk);
  expect([show(2, 1, [1, 2, 3]), show(2, 2, [1, 2])]).toEqual([[], ['x']]);
});

test('a learner that joins reports once it is listed, because acceptors drop earlier reports', async () => {
  const { show } = await started(await diskWithLog());
  expect([show(1, 1, [2]), show(1, 2, [1, 2])]).toEqual([[], ['x']]);
});
