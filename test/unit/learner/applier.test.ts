/** Goal: nothing that was learned is passed over, however slow the machine is. Method: a clock that goes on whenever it is read. */
import { describe, expect, test } from '@jest/globals';
import type { ApplierOwner } from '../../../services/learner/apply/applier.ts';
import { FollowedLogs } from '../../../services/learner/followed-logs.ts';
import { Machines, RESULT_BYTES_MAX } from '../../../services/learner/serve/machines.ts';
import { Batch } from '#shared/base/batch.ts';
import { SynodError } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { counters } from '#shared/machine/counters.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { machineLog, MACHINES, RETENTION_LOG } from '#shared/machine/machines.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import { Applier } from '../../../services/learner/apply/applier.ts';
import { Backlog } from '../../../services/learner/apply/backlog.ts';
import type { LearnerNode } from '../../../services/learner/node.ts';
import { Learner } from '#shared/paxos/learner.ts';
import type { Votes } from '#shared/paxos/messages.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { AskResponse, ExecuteResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { MemoryCall } from '../../support/calls.ts';
import { logsThat, resourcesOn, schedulerOn } from '../../support/learner-ports.ts';
import { silentLog } from '../../support/silent-log.ts';
import { BALLOT, IDENTITY, clientOf, open } from '../replica/support.ts';
import { votes } from '../../support/paxos.ts';
import type { Call } from '#shared/wire/calls.ts';
import { ungrouped } from '../../support/placement.ts';

const logs = logsThat(() => Promise.reject(new Error('it is proposed')));

interface Rig {
  readonly applier: Applier;
  readonly backlog: Backlog;
  readonly followed: FollowedLogs;
  readonly replica: Replica;
  /** Runs what was put off until nothing is left, or so many steps of it. */
  readonly run: (steps?: number) => void;
  /** The logs whose slots were requested from acceptors. */
  readonly fetched: Set<string>;
  readonly pass: (ms: number) => void;
}

async function rigOf(msPerLook: number, queueBytesMax = 1e9, machine = counters(1)): Promise<Rig> {
  const replica = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf: () => machine });
  const later: (() => void)[] = [];
  const fetched = new Set<string>();
  let now = 0;
  const clock = { now: () => (now += msPerLook), after: () => () => undefined };
  const learner = new Learner(majority(3), 0);
  const followed = new FollowedLogs(replica, learner, silentLog, () => undefined);
  const backlog = new Backlog(replica, followed, queueBytesMax, silentLog, clock);
  // Where the clock hardly moves, a slice still ends after a step.
  const scheduler = schedulerOn((callback) => later.push(callback), msPerLook < 1 ? 9 : msPerLook);
  const owner: ApplierOwner = {
    machine: learner,
    replica,
    followed,
    backlog,
    placement: ungrouped(),
    perform: (effect) => void (effect.kind === 'fetch' && fetched.add(effect.message.log)),
    onApplied: () => undefined,
    onNeedsTick: () => undefined,
  };
  const applier = new Applier(owner, {
    clock,
    scheduler,
    random: { next: () => 0.5 },
    soon: (callback) => later.push(callback),
    onFatal: (error) => {
      throw error;
    },
  });
  const run = (steps = Infinity): void => {
    for (let step = 0; step < steps && later.length > 0; step++) later.shift()?.();
  };
  return { applier, backlog, followed, replica, run, fetched, pass: (ms) => (now += ms) };
}

function chosen(log: string, commands: readonly object[]) {
  const entries = commands.map((command, i) => ({
    kind: 'command' as const,
    client: clientOf(1),
    session: 0,
    sequence: i + 1,
    acknowledged: 0,
    payload: Buffer.from(JSON.stringify(command)),
  }));
  const batch = Batch.of([open(1), ...entries].map(encodeEntry));
  return { kind: 'chosen', log, first: 0, batch, ballot: BALLOT } as const;
}

test.each([1, 2, 3, 4, 5, 6, 7, 11])(
  'a long command is applied to its end although the time of its turn was over before it, at %d ms a look',
  async (ms) => {
    const { applier, backlog, replica, run } = await rigOf(ms);
    const names = ['x1', 'x2', 'x3', 'x4', 'x5'];
    for (const log of ['a', 'b', 'c', 'd'])
      applier.post(chosen(log, [...names.map((add) => ({ add })), { clear: 'x' }]));
    run();
    for (const log of ['a', 'b', 'c', 'd']) {
      expect([log, replica.progress(log)?.next]).toEqual([log, 7]);
      expect(Buffer.from(replica.ask(log, Buffer.from('{"list":""}'))).toString()).toBe('{"counters":[],"more":false}');
    }
    expect(backlog.bytes).toBe(replica.unsavedBytes);
  },
);

