/**
 * Goal: the entries that a learner keeps of a log with a state machine are bounded in bytes, and none goes before another learner has the
 * state. Method: a learner without others, on a store in memory and a clock that the test moves.
 */
import { createHash } from 'node:crypto';
import { expect, test } from '@jest/globals';
import { counters } from '../../../shared/machine/counters.ts';
import type { Entry } from '../../../shared/machine/entry.ts';
import { LearnerNode } from '../../../shared/node/learner/node.ts';
import type { LearnerNodePorts } from '../../../shared/node/learner/node.ts';
import { majority } from '../../../shared/paxos/quorum/quorum.ts';
import type { LogProgress } from '../../../shared/replica/types.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { applyAll, MemoryDisk, openMemoryStore } from '../../support/memory-learner-store.ts';
import { silentLog } from '../../support/silent-log.ts';
import { batchesOf, clientOf, IDENTITY, open } from '../learner-store/support.ts';

const KEPT_BYTES = 400_000;

/** What is left of 1,000 commands of 1 KB after some seconds. */
async function keptAmong(learners: number): Promise<LogProgress | undefined> {
  const store = await openMemoryStore(new MemoryDisk(), { identity: IDENTITY, machineOf: () => counters() });
  const payload = Buffer.from('{"add":"x","by":1}'.padEnd(1_000));
  const sender = { client: clientOf(1), session: 0, payload };
  const commands = Array.from({ length: 1_000 }, (_, i): Entry => ({
    kind: 'command',
    ...sender,
    sequence: i + 1,
    acknowledged: i,
  }));
  await applyAll(
    store,
    batchesOf('x', [open(1), ...commands], () => 1),
  );
  const clock = new ManualClock();
  const nothing = (): void => undefined;
  const node = new LearnerNode(
    {
      id: 1,
      quorum: majority(3),
      acceptors: [1, 2, 3],
      store,
      newHash: () => createHash('sha256'),
      waitingMax: 10,
      saveMs: 100,
      checkMs: 3_600_000,
      queueBytesMax: 1_000_000,
      compareMs: 1_000,
      keptBytesMax: KEPT_BYTES,
    },
    {
      clock,
      random: { next: () => 0 },
      log: silentLog,
      soon: setImmediate,
      toAcceptor: () => true,
      toLearner: nothing,
      onTransaction: nothing,
      onFatal: (error: unknown) => {
        throw error;
      },
    } as unknown as LearnerNodePorts,
  );
  node.agreement.setLearners(learners, true);
  node.start();
  for (let step = 0; step < 50; step++) {
    clock.advance(100);
    await new Promise(setImmediate);
  }
  await node.stop();
  expect([...store.stopped()]).toEqual([]);
  return store.progress('x');
}

test('large commands of a state machine go long before there are 10,000 of them, and the latest stay', async () => {
  const kept = await keptAmong(1);
  expect(kept?.bytes).toBeLessThanOrEqual(KEPT_BYTES);
  expect(kept?.bytes).toBeGreaterThan(KEPT_BYTES - 2_000);
});

test('they stay while no other learner has the state', async () => {
  expect(await keptAmong(2)).toMatchObject({ first: 0 });
});
