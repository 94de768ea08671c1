/**
 * Goal: the rows of a log whose name is damaged are removed, but never while they may be all that is left of it. Method: a learner without
 * sockets, whose acceptors and clock the test plays.
 */
import { createHash } from 'node:crypto';
import { expect, test } from '@jest/globals';
import { LearnerNode } from '../../../services/learner/node.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { KINDS, logInKey } from '#shared/replica/keys.ts';
import { withoutProposers } from '../../support/learner-ports.ts';
import { PROBE } from '#shared/paxos/messages.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { silentLog } from '../../support/silent-log.ts';
import { batchesOf, IDENTITY, someLog } from '../replica/support.ts';

const ACCEPTORS = [1, 2, 3];
const nothing = (): void => undefined;

test.each<[string, { heard: number; isLearned: boolean; isNamed?: boolean }, number[]]>([
  ['are removed once the log is here again', { heard: 2, isLearned: true }, [2, 3]],
  ['stay while acceptors have dropped values that are not here', { heard: 2, isLearned: false }, [1, 2]],
  ['stay while too few acceptors say which logs there are', { heard: 0, isLearned: false }, [1, 2]],
  ['stay while acceptors have sent only their welcomes', { heard: 2, isLearned: true, isNamed: false }, [1, 2, 3]],
])('the rows of a log whose progress row was damaged %s', async (_, { heard, isLearned, isNamed = true }, numbers) => {
  const [disk, clock] = [new MemoryDisk(), new ManualClock()];
  const logOf = (log: string) => batchesOf(log, someLog(20), () => 10);
  await applyAll(await openMemoryReplica(disk, { identity: IDENTITY }), [...logOf('x'), ...logOf('y')]);
  disk.damage((key, value) => (key[0] === KINDS.progress && logInKey(key) === 1 ? Buffer.alloc(0) : value));
  const replica = await openMemoryReplica(disk, { identity: IDENTITY });
  if (isLearned) await applyAll(replica, logOf('x'));
  const node = new LearnerNode(
    {
      id: 1,
      quorum: quorumSystem('majority', ACCEPTORS),
      acceptors: ACCEPTORS,
      replica,
      newHash: () => createHash('sha256'),
      saveMs: 1_000,
      checkMs: 1e9,
      queueBytesMax: 1e6,
      compareMs: 1e9,
    },
    {
      clock,
      ...withoutProposers(),
      random: { next: () => 0 },
      log: silentLog,
      soon: queueMicrotask,
      toAcceptor: () => true,
      toLearner: nothing,
      learners: () => [],
      copy: () => {
        throw new Error('there is no other learner');
      },
      fillGap: nothing,
      lateBecause: () => '',
      note: nothing,
      onTransaction: nothing,
      onCopied: nothing,
      onFatal: (error) => {
        throw error;
      },
    },
  );
  node.start();
  for (let at = 0; at < heard; at++)
    node.acceptors.onFrame(at, {
      welcome: { acceptor: at + 1, disk: 'ab'.repeat(16), start: 1, draw: 1, position: 0 },
      position: 0,
      messages: [
        { kind: 'head', log: 'x', highest: 19, watermark: 20, floor: 20 },
        ...(isNamed ? [{ kind: 'tip', log: PROBE.log, id: PROBE.id, tip: -1 } as const] : []),
      ],
    });
  for (let seconds = 0; seconds < 120; seconds++) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(1_000);
  }
  node.silence();
  await replica.close();
  const found = new Set<number>();
  disk.damage((key, value) => {
    if (key[0] !== KINDS.identity && key[0] !== KINDS.acceptor) found.add(logInKey(key));
    return value;
  });
  expect([...found].sort()).toEqual(numbers);
});