test('long commands wait while earlier changes fill the memory, until these are saved, and hold up no stop (R14)', async () => {
  const machine: StateMachine = {
    ...counters(1),
    *apply(command, rows) {
      yield;
      rows.set(command, new Uint8Array(10_000));
      return command;
    },
  };
  const { applier, replica, run } = await rigOf(1, 10_000, machine);
  applier.post(chosen('a', [[1], [2], [3], [4]]));
  run();
  expect(replica.progress('a')?.next).toBe(2);
  await replica.save();
  applier.tick();
  run();
  expect(replica.progress('a')?.next).toBe(3);
  const stopped = applier.stop();
  run();
  await stopped;
  expect([replica.progress('a')?.next, applier.waitsFor('a')]).toEqual([3, expect.stringContaining('on disk')]);
});

test.each([
  ['wait for one another if they may not fit into memory, and a short one passes them', 1_000_000, true],
  ['run side by side if they fit', 1e9, false],
])('long commands that only read %s (R14)', async (_, limit, isBounded) => {
  let [held, most] = [0, 0];
  const machine: StateMachine = {
    ...counters(1),
    *apply(command, rows) {
      const [count] = JSON.parse(Buffer.from(command).toString()) as [number];
      rows.set(command, new Uint8Array(10_000));
      for (let i = 0; i < count; i++) {
        most = Math.max(most, (held += rows.get(command)!.length));
        yield;
      }
      held -= count * 10_000;
      return command;
    },
  };
  const { applier, replica, run } = await rigOf(0.001, limit, machine);
  const logs = ['a', 'b', 'c', 'd', 'e'];
  for (const log of logs) applier.post(chosen(log, [[300]]));
  run(100);
  applier.post(chosen('short', [[1]]));
  run(10);
  expect([...logs, 'short'].filter((log) => replica.progress(log)?.next === 2)).toEqual(['short']);
  for (const _ of logs) {
    run();
    applier.tick();
  }
  run();
  expect([held, most < 4_200_000]).toEqual([0, isBounded]);
});

test('short commands that change much wait for a save, within a batch and in other logs (R14)', async () => {
  const machine: StateMachine = {
    ...counters(1),
    apply(command, rows) {
      rows.set(command, new Uint8Array(3_000_000));
      return command;
    },
  };
  const { applier, replica, run } = await rigOf(0, 1_000_000, machine);
  const applied = (): unknown[] => ['a', 'b'].map((log) => replica.progress(log)?.next);
  applier.post(chosen('a', [[1], [2], [3], [4]]));
  applier.post(chosen('b', [[1]]));
  run();
  expect(applied()).toEqual([3, undefined]);
  for (let saves = 0; saves < 2; saves++) {
    await replica.save();
    applier.tick();
    run();
  }
  expect(applied()).toEqual([5, 2]);
});

describe('long commands of several logs (R14)', () => {
  /** A command changes `count` rows, each about 1 KB of memory, and may then pause for ever. */
  async function start(queueBytesMax: number) {
    const rowsHeld = { now: 0, most: 0 };
    const machine: StateMachine = {
      ...counters(1),
      *apply(command, rows) {
        const [count, isEndless] = JSON.parse(Buffer.from(command).toString()) as [number, boolean];
        for (let i = 0; i < count; i++) {
          rows.delete(Buffer.from(String(i)));
          rowsHeld.most = Math.max(rowsHeld.most, ++rowsHeld.now);
          // More pauses than a command that does not grow may have.
          for (let pause = 0; pause < (isEndless ? 1 : 3); pause++) yield;
        }
        if (isEndless) for (;;) yield;
        rowsHeld.now -= count;
        return command;
      },
    };
    const rig = await rigOf(0, queueBytesMax, machine);
    const applyAll = async (logs: readonly string[]): Promise<unknown[]> => {
      for (let saves = 0; saves <= logs.length; saves++) {
        rig.run(10_000);
        await rig.replica.save();
        rig.applier.tick();
      }
      return logs.map((log) => rig.replica.progress(log)?.next);
    };
    return { ...rig, rowsHeld, applyAll };
  }

  test.each([
    [200_000, true],
    [1e9, false],
  ])('hold no more than the largest and their limit together (%i: %s)', async (bytesMax, isBounded) => {
    const { applier, rowsHeld, applyAll } = await start(bytesMax);
    const logs = ['a', 'b', 'c', 'd', 'e', 'f'];
    for (const log of logs) applier.post(chosen(log, [[1_000]]));
    expect(await applyAll(logs)).toEqual(logs.map(() => 2));
    expect(rowsHeld.most < 1_300).toBe(isBounded);
  });

  test('leave a log that waits behind them without fetches, which is named only once it has waited for long', async () => {
    const { applier, run, pass } = await start(200_000);
    for (const log of ['x', 'y', 'z']) applier.post(chosen(log, [[2_000, true]]));
    run(1_500);
    applier.post(chosen('a', [[2_000, true]]));
    run(100);
    expect(applier.withoutFetches()).toEqual([]);
    pass(2_000);
    expect(applier.withoutFetches()).toContain('a');
    expect(applier.waitsFor('a')).toContain('a long command of another log');
  });
});

