/**
 * Goal: the entries that a learner keeps of stores and state machines have one bound in bytes, at any rate of commands.
 * Method: a learner without others, on a replica in memory and a clock that the test moves.
 */
import { createHash } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { UNSAVED_BYTES } from '../../../services/learner/trim/retention.ts';
import { Batch } from '#shared/base/batch.ts';
import { encodeCommand, encodeRequest } from '#shared/kv/command.ts';
import { storeLog } from '#shared/kv/log.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { counters } from '#shared/machine/counters.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { machineLog, MACHINES, machinesByLog, RETENTION_LOG, sessionOpening } from '#shared/machine/machines.ts';
import { retention } from '#shared/machine/retention.ts';
import { Session } from '#shared/machine/session.ts';
import type { CopyPart } from '#shared/replica/parts.ts';
import { LearnerNode } from '../../../services/learner/node.ts';
import type { LearnerNodePorts } from '../../../services/learner/node.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { COPY_LAYOUT } from '#shared/replica/copies.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { LogProgress } from '#shared/replica/types.ts';
import { schedulerOn, withoutProposers } from '../../support/learner-ports.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { silentLog } from '../../support/silent-log.ts';
import { BALLOT, batchesOf, clientOf, command, IDENTITY, open } from '../replica/support.ts';

const KEPT_BYTES = 400_000;

function nodeOn(replica: Replica, clock: ManualClock, ports: Partial<LearnerNodePorts> = {}): LearnerNode {
  const nothing = (): void => undefined;
  return new LearnerNode(
    {
      id: 1,
      quorum: majority(3),
      acceptors: [1, 2, 3],
      replica,
      newHash: () => createHash('sha256'),
      saveMs: 100,
      checkMs: 3_600_000,
      queueBytesMax: 1e9,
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
      ...ports,
    } as unknown as LearnerNodePorts,
  );
}

/** What is left of 1,000 commands of 1 KB after some seconds. */
async function kept(): Promise<LogProgress | undefined> {
  const replica = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf: () => counters() });
  const payload = Buffer.from('{"add":"x","by":1}'.padEnd(1_000));
  const sender = { client: clientOf(1), session: 0, payload };
  const commands = Array.from({ length: 1_000 }, (_, i): Entry => ({
    kind: 'command',
    ...sender,
    sequence: i + 1,
    acknowledged: i,
  }));
  await applyAll(
    replica,
    batchesOf('x', [open(1), ...commands], () => 1),
  );
  const clock = new ManualClock();
  const node = nodeOn(replica, clock);
  node.start();
  for (let step = 0; step < 50; step++) {
    clock.advance(100);
    await new Promise(setImmediate);
  }
  await node.stop();
  expect([...replica.stopped()]).toEqual([]);
  return replica.progress('x');
}

test('large commands of a state machine go long before there are 10,000 of them, and the latest stay', async () => {
  const left = await kept();
  expect(left?.bytes).toBeLessThanOrEqual(KEPT_BYTES);
  expect(left?.bytes).toBeGreaterThan(KEPT_BYTES - 2_000);
});

