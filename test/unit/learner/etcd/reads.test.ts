/** Goal: what many ask of a store at once is shared among them. Method: a store on a log in memory, whose snapshots are counted. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test } from '@jest/globals';
import { unlessDeleted } from '../../../../services/learner/etcd/deleted.ts';
import { storeStatusOf } from '../../../../services/learner/etcd/status.ts';
import { SynodError } from '../../../../shared/base/errors.ts';
import { Shares, Turns } from '../../../../shared/base/shares.ts';
import { encodeJson } from '../../../../shared/machine/json.ts';
import type { ReadableRows } from '../../../../shared/machine/state-machine.ts';
import { Barrier } from '../../../../services/learner/barrier.ts';
import type { BarrierPorts } from '../../../../services/learner/barrier.ts';
import type { LearnerNode } from '../../../../services/learner/node.ts';
import { Waiting } from '../../../../services/learner/waiting.ts';
import { StoreNode } from '../../../../services/learner/etcd/node.ts';
import type { Sharing } from '../../../../services/learner/etcd/node.ts';
import { Effort } from '../../../../shared/replica/changes.ts';
import { Damage } from '../../../../shared/replica/damage.ts';
import { LogRows } from '../../../../shared/replica/machine-state.ts';
import { storeLog } from '../../../../shared/kv/log.ts';
import { range } from '../../../../shared/kv/range.ts';
import { atOnce } from '../../../../shared/kv/steps.ts';
import { txn } from '../../../../shared/kv/txn.ts';
import { PutRequest, RangeRequest, RangeResponse } from '../../../../shared/wire/gen-store/etcd/rpc.ts';
import type { RequestOp, TxnRequest } from '../../../../shared/wire/gen-store/etcd/rpc.ts';
import { Outcome } from '../../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { Prng } from '../../../support/prng.ts';
import { TestStore, utf8 } from '../../../support/store.ts';
import { realClock } from '../../../../shared/process/clock.ts';
import { StoreLog } from '../../../support/store-log.ts';
import { until } from '../../../support/until.ts';

test('however many long reads there are, few have a snapshot at a time, and all end', async () => {
  const { node, store } = await new StoreLog(realClock).join(1);
  let open = 0;
  let most = 0;
  const snapshotOf = store.snapshotOf.bind(store);
  store.snapshotOf = (log) => {
    const { rows, failed, close } = snapshotOf(log);
    most = Math.max(most, ++open);
    return {
      rows,
      failed,
      close: () => {
        open--;
        close();
      },
    };
  };
  const reads = Array.from({ length: 200 }, (_, i) =>
    node.read(
      true,
      1_000,
      function* () {
        for (let step = 0; step < 10; step++) yield;
        if (i % 2 === 1) throw new Error('refused');
        return i;
      },
      `caller ${i % 4}`,
    ),
  );
  const ends = await Promise.allSettled(reads);
  expect(ends.filter(({ status }) => status === 'fulfilled')).toHaveLength(100);
  expect([open, most]).toEqual([0, 32]);
  node.stop();
});

async function tenStores() {
  const learner = await new StoreLog(realClock).join(1);
  const ports = {
    learner,
    clock: realClock,
    soon: setImmediate,
    version: () => 1,
    others: () => [],
    propose: () => Promise.resolve({ slot: 0, result: new Uint8Array(0) }),
  };
  return { learner, nodes: Array.from({ length: 10 }, (_, i) => new StoreNode(storeLog(i + 1), 1, ports)) };
}

test.each([
  ['large reads of many stores go on one at a time, because they share one heap', true, 1],
  ['other long ones go on together (control)', false, 10],
])('%s', async (_, isLarge, expected) => {
  const { learner, nodes } = await tenStores();
  learner.store.snapshotOf = () => ({ rows: new TestStore().rows, failed: (error) => error, close: () => undefined });
  let [growing, most] = [0, 0];
  function* work(): Generator<void, void> {
    for (let step = 0; step < 3; step++) yield;
    most = Math.max(most, ++growing);
    for (let step = 0; step < 10; step++) yield;
    growing--;
  }
  const sharing: Sharing = { inTurn: (_caller, run) => run(), isLarge: () => isLarge };
  await Promise.all(nodes.map((node, i) => node.read(true, 1_000, work, String(i), sharing)));
  expect(most).toBe(expected);
});

test.each([
  ['a large read takes few turns while that of another caller waits', ['a', 'b'], 0, true],
  ['alone, it takes one for each step (control)', ['a'], 0, false],
  ['so it does if its steps are slow (control)', ['a', 'b'], 30, false],
])('%s', async (_, callers, stepMs, isHurried) => {
  const clock = new ManualClock();
  const { node } = await new StoreLog(clock).join(1);
  let now = clock.now();
  clock.now = () => now;
  let turns = 0;
  const count = (): NodeJS.Immediate => setImmediate(() => ([turns, timer] = [turns + 1, count()]));
  let timer = count();
  function* work(): Generator<void, number> {
    for (let step = 0; step < 640; step++) {
      now += stepMs;
      yield;
    }
    return turns;
  }
  const sharing: Sharing = { inTurn: (_caller, run) => run(), isLarge: () => true };
  const taken = await Promise.all(callers.map((caller) => node.read(true, 1_000, work, caller, sharing)));
  clearImmediate(timer);
  node.stop();
  expect(Math.min(...taken) < 64).toBe(isHurried);
});

test.each([
  ['have fewer snapshots than LMDB has readers', 10, 64],
  ['leave half of these to others if they are of one caller', 1, 32],
])('long reads of many stores together %s', async (_, callers, expected) => {
  const { learner, nodes } = await tenStores();
  let open = 0;
  let most = 0;
  learner.store.snapshotOf = () => {
    most = Math.max(most, ++open);
    return { rows: new TestStore().rows, failed: (error) => error, close: () => open-- };
  };
  function* work(): Generator<void, void> {
    for (let step = 0; step < 10; step++) yield;
  }
  await Promise.all(
    nodes.flatMap((node) => Array.from({ length: 20 }, (_, i) => node.read(true, 1_000, work, String(i % callers)))),
  );
  expect([open, most]).toEqual([0, expected]);
});

test('whoever asks for many long reads does not keep others waiting for theirs', async () => {
  const { node } = await new StoreLog(realClock).join(1);
  let greedy = 0;
  const read = (caller: string): Promise<number> =>
    node.read(
      true,
      1_000,
      function* () {
        for (let step = 0; step < 10; step++) yield;
        return caller === 'greedy' ? ++greedy : greedy;
      },
      caller,
    );
  const many = Array.from({ length: 300 }, () => read('greedy'));
  expect(await read('other')).toBeLessThan(40);
  expect(Math.max(...(await Promise.all(many)))).toBe(300);
  node.stop();
});

test('short reads do not wait for each of the long ones of their caller', async () => {
  const { node } = await new StoreLog(realClock).join(1);
  let turns = 0;
  let isOver = false;
  const read = (steps: number): Promise<number> =>
    node.read(
      true,
      1_000,
      function* () {
        for (let step = 0; step < steps; step++) yield;
        return turns;
      },
      'one',
    );
  const count = (): void => {
    turns++;
    if (!isOver) setImmediate(count);
  };
  const long = Array.from({ length: 40 }, () => read(50));
  await new Promise(setImmediate);
  count();
  expect(Math.max(...(await Promise.all(Array.from({ length: 100 }, () => read(0)))))).toBeLessThan(40);
  isOver = true;
  await Promise.all(long);
  node.stop();
});

test('whoever asks for many changes leaves room for those of others', async () => {
  const { node } = await new StoreLog(realClock).join(1);
  const renew = (caller: string): Promise<string> =>
    node.submit({ request: { $case: 'leaseKeepAlive', value: { ID: 1n } } }, caller).then(
      () => 'done',
      (error: unknown) => String(error),
    );
  const many = Array.from({ length: 10_000 }, () => renew('greedy'));
  const other = renew('other');
  expect(await other).toBe('done');
  expect((await Promise.all(many)).filter((each) => each === 'done')).toHaveLength(5_000);
  node.stop();
});

test('a change that took effect is not called one of too many requests', async () => {
  const { node, barrier } = await new StoreLog(realClock).join(1);
  const full = new SynodError('RESOURCE_EXHAUSTED', 'too many wait');
  barrier.applied = () => Promise.reject(full);
  const put = node.submit({ request: { $case: 'put', value: PutRequest.fromPartial({ key: utf8('k') }) } });
  const status = await put.catch((error: unknown) => storeStatusOf(error as SynodError));
  expect([node.head.revision, status]).toMatchObject([2, { details: 'etcdserver: request timed out' }]);
  expect(storeStatusOf(full).details).toBe('etcdserver: too many requests');
});

test('a change is answered while readers have all places, also in a store that may be deleted', async () => {
  const { store, stopped, id } = await new StoreLog(realClock).join(1);
  const tips = { ask: () => Promise.resolve(-1) };
  const ports = { store, stopped, tips, clock: realClock, waiting: new Waiting(realClock, 0) };
  const all = { progress: () => undefined, ask: () => encodeJson({ stores: [{ number: 1 }] }) };
  const learner = { barrier: new Barrier(ports as unknown as BarrierPorts), store: all, stopped };
  const result = Outcome.encode(Outcome.fromPartial({ results: [{ revision: 7n }] })).finish();
  const { barrier, propose } = unlessDeleted(learner as unknown as LearnerNode, () =>
    Promise.resolve({ slot: 0, result }),
  );
  const node = new StoreNode(storeLog(1), id, {
    learner: { ...ports, barrier },
    clock: realClock,
    soon: setImmediate,
    version: () => 3,
    others: () => [],
    propose,
  });
  const renewed = await node.submit({ request: { $case: 'leaseKeepAlive', value: { ID: 1n } } });
  expect(renewed.revision).toBe(7n);
  // Control: there is no place.
  await expect(node.look(false, 1_000, () => undefined)).rejects.toThrow('reads wait here');
});

test.each([
  { max: 96, own: 24, part: 6 },
  { max: 24, own: 6, part: 4 },
])('of $max places, one caller has $own reads waiting, and $part more at each store', async ({ max, own, part }) => {
  const log = new StoreLog(realClock);
  log.waitingMax = max;
  const { store, stopped, waiting, id } = await log.join(1);
  let answer = (_end: number): void => undefined;
  const answered = new Promise<number>((resolve) => (answer = resolve));
  const barrier = { linearizable: () => answered, applied: () => Promise.resolve() };
  const ports = {
    learner: { store, stopped, barrier, waiting },
    clock: realClock,
    soon: setImmediate,
    version: () => 3,
    others: () => [],
    propose: () => Promise.resolve({ slot: 0, result: new Uint8Array(0) }),
  };
  const [first, second] = [new StoreNode(storeLog(1), id, ports), new StoreNode(storeLog(2), id, ports)];
  for (const node of [first, second]) node.start();
  const taken = async (node: StoreNode, caller: string): Promise<number> => {
    const reads = await Promise.allSettled(Array.from({ length: 40 }, () => node.look(false, 1_000, () => 0, caller)));
    return reads.filter(({ status }) => status === 'fulfilled').length;
  };
  const counts = [taken(first, 'greedy'), taken(second, 'other'), taken(second, 'greedy')];
  answer(0);
  expect(await Promise.all(counts)).toEqual([own + part, own + part, part]);
  expect(waiting.refused).toBe(120 - 2 * own - 3 * part);
  expect(await taken(second, 'greedy')).toBe(own + part);
  for (const node of [first, second]) node.stop();
});

test.each(['RESOURCE_EXHAUSTED', 'DEADLINE_EXCEEDED', 'UNAVAILABLE'] as const)(
  'a read of a created store fails with %s if the read of the list of stores does',
  async (code) => {
    const linearizable = (log: string): Promise<number> =>
      log === storeLog(1) ? Promise.resolve(0) : Promise.reject(new SynodError(code, 'no list'));
    const learner = { barrier: { linearizable }, stopped: { of: () => undefined } };
    const { barrier } = unlessDeleted(learner as unknown as LearnerNode, () =>
      Promise.resolve({ slot: 0, result: new Uint8Array(0) }),
    );
    await expect(barrier.linearizable(storeLog(1), Infinity, 1_000)).rejects.toMatchObject({ code });
  },
);

test('only the first serializable read after a start waits for a quorum, and no longer than its caller', async () => {
  const learner = await new StoreLog(realClock).join(1);
  const { store, stopped, waiting } = learner;
  const waited: number[] = [];
  const linearizable = (_log: string, _to: number, timeoutMs: number): Promise<number> =>
    waited.push(timeoutMs) === 1 ? Promise.reject(new SynodError('UNAVAILABLE', 'no quorum')) : Promise.resolve(0);
  const unused = (): Promise<never> => Promise.reject(new Error('nothing is written'));
  const node = new StoreNode(storeLog(1), 1, {
    learner: { store, stopped, waiting, barrier: { applied: unused, linearizable } },
    clock: realClock,
    soon: setImmediate,
    version: () => 3,
    others: () => [],
    propose: unused,
  });
  await expect(node.look(true, 100, () => 'read')).rejects.toThrow('no quorum');
  for (const timeoutMs of [200, 300]) expect(await node.look(true, timeoutMs, () => 'read')).toBe('read');
  expect(waited).toEqual([100, 200]);
  learner.node.stop();
});

test('one caller gets half of the places, and others the rest', () => {
  const places = new Shares(5);
  expect([1, 2, 3, 4].map(() => places.take('greedy'))).toEqual([true, true, true, false]);
  expect([places.take('a'), places.take('b'), places.take('c')]).toEqual([true, true, false]);
  places.giveBack('greedy');
  expect([places.take('greedy', 2), places.take('c')]).toEqual([false, true]);
  expect([places.taken, places.takenBy('greedy')]).toEqual([5, 2]);
});

test('whoever asks for much work waits for its own, and others have their turns between', async () => {
  const turns = new Turns(4);
  const done: string[] = [];
  const work = (caller: string): Promise<void> =>
    turns.run(caller, async () => {
      await Promise.resolve();
      done.push(caller);
    });
  const all = [...Array.from({ length: 6 }, () => work('greedy')), work('a'), work('b'), work('a')];
  await Promise.all(all);
  expect(done).toEqual(['greedy', 'greedy', 'a', 'b', 'greedy', 'a', 'greedy', 'greedy', 'greedy']);
});

test('work that fails makes way for the next', async () => {
  const turns = new Turns(1);
  const failed = turns.run('a', () => Promise.reject(new Error('no')));
  const next = turns.run('a', () => Promise.resolve('yes'));
  await expect(failed).rejects.toThrow('no');
  expect(await next).toBe('yes');
});

test('keys are counted without looking at them, now and at earlier revisions', async () => {
  const { node } = await new StoreLog(realClock).join(1);
  const prng = new Prng(8);
  const key = (): Uint8Array => utf8(`k${prng.below(30)}`);
  for (let i = 0; i < 300; i++) {
    const value = { key: key(), rangeEnd: prng.chance(0.1) ? key() : new Uint8Array(0), prevKv: false };
    const put = PutRequest.fromPartial({ key: key(), value: utf8('v') });
    await node.submit(
      { request: prng.chance(0.4) ? { $case: 'deleteRange', value } : { $case: 'put', value: put } },
      'somebody',
    );
    if (i === 150) {
      const revision = BigInt(node.head.revision - 20);
      await node.submit({ request: { $case: 'compaction', value: { revision, physical: false } } }, 'somebody');
      await node.submit({ request: { $case: 'sweep', value: { events: 1_000 } } }, 'somebody');
    }
  }
  const { head } = node;
  for (let i = 0; i < 300; i++) {
    const revision = BigInt(head.compacted + prng.below(head.revision - head.compacted + 1));
    const bounds = { key: key(), rangeEnd: prng.pick([utf8('k9'), utf8('\0'), new Uint8Array(0)]) };
    const request = RangeRequest.fromPartial({
      ...bounds,
      revision,
      limit: BigInt(prng.below(5)),
      countOnly: prng.chance(0.3),
    });
    const [fast, slow] = node.view((rows) => {
      const plain = { get: rows.get.bind(rows), range: rows.range.bind(rows) };
      return [rows, plain].map((each) => RangeResponse.encode(atOnce(range(each, head, request))).finish());
    });
    expect(fast).toEqual(slow);
  }
  node.stop();
});

test('others have their turn after a few large values, also where nobody asked for values', () => {
  const store = new TestStore();
  for (let i = 0; i < 40; i++) store.put(`k${i}`, 'x'.repeat(256 * 1024));
  let read = 0;
  const rows: ReadableRows = {
    get: (key) => {
      const value = store.rows.get(key);
      read += value?.length ?? 0;
      return value;
    },
    *range(from, below) {
      for (const row of store.rows.range(from, below)) {
        read += row.value.length;
        yield row;
      }
    },
  };
  const pass: ReadableRows['pass'] = (from, below) => ({
    count: [...store.rows.range(from, below)].length,
    next: undefined,
  });
  for (const each of [rows, { ...rows, pass }]) {
    const request = RangeRequest.fromPartial({ key: utf8('k'), rangeEnd: utf8('l'), revision: 2n, countOnly: true });
    const run = range(each, store.head, request);
    for (let step = run.next(); ; step = run.next()) {
      expect(read).toBeLessThan(2 * 1024 * 1024);
      read = 0;
      if (step.done !== true) continue;
      expect(step.value.count).toBe(1n);
      break;
    }
  }
});

test.each([
  ['damage stops the log', new Damage('x', 'has a damaged row'), 1],
  ['another error does not stop the log', new Error('refused'), 0],
])('in a long read, %s', async (_, error, stopped) => {
  const { node, store } = await new StoreLog(realClock).join(1);
  await node.submit({ request: { $case: 'put', value: PutRequest.create({ key: utf8('a') }) } });
  const read = node.read(true, 1_000, function* () {
    for (let step = 0; step < 10; step++) yield;
    throw error;
  });
  await expect(read).rejects.toThrow(error.message);
  expect([...store.stopped()]).toHaveLength(stopped);
  node.stop();
});

describe('a large read', () => {
  /** Reads on a store whose clock moves by a second with each step of a read. */
  async function rig() {
    const learner = await new StoreLog(realClock).join(1);
    const state = { now: 0, open: 0 };
    learner.store.snapshotOf = () => {
      state.open++;
      return { rows: new TestStore().rows, failed: (error) => error, close: () => state.open-- };
    };
    const clock = { now: () => state.now, after: realClock.after.bind(realClock) };
    const ports = {
      version: () => 1,
      others: () => [],
      propose: () => Promise.resolve({ slot: 0, result: new Uint8Array(0) }),
    };
    const node = new StoreNode(storeLog(1), 1, { ...ports, learner, clock, soon: setImmediate });
    const read = (caller: string, steps: number, more: Partial<Sharing> = {}): Promise<string> => {
      function* work(): Generator<void, string> {
        for (let step = 0; step < steps; step++, state.now += 1_000) yield;
        return 'answered';
      }
      const sharing = { inTurn: <T>(_: string, run: () => T) => run(), isLarge: () => true, ...more };
      return node.read(true, 1_000, work, caller, sharing).catch((error: unknown) => (error as SynodError).code);
    };
    return { state, read };
  }

  test.each([
    ['is refused if it is divisible and keeps another caller waiting', true, 'other', 'RESOURCE_EXHAUSTED'],
    ['goes on if only its own caller waits', true, 'greedy', 'answered'],
    ['goes on if it is one range', false, 'other', 'answered'],
  ])('%s', async (_, isDivisible, waiter, end) => {
    const { read } = await rig();
    expect(await Promise.all([read('greedy', 50, { isDivisible }), read(waiter, 5)])).toEqual([end, 'answered']);
  });

  test('waits for one read of the caller that has the turn, not for its next one too', async () => {
    const turns = new Turns(1);
    const order: string[] = [];
    const run = (caller: string) => turns.run(caller, () => Promise.resolve(order.push(caller)));
    await Promise.all(['greedy', 'greedy', 'other'].map(run));
    expect(order).toEqual(['greedy', 'other', 'greedy']);
  });

  test('whose caller has left gives its snapshot back while it waits', async () => {
    const { state, read } = await rig();
    const first = read('greedy', 50);
    expect(await read('other', 5, { whyAbandoned: () => new SynodError('CANCELLED', 'gone') })).toBe('CANCELLED');
    expect(state.open).toBe(1);
    await first;
  });
});