test('a log whose values wait behind a long command leaves room for other logs, and asks for no more (R14)', async () => {
  let isLong = true;
  const machine: StateMachine = {
    ...counters(1),
    *apply() {
      while (isLong) yield;
      return new Uint8Array(0);
    },
  };
  const { applier, replica, run, fetched } = await rigOf(100, 10_000, machine);
  const vote = (log: string, first: number, bytes: number): void => {
    const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload: new Uint8Array(bytes) })]);
    for (const acceptor of [0, 1])
      applier.onMessage(acceptor, { kind: 'votes', log, ballot: BALLOT, first, count: 1, batch, watermark: 0 });
    run(10);
  };
  applier.post(chosen('slow', [{}]));
  for (let slot = 2; slot < 20; slot++) vote('slow', slot, 1_000);
  vote('other', 0, 10);
  expect(replica.progress('other')?.next).toBe(1);
  vote('other', 5, 10);
  applier.tick();
  run(10);
  expect([...fetched]).toEqual(['other']);
  isLong = false;
  run();
  await replica.save();
  applier.tick();
  run();
  expect(fetched).toContain('slow');
});

test('on a disk that is nearly full, a large plain log waits for space, and all others go on', async () => {
  const { applier, backlog, replica, run, fetched } = await rigOf(100);
  const vote = (log: string, first: number, bytes: number): number | undefined => {
    const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload: new Uint8Array(bytes) })]);
    backlog.checkSpace();
    applier.tick();
    for (const acceptor of [0, 1])
      applier.onMessage(acceptor, { kind: 'votes', log, ballot: BALLOT, first, count: 1, batch, watermark: 0 });
    run();
    return replica.progress(log)?.next;
  };
  const logs = { large: 1_100_000, small: 10, 'synod.machine.large': 1_100_000 };
  for (const [log, bytes] of Object.entries(logs)) vote(log, 0, bytes);
  Object.defineProperty(replica, 'isNearlyFull', { value: true, configurable: true });
  expect(Object.keys(logs).map((log) => vote(log, 1, 10))).toEqual([1, 2, 2]);
  expect([[...fetched], applier.blockedLogs()]).toEqual([[], ['large']]);
  Object.defineProperty(replica, 'isNearlyFull', { value: false });
  expect([vote('large', 1, 10), applier.blockedLogs()]).toEqual([2, []]);
});

test('whoever waits for room goes on after a save', async () => {
  const { applier, replica, run } = await rigOf(0.001, 10);
  applier.post(chosen('a', [{ add: 'x' }]));
  run();
  let hasRoom = false;
  const waiting = applier.hasRoom('a').then(() => (hasRoom = true));
  applier.tick();
  run();
  await Promise.resolve();
  expect(hasRoom).toBe(false);
  await replica.save();
  applier.tick();
  run();
  await waiting;
  expect(hasRoom).toBe(true);
});

/** A machine whose commands go on while `isLong` says so. */
const longWhile = (isLong: () => boolean): StateMachine => ({
  ...counters(1),
  *apply() {
    while (isLong()) yield;
    return new Uint8Array(0);
  },
});