test.each([1, 50, 1_000])(
  'stores and state machines share that bound, at %d commands between two saves',
  async (rate) => {
    const machineOf = (log: string) => (isStoreLog(log) ? undefined : counters());
    const checkpoints = { bytes: 10_000 };
    const replica = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf, checkpoints });
    const clock = new ManualClock();
    const node = nodeOn(replica, clock, { soon: queueMicrotask, scheduler: schedulerOn(queueMicrotask) });
    // No other learner has confirmed anything.
    node.agreement.setLearners(3, true);
    node.start();
    const [quiet, busy] = [machineLog('quiet'), [storeLog(1), storeLog(2), machineLog('a'), machineLog('b')]];
    const refused = PutRequest.fromPartial({ key: Buffer.from('k'), value: Buffer.alloc(1_000), lease: 7n });
    const ofStore = encodeCommand({}, [encodeRequest({ request: { $case: 'put', value: refused } })]);
    const choose = (log: string, from: number, count: number): void => {
      const payload = isStoreLog(log) ? ofStore : Buffer.from('{"add":"x"}'.padEnd(1_000));
      for (let first = from; first < from + count; first++) {
        const entry = first === 0 ? sessionOpening(clientOf(1)) : { ...command(1, 0, first, first - 1), payload };
        node.applier.post({ kind: 'chosen', log, first, batch: Batch.of([encodeEntry(entry)]), ballot: BALLOT });
      }
    };
    choose(quiet, 0, 20);
    const end = Math.max(300, 3 * rate);
    let [bytes, most] = [0, 0];
    for (let first = 0; first < end; first += rate) {
      for (const log of busy) choose(log, first, rate);
      await new Promise(setImmediate);
      clock.advance(100);
      await new Promise(setImmediate);
      bytes = replica.logsWithRows().reduce((sum, log) => sum + log.bytes, 0);
      most = Math.max(most, bytes);
    }
    await node.stop();
    expect(busy.map((log) => replica.progress(log)?.held)).toEqual(busy.map(() => end));
    expect(most).toBeLessThanOrEqual(KEPT_BYTES);
    // The busy logs use what the quiet one leaves, and do not displace it.
    expect(bytes).toBeGreaterThan(KEPT_BYTES - 5_000);
    expect(replica.progress(quiet)?.first).toBe(0);
  },
);

test('a learner comes to rest although a batch that it must keep is above the bound', async () => {
  const replica = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf: () => counters() });
  const payload = Buffer.from('{"add":"x"}'.padEnd(2_000));
  const commands = Array.from({ length: 300 }, (_, i) => ({ ...command(1, 0, i + 1, i), payload }));
  await applyAll(
    replica,
    batchesOf('x', [open(1), ...commands], () => 301),
  );
  const [clock, onTransaction] = [new ManualClock(), jest.fn()];
  const node = nodeOn(replica, clock, { onTransaction });
  node.start();
  for (let step = 0; step < 50; step++) {
    clock.advance(100);
    await new Promise(setImmediate);
  }
  await node.stop();
  expect(onTransaction.mock.calls.length).toBeLessThan(3);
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
  const replicaAfter = async (...commands: string[]): Promise<Replica> => {
    const machineOf = (log: string) => (log === RETENTION_LOG ? retention : undefined);
    const replica = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf });
    await applyAll(
      replica,
      batchesOf(RETENTION_LOG, entriesOf(commands), () => 1),
    );
    return replica;
  };
  const limit = '{"keep":"x","slots":10}';
  const [replica, other] = [await replicaAfter(limit), await replicaAfter(limit, '{"keep":"x"}')];
  await applyAll(
    replica,
    batchesOf('x', entriesOf(Array.from({ length: 1_000 }, () => 'value')), () => 1),
  );
  const clock = new ManualClock();
  const node = nodeOn(replica, clock);
  let answer = (_end: number): void => undefined;
  const asked = jest.spyOn(node.barrier, 'linearizable').mockReturnValue(new Promise((resolve) => (answer = resolve)));
  node.start();
  clock.advance(1_000);
  for (let turn = 0; turn < 5; turn++) await new Promise(setImmediate);
  expect(asked).toHaveBeenCalled();
  const given = other.copyOut(RETENTION_LOG);
  const taken = replica.copyIn(given.header);
  taken.add([...given.rows()]);
  atOnce(replica.complete(taken));
  // The quorum answers when the copy can be read, and is not on disk yet.
  const save = replica.save.bind(replica);
  jest.spyOn(replica, 'save').mockImplementation(async () => {
    answer(given.header.next);
    for (let turn = 0; turn < 5; turn++) await new Promise(setImmediate);
    return save();
  });
  await node.adopt(node.followed.of(RETENTION_LOG), taken, 2);
  given.close();
  await node.stop();
  expect(replica.progress('x')).toMatchObject({ first: 0 });
});