test.each([
  ['a transaction pauses for what its inner ones have read, side by side', false, 900_000, 5],
  ['so it does if they are in one another', true, 900_000, 5],
  ['control: not if they read little', false, 9, 0],
])('%s', (_, isChain, bytes, pauses) => {
  const store = new TestStore();
  store.put('a', 'x'.repeat(bytes));
  const get: RequestOp = { request: { $case: 'requestRange', value: RangeRequest.create({ key: utf8('a') }) } };
  const of = (success: RequestOp[]): TxnRequest => ({ compare: [], success, failure: [] });
  const inner = (...ops: RequestOp[]): RequestOp => ({ request: { $case: 'requestTxn', value: of(ops) } });
  let ops: RequestOp[] = [];
  for (let i = 0; i < 10; i++) ops = isChain ? [inner(get, ...ops)] : [...ops, inner(get)];
  expect([...txn(store.rows, store.head, of(ops), undefined)]).toHaveLength(pauses);
});

test.each([
  ['a transaction pauses for the deleted keys that its counts pass over', 10_000, true],
  ['control: not if they are few', 10, false],
])('%s', (_, rows, doesPause) => {
  const store = new TestStore();
  // As many keys as deletions, so each count is 0.
  const pass = () => ({ count: rows, next: undefined });
  const passing = new LogRows({ get: () => undefined, range: () => [], pass, effort: new Effort() }, 'store', 1);
  const value = RangeRequest.create({ key: utf8('a'), rangeEnd: utf8('b'), countOnly: true });
  const success = Array<RequestOp>(40).fill({ request: { $case: 'requestRange', value } });
  const pauses = [...txn(passing, store.head, { compare: [], success, failure: [] }, undefined)];
  expect(pauses.length > 0).toBe(doesPause);
});