test.each([
  ['4 MiB', 1e9, 1_100_000],
  ['its part of a small queue', 7_000, 1_000],
])(
  'no command is proposed while %s of its log waits behind a long one, except those of retention',
  async (_, max, bytes) => {
    let isLong = true;
    const { applier, backlog, replica, run } = await rigOf(
      100,
      max,
      longWhile(() => isLong),
    );
    const node = {
      applier,
      replica,
      logs,
      backlog,
      retention: { size: 0 },
      followed: { stopOf: () => undefined },
    } as unknown as LearnerNode;
    const others = { versionOf: () => 3, requireEverywhere: () => undefined };
    const machines = new Machines(MACHINES, node, others, resourcesOn());
    const call = { timeoutMs: 1_000, peer: '', caller: { role: 'operator' } } as unknown as Call;
    const execute = (machine: string, command: object): Promise<unknown> =>
      machines.execute({ header: undefined, machine, command: Buffer.from(JSON.stringify(command)) }, call);
    const fill = (log: string): void => {
      const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload: new Uint8Array(bytes) })]);
      for (let first = 2; first < 6; first++) applier.post({ kind: 'chosen', log, first, batch, ballot: BALLOT });
      run(10);
    };
    const log = machineLog('counters');
    applier.post(chosen(log, [{}]));
    run(10);
    await expect(execute('counters', { add: 'x' })).rejects.toThrow('it is proposed');
    fill(log);
    await expect(execute('counters', { add: 'x' })).rejects.toMatchObject({
      code: 'RESOURCE_EXHAUSTED',
      outcome: 'none',
    });
    isLong = false;
    run();
    await expect(execute('counters', { add: 'x' })).rejects.toThrow('it is proposed');
    applier.isFarBehind = (name) => name === RETENTION_LOG;
    await expect(execute('retention', { keep: 'a', slots: 1 })).rejects.toThrow('it is proposed');
  },
);

test('on a disk that is nearly full, only commands that make room are proposed', async () => {
  const { applier, backlog, replica } = await rigOf(100);
  const node = {
    applier,
    replica,
    logs,
    backlog,
    retention: { size: 0 },
    followed: { stopOf: () => undefined },
  } as unknown as LearnerNode;
  const others = { versionOf: () => 3, requireEverywhere: () => undefined };
  const machines = new Machines(new Map(MACHINES).set('own', counters()), node, others, resourcesOn());
  const call = { timeoutMs: 1_000, peer: '', caller: { role: 'operator' } } as unknown as Call;
  const execute = (machine: string, command: object): Promise<unknown> =>
    machines.execute({ header: undefined, machine, command: Buffer.from(JSON.stringify(command)) }, call);
  await expect(execute('own', { add: 'x' })).rejects.toThrow('it is proposed');
  Object.defineProperty(replica, 'isNearlyFull', { value: true });
  backlog.checkSpace();
  const refusal = { code: 'RESOURCE_EXHAUSTED', outcome: 'none' };
  await expect(execute('own', { clear: 'x' })).rejects.toMatchObject(refusal);
  await expect(execute('counters', { add: 'x' })).rejects.toMatchObject(refusal);
  await expect(execute('counters', { clear: 'x' })).rejects.toThrow('it is proposed');
  await expect(execute('retention', { keep: 'a', slots: 1 })).rejects.toThrow('it is proposed');
});

test.each([
  [{ end: 'a' }, 'no quorum answers'],
  [{ end: 'a', empty: true }, 'it is proposed'],
  [{ end: 'synod.machine.store.9', empty: true }, 'is that of a store'],
  [{ end: 'synod.machine.store.1', empty: true }, 'is that of a store'],
])(
  'a log that cannot be inherited can be ended, unless a store has it or may get it: %j, %s',
  async (command, outcome) => {
    const node = {
      barrier: { end: () => Promise.reject(new Error('no quorum answers')) },
      replica: { ask: () => Buffer.from('{"ended":0}') },
      followed: { stopOf: () => undefined },
      ended: new Set(),
      logs,
    } as unknown as LearnerNode;
    const others = { versionOf: () => 3, requireEverywhere: () => undefined };
    const request = { header: undefined, machine: 'retention', command: Buffer.from(JSON.stringify(command)) };
    const call = { timeoutMs: 1_000, peer: '', caller: { role: 'operator' } } as unknown as Call;
    await expect(new Machines(MACHINES, node, others, resourcesOn()).execute(request, call)).rejects.toThrow(outcome);
  },
);