describe('a session table that is not in memory', () => {
  const CLIENTS = 40;
  let disk: MemoryDisk;
  const started = (on = disk): Promise<Replica> =>
    openMemoryReplica(on, { identity: IDENTITY, machineOf: machinesByLog(MACHINES) });

  beforeEach(async () => {
    disk = new MemoryDisk();
    const clients = Array.from({ length: CLIENTS }, (_, i) => i);
    const large = clients.map(open);
    for (let sequence = 1; sequence <= 1_000; sequence++) large.push(...clients.map((i) => command(i, i, sequence)));
    const replica = await started();
    // The last batch is not in its session rows.
    await applyAll(
      replica,
      batchesOf('large', large, () => 9_500),
    );
    await replica.close();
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

  /** From now on, each of these logs is to drop all that it can. */
  async function trim(replica: Replica, logs: readonly string[]): Promise<void> {
    const commands = logs.map((log, i) => ({
      ...command(1, 0, i + 1, i),
      payload: Buffer.from(JSON.stringify({ trim: log, below: replica.progress(log)?.next })),
    }));
    await applyAll(
      replica,
      batchesOf(RETENTION_LOG, [open(1), ...commands], () => 100),
    );
  }

  test('is loaded in several turns to drop entries, which then go', async () => {
    const replica = await started();
    const node = nodeOn(replica, new ManualClock());
    const next = replica.progress('large')?.next ?? 0;
    await trim(replica, ['large']);
    const turns = await sessionsByTurn(async () => {
      node.retention.tick();
      while (replica.loadedSessions('large') === undefined) await new Promise(setImmediate);
    });
    expect(turns.length).toBeGreaterThan(1);
    expect(replica.progress('large')?.first).toBe(next - (next % replica.checkpointSlots));
    await replica.close();
  });

  test('of many small logs is loaded one at a time to drop entries, and its rows do not pile up (R14)', async () => {
    const [small, logs] = [new MemoryDisk(), Array.from({ length: 12 }, (_, i) => `small-${i}`)];
    const opens = Array.from({ length: 3_000 }, (_, i) => open(i));
    let replica = await started(small);
    for (const log of logs)
      await applyAll(
        replica,
        batchesOf(log, opens, () => 3_000),
      );
    await replica.close();
    replica = await started(small);
    const node = nodeOn(replica, new ManualClock());
    await trim(replica, logs);
    let unsaved = 0;
    // Nothing is saved during a round.
    for (const _round of logs) {
      node.retention.tick();
      for (let turn = 0; turn < 100; turn++) await new Promise(setImmediate);
      unsaved = Math.max(unsaved, replica.unsavedBytes);
      await replica.save();
    }
    expect(logs.filter((log) => replica.progress(log)?.first === 0)).toEqual([]);
    expect(unsaved).toBeLessThan(1.25 * UNSAVED_BYTES);
    await replica.close();
  });

  test('is loaded in several turns for a copy, where that is given and where it is taken', async () => {
    const [replica, other] = [await started(), await started(new MemoryDisk())];
    const node = nodeOn(replica, new ManualClock());
    const request = { log: 'large', from: 0, layout: COPY_LAYOUT, whole: true };
    const all: CopyPart[] = [];
    const given = await sessionsByTurn(async () => {
      await node.copies.prepare(request);
      all.push(...node.copies.parts(request));
    });
    const taken = await sessionsByTurn(
      () =>
        new Promise((onCopied) => {
          const next = () => Promise.resolve({ value: all.shift()! });
          const copy = () => ({ from: 'learner 2', parts: { next }, close: () => undefined });
          const { copier, followed } = nodeOn(other, new ManualClock(), { copy, onCopied, learners: () => [2] });
          copier.ask(followed.of('large'));
        }),
    );
    expect([given.length > 1, taken.length > 1, other.loadedSessions('large')?.size]).toEqual([true, true, CLIENTS]);
    await replica.close();
  });
});