describe('the turns of long reads', () => {
  /** Each of `greedy` reads without an end at the store that is named with it. Counts their steps, and the turns, while `measured` runs. */
  async function beside(
    greedy: readonly (readonly [string, number])[],
    measured: (node: StoreNode) => Promise<unknown>,
  ) {
    const { learner, nodes } = await tenStores();
    const state = { open: 0, steps: 0, turns: 0, isOver: false };
    learner.store.snapshotOf = () => {
      state.open++;
      return { rows: new TestStore().rows, failed: (error) => error, close: () => undefined };
    };
    function* endless(): Generator<void, void> {
      for (; !state.isOver; state.steps++) yield;
    }
    const reads = greedy.map(([caller, store]) => nodes[store]!.read(true, 1_000, endless, caller));
    await until(() => state.open === greedy.length);
    state.steps = 0;
    const count = (): NodeJS.Immediate => setImmediate(() => ([state.turns, timer] = [state.turns + 1, count()]));
    let timer = count();
    await measured(nodes[0]!);
    clearImmediate(timer);
    state.isOver = true;
    await Promise.all(reads);
    return state;
  }
  function* hundredSteps(): Generator<void, void> {
    for (let step = 0; step < 100; step++) yield;
  }
  const sharing: Sharing = { inTurn: (_caller, run) => run(), isLarge: () => false };
  const nine = <T>(make: (at: number) => T): T[] => Array.from({ length: 9 }, (_, at) => make(at + 1));

  test('reads at many stores take one step in a turn together', async () => {
    const hundredTurns = async (): Promise<void> => {
      for (let turn = 0; turn < 100; turn++) await nextTurn();
    };
    const { steps } = await beside(
      nine((at) => ['greedy', at] as const),
      hundredTurns,
    );
    expect(Math.round(steps / 100)).toBe(1);
  });

  test.each([
    ['one caller at many stores has as many steps as another caller', nine((at) => ['greedy', at - 1] as const), 2],
    ['control: nine callers have nine times as many', nine((at) => [String(at), at - 1] as const), 10],
  ])('%s', async (_, greedy, turnsPerStep) => {
    const { turns } = await beside(greedy, (node) => node.read(true, 1_000, hundredSteps, 'other'));
    expect(Math.round(turns / 100)).toBe(turnsPerStep);
  });

  test('watches do not wait in the line of reads', async () => {
    const { turns } = await beside(
      nine((at) => [String(at), 0] as const),
      async (node) => {
        for (let step = 0; step < 100; step++) await node.turn('other');
      },
    );
    expect(Math.round(turns / 100)).toBe(1);
  });

  test('a large read that hurries waits in line between its bursts', async () => {
    const { steps } = await beside(
      nine((at) => [String(at), 0] as const),
      (node) => {
        function* work(): Generator<void, void> {
          for (let step = 0; step < 3_200; step++) yield;
        }
        return Promise.race(
          ['a', 'b'].map((caller) => node.read(true, 1_000, work, caller, { ...sharing, isLarge: () => true })),
        );
      },
    );
    // At least 99 bursts, and a step of each of the nine before each.
    expect(steps).toBeGreaterThanOrEqual(99 * 9);
  });

  test.each([
    ['a second try', false, 1],
    ['a large read for which nobody waits', true, 0],
  ])('%s has a step in every turn, however many others read', async (_, isLarge, failures) => {
    let left = failures;
    const whyTooLong = (): Error | undefined => (left-- > 0 ? new Error('too long') : undefined);
    const { turns } = await beside(
      nine((at) => [String(at), 0] as const),
      (node) => node.read(true, 1_000, hundredSteps, 'other', { ...sharing, isLarge: () => isLarge, whyTooLong }),
    );
    expect(Math.round(turns / 100)).toBe(1);
  });

  test('a read whose caller has left gives up its place in the line for second tries when the next one comes', async () => {
    const { learner, nodes } = await tenStores();
    learner.store.snapshotOf = () => ({ rows: new TestStore().rows, failed: (error) => error, close: () => undefined });
    const state = { firstTries: 0, isOver: false, hasLeft: false };
    function* endless(): Generator<void, void> {
      while (!state.isOver) yield;
    }
    const read = async (caller: string): Promise<string> => {
      let hasFailed = false;
      const whyTooLong = (): Error | undefined => {
        if (hasFailed) return undefined;
        [hasFailed, state.firstTries] = [true, state.firstTries + 1];
        return new Error('too long');
      };
      const whyAbandoned = () => (caller === 'leaves' && state.hasLeft ? new Error('has left') : undefined);
      return nodes[0]!
        .read(true, 1_000, endless, caller, { ...sharing, whyTooLong, whyAbandoned })
        .then(() => 'answered', String);
    };
    const [first, leaves] = [read('first'), read('leaves')];
    await until(() => state.firstTries === 2);
    state.hasLeft = true;
    const next = read('next');
    await until(() => state.firstTries === 3);
    const end = await Promise.race([leaves, nextTurn('still waits')]);
    state.isOver = true;
    expect([end, await first, await next]).toEqual(['Error: has left', 'answered', 'answered']);
  });
});