test('a store whose log does not go on can be deleted, and its revisions are not used again', async () => {
  const late = new SynodError('DEADLINE_EXCEEDED', 'it is not applied');
  const node = {
    barrier: { linearizable: (log: string) => (log.endsWith('.2') ? Promise.reject(late) : Promise.resolve()) },
    replica: { ask: () => Buffer.from('{"stores":[{"name":"a","number":2,"from":0}]}') },
    logs: logsThat((command) => Promise.reject(new Error(Buffer.from(command).toString()))),
    followed: { stopOf: () => undefined },
  } as unknown as LearnerNode;
  const others = { versionOf: () => 3, requireEverywhere: () => undefined };
  const machines = new Machines(MACHINES, node, others, resourcesOn());
  const request = { header: undefined, machine: 'stores', command: Buffer.from('{"delete":"a"}') };
  const call = { timeoutMs: 1_000, peer: '', caller: { role: 'operator' } } as unknown as Call;
  await expect(machines.execute(request, call)).rejects.toThrow(/"revision":\d{13}/);
});

test('a result or an answer that fits into no message is an error that names its size and the limit', async () => {
  let bytes = new Uint8Array(RESULT_BYTES_MAX);
  const slot = LIMITS.slotsMax;
  const node = {
    logs: logsThat(() => Promise.resolve({ slot, result: bytes })),
    applier: { isFarBehind: () => false },
    backlog: { isDiskNearlyFull: false },
    barrier: { applied: () => Promise.resolve(), linearizable: () => Promise.resolve() },
    replica: { ask: () => bytes, progress: () => ({ next: slot }) },
    followed: { stopOf: () => undefined, requireUnstopped: () => undefined },
  } as unknown as LearnerNode;
  const others = { versionOf: () => 3, requireEverywhere: () => undefined };
  const machines = new Machines(MACHINES, node, others, resourcesOn());
  const request = { header: undefined, machine: 'counters', command: Buffer.from('{"add":"x"}') };
  const execute = () =>
    machines.execute(request, { timeoutMs: 1_000, peer: '', caller: { role: 'operator' } } as unknown as Call);
  const ask = () => machines.ask({ ...request, question: request.command, linearizable: false }, new MemoryCall());
  expect(ExecuteResponse.encode(await execute()).finish().length).toBeLessThan(LIMITS.messageBytesMax);
  expect(AskResponse.encode(await ask()).finish().length).toBeLessThan(LIMITS.messageBytesMax);
  bytes = new Uint8Array(RESULT_BYTES_MAX + 1);
  const error = {
    code: 'FAILED_PRECONDITION',
    message: expect.stringContaining('4193281 bytes; the limit is 4193280'),
  };
  await expect(execute()).rejects.toMatchObject({ ...error, outcome: 'unknown' });
  await expect(ask()).rejects.toMatchObject({ ...error, outcome: 'none' });
});

test('a log is far behind with 20,000 commands behind a long one, however small they are', async () => {
  const machine = longWhile(() => true);
  const { applier, run } = await rigOf(100, 1e9, machine);
  const isFarBehindWith = (slots: number): boolean => {
    for (const from of [0, 1])
      applier.onMessage(from, { kind: 'head', log: 'a', highest: slots, watermark: slots + 1, floor: 0 });
    run(10);
    return applier.isFarBehind('a');
  };
  applier.post(chosen('a', [{}]));
  expect([isFarBehindWith(19_999), isFarBehindWith(20_000)]).toEqual([false, true]);
});

test('a command counts as long by its own time, not by that of the commands before it', async () => {
  let pauses = 0;
  const machine = longWhile(() => ++pauses % 10 !== 0);
  const { applier, followed, run } = await rigOf(100, 1e9, machine);
  applier.post(chosen('a', [{}, {}]));
  while (pauses < 9) run(1);
  const first = followed.of('a').work?.paused;
  while (pauses < 11) run(1);
  const second = followed.of('a').work?.paused;
  expect([first?.slot, second?.slot]).toEqual([1, 2]);
  expect(second?.since).toBeGreaterThan(first?.since ?? Infinity);
  run();
  expect(followed.of('a').work?.paused).toBeUndefined();
});

test('the running command of a log that was ended is dropped, and that of another log goes on', async () => {
  const { applier, backlog, replica, run } = await rigOf(
    100,
    1e9,
    longWhile(() => true),
  );
  const batches = ['ended', 'other'].map((log) => chosen(log, [{}]));
  for (const batch of batches) applier.post(batch);
  run(10);
  replica.isEnded = (log) => log === 'ended';
  replica.end('ended');
  run(10);
  expect(backlog.bytes - replica.unsavedBytes).toBe(batches[1]?.batch.bytes.length);
  expect(replica.progress('ended')).toBeUndefined();
});

