/**
 * Goal: the entries that a learner keeps of a log with a state machine are bounded in bytes, and none goes before another learner has the
 * state. Method: a learner without others, on a store in memory and a clock that the test moves.
 */
import { createHash } from 'node:crypto';
import { afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { counters } from '../../../shared/machine/counters.ts';
import type { Entry } from '../../../shared/machine/entry.ts';
import { RETENTION_LOG } from '../../../shared/machine/machines.ts';
import { retention } from '../../../shared/machine/retention.ts';
import { Session } from '../../../shared/machine/session.ts';
import { Copying } from '../../../services/learner/copy/copying.ts';
import type { CopyingPorts } from '../../../services/learner/copy/copying.ts';
import type { CopyPart } from '../../../shared/replica/parts.ts';
import { Retention } from '../../../services/learner/trim/retention.ts';
import { LearnerNode } from '../../../services/learner/node.ts';
import type { LearnerNodePorts } from '../../../services/learner/node.ts';
import { majority } from '../../../shared/paxos/quorum/quorum.ts';
import { COPY_LAYOUT } from '../../../shared/replica/copies.ts';
import { UNSAVED_SESSIONS_BYTES } from '../../../shared/replica/dropping.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { LogProgress } from '../../../shared/replica/types.ts';
import { schedulerOn, withoutProposers } from '../../support/learner-ports.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { silentLog } from '../../support/silent-log.ts';
import { batchesOf, clientOf, command, IDENTITY, open } from '../replica/support.ts';

const KEPT_BYTES = 400_000;

function nodeOn(store: Replica, clock: ManualClock): LearnerNode {
  const nothing = (): void => undefined;
  return new LearnerNode(
    {
      id: 1,
      quorum: majority(3),
      acceptors: [1, 2, 3],
      store,
      newHash: () => createHash('sha256'),
      saveMs: 100,
      checkMs: 3_600_000,
      queueBytesMax: 1_000_000,
      compareMs: 1_000,
      keptBytesMax: KEPT_BYTES,
    },
    {
      clock,
      ...withoutProposers(),
      random: { next: () => 0 },
      log: silentLog,
      soon: setImmediate,
      toAcceptor: () => true,
      toLearner: nothing,
      onTransaction: nothing,
      note: nothing,
      onFatal: (error: unknown) => {
        throw error;
      },
    } as unknown as LearnerNodePorts,
  );
}

/** What is left of 1,000 commands of 1 KB after some seconds. */
async function keptAmong(learners: number): Promise<LogProgress | undefined> {
  const store = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf: () => counters() });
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
  const node = nodeOn(store, clock);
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

test('a limit that a copy lifts drops nothing while the copy is being saved', async () => {
  const entriesOf = (texts: readonly string[]): Entry[] => [
    open(1),
    ...texts.map((text, i): Entry => ({
      kind: 'command',
      client: clientOf(1),
      session: 0,
      sequence: i + 1,
      acknowledged: i,
      payload: Buffer.from(text),
    })),
  ];
  const storeAfter = async (...commands: string[]): Promise<Replica> => {
    const machineOf = (log: string) => (log === RETENTION_LOG ? retention : undefined);
    const store = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf });
    await applyAll(
      store,
      batchesOf(RETENTION_LOG, entriesOf(commands), () => 1),
    );
    return store;
  };
  const limit = '{"keep":"x","slots":10}';
  const [store, other] = [await storeAfter(limit), await storeAfter(limit, '{"keep":"x"}')];
  await applyAll(
    store,
    batchesOf('x', entriesOf(Array.from({ length: 1_000 }, () => 'value')), () => 1),
  );
  const clock = new ManualClock();
  const node = nodeOn(store, clock);
  let answer = (_end: number): void => undefined;
  const asked = jest.spyOn(node.barrier, 'linearizable').mockReturnValue(new Promise((resolve) => (answer = resolve)));
  node.start();
  clock.advance(1_000);
  expect(asked).toHaveBeenCalled();
  const given = other.copyOut(RETENTION_LOG);
  await node.applier.exclusively(RETENTION_LOG, async () => {
    const taken = store.copyIn(given.header);
    await taken.add([...given.rows]);
    // The quorum answers when the copy can be read, and is not on disk yet.
    const save = store.save.bind(store);
    jest.spyOn(store, 'save').mockImplementation(async () => {
      if (store.progress(RETENTION_LOG)?.next === given.header.next) answer(given.header.next);
      await new Promise(setImmediate);
      return save();
    });
    await taken.finish();
    taken.close();
  });
  given.close();
  await node.stop();
  expect(store.progress('x')).toMatchObject({ first: 0 });
});