describe('while long reads have all places', () => {
  /** Each of `greedy` begins `each` reads at each of the first `stores` stores, and they end only when the others have had their time. */
  async function crowd(greedy: readonly string[], each: number, stores: number, more: Partial<Sharing> = {}) {
    const { learner, nodes } = await tenStores();
    const state = { open: 0, isOver: false };
    learner.store.snapshotOf = () => {
      state.open++;
      return { rows: new TestStore().rows, failed: (error) => error, close: () => state.open-- };
    };
    const sharing = { inTurn: <T>(_: string, run: () => T) => run(), isLarge: () => false, ...more };
    const beginnings: number[] = [];
    const reads = nodes.slice(0, stores).flatMap((node) =>
      greedy.flatMap((caller) =>
        Array.from({ length: each }, () => {
          const at = beginnings.push(0) - 1;
          function* work(): Generator<void, void> {
            beginnings[at]!++;
            while (!state.isOver) yield;
          }
          return node.read(true, 1_000, work, caller, sharing);
        }),
      ),
    );
    await until(() => state.open === reads.length);
    /** Whether a read of ten steps ends within 2,000 turns. */
    const isAnswered = async (store: number): Promise<boolean> => {
      function* work(): Generator<void, boolean> {
        for (let step = 0; step < 10; step++) yield;
        return true;
      }
      const answered = nodes[store]!.read(true, 1_000, work, 'other');
      for (let turn = 0; turn < 2_000; turn++) if (await Promise.race([answered, nextTurn(false)])) return true;
      return false;
    };
    /** Resolves to the reads that had more than one snapshot. None may fail. */
    const end = async (): Promise<number[]> => {
      state.isOver = true;
      await Promise.all(reads);
      return beginnings.flatMap((count, at) => (count > 2 ? [at] : []));
    };
    return { isAnswered, end };
  }

  test.each([
    ['of a store, the newest of a caller with many gives way to another caller, and begins again', 1, 0, false],
    ['of a store, so does one that waits for a large read', 1, 0, true],
    ['of a learner, the same holds for a read at another store', 2, 2, false],
  ])('%s', async (_, stores, store, isLarge) => {
    const { isAnswered, end } = await crowd(['a', 'b'], 16, stores, { isLarge: () => isLarge });
    const answers = [await isAnswered(store), await isAnswered(store), await isAnswered(store)];
    const again = await end();
    expect(answers).toEqual([true, true, true]);
    expect(again.length).toBeGreaterThan(0);
    expect(again.filter((at) => at % 16 !== 15)).toEqual([]);
  });

  test('control: the only read of a caller keeps its place', async () => {
    const callers = Array.from({ length: 32 }, (_, at) => String(at));
    const { isAnswered, end } = await crowd(callers, 1, 1);
    expect([await isAnswered(0), await end()]).toEqual([false, []]);
  });
});

test('a client of etcd hears of a denial only if nothing was done', () => {
  const detailsOf = (outcome: 'none' | 'unknown'): string =>
    storeStatusOf(new SynodError('PERMISSION_DENIED', 'denied', outcome)).details;
  expect([detailsOf('none'), detailsOf('unknown')]).toEqual(['denied', 'etcdserver: request timed out']);
});