test('the commands that end logs are still learned when values that cannot be saved fill the queue', async () => {
  const { applier, backlog, run, fetched } = await rigOf(100, 7_000);
  const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload: new Uint8Array(8_000) })]);
  applier.post({ kind: 'chosen', log: 'a', first: 0, batch, ballot: BALLOT });
  run();
  for (const log of ['b', RETENTION_LOG])
    for (const from of [0, 1]) {
      applier.post({ kind: 'acceptor', from, message: { kind: 'head', log, highest: 5, watermark: 6, floor: 0 } });
      applier.onMessage(from, { kind: 'votes', log, ballot: BALLOT, first: 7, count: 1, batch, watermark: 6 });
    }
  for (let i = 0; i < 5; i++) {
    applier.tick();
    run();
  }
  expect([backlog.isFull, backlog.dropped, [...fetched]]).toEqual([true, 2, [RETENTION_LOG]]);
});

test('a stop gives up a command that does not end, and what was applied before it is saved', async () => {
  const machine: StateMachine = {
    ...counters(1),
    *apply(command) {
      while (command.length > 2) yield;
      return new Uint8Array(0);
    },
  };
  const { applier, replica, run } = await rigOf(100, 1e9, machine);
  applier.post(chosen('slow', [{}, { never: 'ends' }]));
  run(10);
  const stopped = applier.stop(1_000).then(() => 'stopped');
  run(100);
  expect(await Promise.race([stopped, new Promise(setImmediate)])).toBe('stopped');
  await replica.close();
  expect([replica.progress('slow')?.next, replica.unsavedBytes]).toEqual([2, 0]);
});

describe('votes that wait for a quorum', () => {
  const valueOf = (bytes: number): Batch =>
    Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload: new Uint8Array(bytes) })]);
  const [LARGE, SMALL] = [valueOf(1_000_000), valueOf(100)];
  const vote = (log: string, batch?: Batch, first = 0): Votes => ({ ...votes(BALLOT, first, 'x'), log, batch });

  /** Whether a second vote is enough for the first slot: only then is the first vote still there. */
  function isHeld({ applier, run, replica }: Rig, log: string): boolean {
    applier.onMessage(1, vote(log));
    run();
    return replica.progress(log)?.next === 1;
  }

  test.each([
    ['are forgotten if large values come for 300 logs', 300, 280, false],
    ['stay if they come for 250 logs (control)', 250, 220, true],
  ])('%s, and those of a small log stay', async (_name, logs, probed, expected) => {
    const rig = await rigOf(0);
    rig.applier.onMessage(0, vote('small', SMALL));
    for (let i = 0; i < logs; i++) rig.applier.onMessage(0, vote(`log ${i}`, LARGE));
    expect([isHeld(rig, `log ${probed}`), isHeld(rig, 'small')]).toEqual([expected, true]);
  });

  test('count without values too: later ones are not kept, and are fetched', async () => {
    const rig = await rigOf(1);
    for (let i = 0; i < 10; i++)
      for (let slot = 0; slot < 15_000; slot++) rig.applier.onMessage(0, vote(`log ${i}`, undefined, slot));
    for (const log of ['log 0', 'log 9']) for (const slot of [0, 1]) rig.applier.onMessage(1, vote(log, SMALL, slot));
    rig.run();
    rig.pass(100);
    rig.applier.tick();
    rig.run();
    expect(['log 0', 'log 9'].map((log) => rig.replica.progress(log)?.next)).toEqual([2, 1]);
    expect(rig.fetched).toContain('log 9');
  });
});

test('a store does not wait behind the plain logs that came before it, nor a plain log behind stores', async () => {
  const [plain, ofStore] = [(n: number) => `plain-${n}`, (n: number) => machineLog(`store.${n}`)];
  for (const [many, one] of [
    [plain, ofStore],
    [ofStore, plain],
  ] as const) {
    const { applier, replica, run } = await rigOf(1);
    for (let n = 1; n <= 100; n++) applier.post(chosen(many(n), []));
    applier.post(chosen(one(1), []));
    run(2);
    // The control: the last of the many still waits.
    expect([replica.progress(one(1))?.next, replica.progress(many(100))?.next]).toEqual([1, undefined]);
  }
});