describe('a session table that is not in memory', () => {
  const CLIENTS = 40;
  const disk = new MemoryDisk();
  const started = (on = disk): Promise<Replica> => openMemoryReplica(on, { identity: IDENTITY });

  beforeAll(async () => {
    const clients = Array.from({ length: CLIENTS }, (_, i) => i);
    const large = clients.map(open);
    for (let sequence = 1; sequence <= 1_000; sequence++) large.push(...clients.map((i) => command(i, i, sequence)));
    const long = [open(0), ...Array.from({ length: 10_001 }, (_, i) => command(0, 0, i + 1, i))];
    const store = await started();
    // The last batch of each is not in its session rows.
    await applyAll(store, [...batchesOf('large', large, () => 9_500), ...batchesOf('long', long, () => 9_000)]);
    await store.close();
  });
  afterEach(() => {
    jest.restoreAllMocks();
  });

  /** How many sessions were read in each turn that read any, until the work is done. */
  async function sessionsByTurn(work: () => Promise<unknown>): Promise<number[]> {
    const read = jest.spyOn(Session, 'read').mockClear();
    const counts: number[] = [];
    const state = { isDone: false };
    const done = work().finally(() => (state.isDone = true));
    do {
      await new Promise(setImmediate);
      counts.push(read.mock.calls.length);
      read.mockClear();
    } while (!state.isDone);
    await done;
    return counts.filter((count) => count > 0);
  }

  test('is known to be small by its rows, also if the log is long', async () => {
    const store = await started();
    expect(['long', 'large'].map((log) => store.hasSmallSessions(log))).toEqual([true, false]);
    expect(store.sessionCount('long')).toBeUndefined();
    await store.close();
  });

  test('is loaded in several turns to drop entries, which then go', async () => {
    const store = await started();
    const node = nodeOn(store, new ManualClock());
    const next = store.progress('large')?.next ?? 0;
    const keeping = new Retention(node, {
      nearSlots: 1,
      scheduler: schedulerOn(setImmediate),
      onFatal: () => undefined,
    });
    jest.spyOn(store, 'hasMachine').mockImplementation((log) => log === 'large');
    jest.spyOn(node.agreement, 'secured').mockReturnValue(next);
    const turns = await sessionsByTurn(async () => {
      keeping.dropEntries();
      while (store.sessionCount('large') === undefined) await new Promise(setImmediate);
    });
    expect(turns.length).toBeGreaterThan(1);
    keeping.dropEntries();
    expect(store.progress('large')?.first).toBe(next - (next % store.checkpointSlots));
    await store.close();
  });

  test('of many small logs is loaded one at a time to drop entries, and its rows do not pile up (R14)', async () => {
    const [small, logs] = [new MemoryDisk(), Array.from({ length: 12 }, (_, i) => `small-${i}`)];
    const opens = Array.from({ length: 3_000 }, (_, i) => open(i));
    let store = await started(small);
    for (const log of logs)
      await applyAll(
        store,
        batchesOf(log, opens, () => 3_000),
      );
    await store.close();
    store = await started(small);
    const node = nodeOn(store, new ManualClock());
    const keeping = new Retention(node, {
      nearSlots: 1,
      scheduler: schedulerOn(setImmediate),
      onFatal: () => undefined,
    });
    jest.spyOn(store, 'hasMachine').mockReturnValue(true);
    jest.spyOn(node.agreement, 'secured').mockReturnValue(3_000);
    keeping.dropEntries();
    expect(logs.slice(1).filter((log) => store.sessionCount(log) !== undefined)).toEqual([]);
    let unsaved = 0;
    while (logs.some((log) => store.sessionCount(log) === undefined)) {
      await new Promise(setImmediate);
      unsaved = Math.max(unsaved, store.unsavedBytes);
    }
    expect(unsaved).toBeLessThan(1.25 * UNSAVED_SESSIONS_BYTES);
    await store.close();
  });

  test('is loaded in several turns for a copy, where that is given and where it is taken', async () => {
    const [store, other] = [await started(), await started(new MemoryDisk())];
    const node = nodeOn(store, new ManualClock());
    const parts = node.copies.partsBetweenCommands(
      { log: 'large', from: 0, layout: COPY_LAYOUT, whole: true },
      node.applier,
    );
    const all: CopyPart[] = [];
    const given = await sessionsByTurn(async () => {
      for await (const part of parts) all.push(part);
    });
    const taken = await sessionsByTurn(
      () =>
        new Promise((onCopied) => {
          const next = () => Promise.resolve({ value: all.shift() });
          const copy = () => ({ from: 'learner 2', parts: { next }, close: () => undefined });
          const { applier, stopped } = nodeOn(other, new ManualClock());
          const ports = { store: other, applier, stopped, open: copy, onDone: onCopied, learners: () => [2] };
          const rest = { newHash: () => createHash('sha256'), log: silentLog, scheduler: schedulerOn(setImmediate) };
          new Copying({ ...ports, ...rest } as unknown as CopyingPorts).ask('large');
        }),
    );
    expect([given.length > 1, taken.length > 1, other.sessionCount('large')]).toEqual([true, true, CLIENTS]);
    await store.close();
  });
});
