/**
 * Goal: whatever its requests cost, one caller has little work in the log ahead of another, and ordinary requests go as they are. Method: the
 * gathering of a learner before the state machine, with a log that the test applies, and rows that count what is done with them.
 */
import { describe, expect, test } from '@jest/globals';
import type { WritableRows } from '../../../shared/machine/state-machine.ts';
import { Batcher } from '../../../services/learner/etcd/batcher.ts';
import { Timekeeper } from '../../../services/learner/etcd/timekeeper.ts';
import type { Refusal } from '../../../shared/kv/errors.ts';
import { store as machine, STORE_VERSION } from '../../../shared/kv/machine.ts';
import { readRights } from '../../../shared/kv/rights.ts';
import { KIND, rowKeys } from '../../../shared/kv/rows.ts';
import { atOnce } from '../../../shared/kv/steps.ts';
import { Compare_CompareResult, Compare_CompareTarget } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { Command, Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { TestStore, utf8 } from '../../support/store.ts';

const of = (request: object): Request => Request.fromPartial({ request } as never);
const put = (key: string, more = {}): Request => of({ $case: 'put', value: { key: utf8(key), ...more } });
const txn = (value: object): Request => of({ $case: 'txn', value });
const op = ($case: string, key: string, more = {}): object => ({
  request: { $case, value: { key: utf8(key), ...more } },
});
const times = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));

const unequal = { key: utf8('big'), target: Compare_CompareTarget.VALUE, result: Compare_CompareResult.NOT_EQUAL };
const compares = txn({ compare: times(7, () => unequal), success: [op('requestPut', 'done')] });

function withBig(store = new TestStore()): TestStore {
  store.put('big', 'x'.repeat(1_200_000));
  return store;
}

class Learner {
  readonly clock = new ManualClock();
  /** Rows and kilobytes that were read or written. */
  work = 0;
  readonly #due: (() => void)[] = [];
  readonly #log: (() => void)[] = [];
  readonly #batcher: Batcher;

  constructor(store: TestStore, version = STORE_VERSION) {
    const rows = this.#counting(store.rows);
    this.#batcher = new Batcher({
      clock: this.clock,
      soon: (callback) => this.#due.push(callback),
      execute: (command) =>
        new Promise((resolve) => {
          this.#log.push(() => {
            store.log.push(command);
            resolve(atOnce(machine.apply(command, rows) as Generator<void, Uint8Array>));
          });
        }),
      time: new Timekeeper(),
      version: () => version,
      round: () => 0,
    });
  }

  /** Resolves with the reason of the refusal, empty if there is none. */
  submit(request: Request, caller: string): Promise<string> {
    return this.#batcher.submit(request, { source: caller, isCancelled: false }).then(
      () => '',
      (error: unknown) => (error as Refusal).text,
    );
  }

  /** Sends what may be sent, and applies one command. */
  async step(): Promise<void> {
    this.#due.shift()?.();
    this.#log.shift()?.();
    await new Promise(setImmediate);
  }

  /** The work until this has its answer. */
  async workUntil(answer: Promise<unknown>): Promise<number> {
    const before = this.work;
    const state = { isOver: false };
    void answer.then(() => (state.isOver = true));
    while (!state.isOver) await this.step();
    return this.work - before;
  }

  #counting(rows: WritableRows): WritableRows {
    const count = (value?: Uint8Array): void => {
      this.work += 1 + (value?.length ?? 0) / 1024;
    };
    return {
      get: (key) => {
        const value = rows.get(key);
        count(value);
        return value;
      },
      *range(from, below) {
        for (const row of rows.range(from, below)) {
          count(row.value);
          yield row;
        }
      },
      set: (key, value) => {
        count(value);
        rows.set(key, value);
      },
      delete: (key) => {
        count();
        rows.delete(key);
      },
    };
  }
}

/** Each fills a store, and returns requests that are short and costly there. */
const COSTLY: Record<string, (store: TestStore) => Request[]> = {
  'comparisons of a large value': (store) => {
    withBig(store);
    return times(30, () => compares);
  },
  'copies of a large value': (store) => {
    withBig(store);
    return times(30, () => put('big', { ignoreValue: true }));
  },
  'earlier revisions': (store) => {
    for (let at = 0; at < 5; at++) withBig(store);
    return times(30, () => txn({ success: [op('requestRange', 'big', { revision: 2n, countOnly: true })] }));
  },
  'ranges of many keys': (store) => {
    store.apply({ requests: times(1_000, (at) => put(`k${at}`)) });
    return times(60, () => txn({ success: [op('requestRange', 'k', { rangeEnd: utf8('l'), countOnly: true })] }));
  },
  'leases with many keys': (store) =>
    times(10, (at) => {
      const ID = BigInt(at + 1);
      store.grant(at + 1, 1_000);
      store.apply({ requests: times(1_000, (key) => put(`${at}/${key}`, { lease: ID })) });
      return of({ $case: 'leaseRevoke', value: { ID } });
    }),
  'users with many permissions': (store) => {
    const grants = times(100, (at) => ({ name: 'r', perm: { permType: 2, key: utf8(`${at}`.padEnd(1_800)) } }));
    store.apply({
      requests: [
        of({ $case: 'roleAdd', value: { name: 'r' } }),
        ...grants.map((value) => of({ $case: 'roleGrantPermission', value })),
        ...['root', 'u0', 'u1'].flatMap((name) => [
          of({ $case: 'userAdd', value: { name } }),
          of({ $case: 'userGrantRole', value: { user: name, role: name === 'root' ? name : 'r' } }),
        ]),
        of({ $case: 'authEnable', value: { tokenKey: utf8('key') } }),
      ],
    });
    const authRevision = BigInt(readRights(store.rows).revision);
    return times(300, (at) => ({ ...put('0'.padEnd(1_800)), user: `u${at % 2}`, authRevision }));
  },
};

describe.each(Object.entries(COSTLY))('%s', (_, fill) => {
  async function run(version: number): Promise<{ ahead: number; errors: string[]; store: TestStore }> {
    const store = new TestStore();
    const learner = new Learner(store, version);
    const many = Promise.all(fill(store).map((request) => learner.submit(request, 'greedy')));
    const other = { ...put('v'), user: 'root', authRevision: BigInt(readRights(store.rows).revision) };
    const ahead = await learner.workUntil(learner.submit(other, 'other'));
    await learner.workUntil(many);
    return { ahead, errors: await many, store };
  }

  test('keep the put of another caller waiting for little, are all carried out, and come out the same on replay', async () => {
    const { ahead, errors, store } = await run(STORE_VERSION);
    expect(ahead).toBeLessThan(20_000);
    expect(new Set(errors)).toEqual(new Set(['']));
    const again = new TestStore();
    for (const command of store.log) again.apply(Command.decode(command));
    expect(again.rows.equals(store.rows)).toBe(true);
  });

  test('control: commands of version 2 have no budget', async () => {
    expect((await run(2)).ahead).toBeGreaterThan(40_000);
  });
});

test('a transaction reads no value to count, at an earlier revision, the keys that it deletes', async () => {
  const count = op('requestRange', 'big', { revision: 2n, countOnly: true });
  const inner = { request: { $case: 'requestTxn', value: { success: times(50, () => count) } } };
  const request = txn({ success: [op('requestDeleteRange', 'big'), inner] });
  const workOf = (version: number): Promise<number> => {
    const learner = new Learner(withBig(), version);
    return learner.workUntil(learner.submit(request, 'a'));
  };
  expect(await workOf(STORE_VERSION)).toBeLessThan(2_000);
  // The control, with the same answers.
  expect(await workOf(5)).toBeGreaterThan(50_000);
  expect(withBig().apply({ requests: [request] })).toEqual(withBig().apply({ version: 5, requests: [request] }));
});

describe('requests that were put off', () => {
  test('take effect once', async () => {
    const store = withBig();
    const learner = new Learner(store);
    const request = txn({ success: [op('requestPut', 'n'), op('requestRange', 'big')] });
    await learner.workUntil(Promise.all(times(50, () => learner.submit(request, 'a'))));
    expect([store.range('n').kvs[0]?.version, store.head.revision]).toEqual([50n, 52]);
    expect(store.log.length).toBeGreaterThan(3);
  });

  test('have not read the values that they compare, so cheap ones of the same caller pass them', async () => {
    const learner = new Learner(withBig());
    void times(100, () => learner.submit(compares, 'greedy'));
    expect(await learner.workUntil(learner.submit(put('v'), 'greedy'))).toBeLessThan(5_000);
  });

  test('are refused if one alone would read more than 100 MB, but not in older commands', () => {
    const requests = [txn({ compare: times(100, () => unequal) })];
    const errors = [3, 2].map((version) => withBig().apply({ version, requests })[0]?.error);
    expect(errors).toEqual(['request is too large', '']);
  });

  test('have one command ahead of a put', async () => {
    const learner = new Learner(withBig());
    const large = txn({ compare: times(40, () => unequal) });
    void times(100, () => learner.submit(large, 'greedy'));
    for (let step = 0; step < 6; step++) await learner.step();
    expect(await learner.workUntil(learner.submit(put('v'), 'greedy'))).toBeLessThan(50_000);
  });

  test('are all done, however long that takes', async () => {
    const store = withBig();
    const learner = new Learner(store);
    const many = Promise.all(times(100, () => learner.submit(compares, 'greedy')));
    for (let step = 0; step < 10; step++) await learner.step();
    learner.clock.advance(60_000);
    await learner.workUntil(many);
    expect([new Set(await many), store.range('done').kvs[0]?.version]).toEqual([new Set(['']), 100n]);
  });
});

test('puts, and transactions like those of Kubernetes, are not put off, even behind costly ones of another caller', async () => {
  const store = withBig();
  store.grant(1, 1_000);
  const learner = new Learner(store);
  const more = { value: new Uint8Array(5_000), lease: 1n };
  const update = (key: string): Request =>
    txn({
      compare: [{ key: utf8(key), target: Compare_CompareTarget.MOD }],
      success: [op('requestPut', key, more)],
      failure: [op('requestRange', key)],
    });
  void times(10, () => learner.submit(compares, 'greedy'));
  const requests = times(1_000, (at) => [update(`k${at}`), update(`k${at}`), put(`p${at}`, { lease: 1n })]).flat();
  const all = Promise.all(requests.map((request) => learner.submit({ ...request, user: 'app' }, 'app')));
  await learner.workUntil(all);
  expect(new Set(await all)).toEqual(new Set(['']));
  const logged = store.log.flatMap((command) => Command.decode(command).requests);
  expect(logged.filter(({ user }) => user === 'app')).toHaveLength(3_000);
});

test('a deletion does not go through all of a huge range, except in older commands', () => {
  const store = new TestStore();
  store.put('k', '');
  const row = store.rows.get(rowKeys.key(utf8('k')))!;
  const range = store.rows.range.bind(store.rows);
  let looked = 0;
  // The same key again and again stands for 150,000.
  store.rows.range = function* (from, below) {
    if (from[0] !== KIND.key) yield* range(from, below);
    else while (looked++ < 150_000) yield { key: rowKeys.key(utf8('k')), value: row };
  };
  const requests = [of({ $case: 'deleteRange', value: { key: utf8('k'), rangeEnd: utf8('l') } })];
  const ends = [3, 2].map((version) => {
    looked = 0;
    return [store.apply({ version, requests })[0]?.error, looked < 150_000];
  });
  expect(ends).toEqual([
    ['request is too large', true],
    ['request is too large', false],
  ]);
});

describe('the renewal of a lease by a user', () => {
  /** A user with so many permissions, whose lease holds a key. */
  function setUp(permissions: number, keyBytes = 50): { store: TestStore; renewal: Request; costly: Request } {
    const store = withBig();
    store.grant(1, 1_000);
    const grants = times(permissions, (at) => ({
      name: 'r',
      perm: { permType: 2, key: utf8(`${at}`.padEnd(keyBytes)) },
    }));
    store.apply({
      requests: [
        put('0'.padEnd(keyBytes), { lease: 1n }),
        of({ $case: 'roleAdd', value: { name: 'r' } }),
        ...grants.map((value) => of({ $case: 'roleGrantPermission', value })),
        ...['root', 'u'].flatMap((name) => [
          of({ $case: 'userAdd', value: { name } }),
          of({ $case: 'userGrantRole', value: { user: name, role: name === 'root' ? name : 'r' } }),
        ]),
        of({ $case: 'authEnable', value: { tokenKey: utf8('key') } }),
      ],
    });
    const authRevision = BigInt(readRights(store.rows).revision);
    const renewal = { ...of({ $case: 'leaseKeepAlive', value: { ID: 1n } }), user: 'u', authRevision };
    return { store, renewal, costly: { ...compares, user: 'root', authRevision } };
  }

  test('needs no spare work, unless the user has very many permissions', () => {
    const errors = [20, 200].map((permissions) => {
      const { store, renewal } = setUp(permissions);
      return store.apply({ requests: [renewal], budget: { spare: 0, callers: [], costly: false } })[0]?.error;
    });
    expect(errors).toEqual(['', 'too many requests']);
  });

  test('passes the costly requests of its caller if it is put off', async () => {
    const { store, renewal, costly } = setUp(120, 1_800);
    const learner = new Learner(store);
    let done = 0;
    for (let at = 0; at < 100; at++) void learner.submit(costly, 'a').then(() => done++);
    for (let step = 0; step < 2; step++) await learner.step();
    const renewals = Promise.all(
      times(3, () => [learner.submit(costly, 'a'), learner.submit(renewal, 'a')]).map(([, answer]) => answer!),
    );
    const last = learner.submit(costly, 'a');
    await learner.workUntil(renewals);
    expect(await renewals).toEqual(['', '', '']);
    const logged = store.log.flatMap((command) => Command.decode(command).requests);
    expect(logged.filter(({ user }) => user === 'u').length).toBeGreaterThan(3);
    expect(done).toBeLessThan(20);
    // The control: another request waits for them all.
    await learner.workUntil(last);
    expect(done).toBe(100);
  });
});

describe('a transaction whose leases get keys while it is on its way', () => {
  const leases = times(81, (at) => BigInt(at + 1));

  /** The user may write in 250 ranges. A lease takes one search, and one more for each of these in which it has keys. */
  function setUp(): { store: TestStore; as: (request: Request, user?: string) => Request } {
    const store = new TestStore();
    for (const lease of leases) store.grant(Number(lease), 1_000);
    const perm = (at: number): object => ({ permType: 2, key: utf8(`${at}/`), rangeEnd: utf8(`${at}/x`) });
    store.apply({
      requests: [
        of({ $case: 'roleAdd', value: { name: 'r' } }),
        ...times(250, (at) => of({ $case: 'roleGrantPermission', value: { name: 'r', perm: perm(at) } })),
        ...['root', 'u'].flatMap((name) => [
          of({ $case: 'userAdd', value: { name } }),
          of({ $case: 'userGrantRole', value: { user: name, role: name === 'root' ? name : 'r' } }),
        ]),
        of({ $case: 'authEnable', value: { tokenKey: utf8('key') } }),
      ],
    });
    const authRevision = BigInt(readRights(store.rows).revision);
    return { store, as: (request, user = 'u') => ({ ...request, user, authRevision }) };
  }

  const request = txn({ success: leases.map((lease) => op('requestPut', `0/new${lease}`, { lease })) });

  test.each([
    ['is refused without an effect above the limit of searches', 250, STORE_VERSION, 'request is too large'],
    ['control: is carried out with as many as a learner lets through', 249, STORE_VERSION, ''],
    ['control: is carried out in commands of version 7', 250, 7, ''],
  ])('%s', async (_, ranges, version, error) => {
    const { store, as } = setUp();
    const learner = new Learner(store, version);
    const answer = learner.submit(as(request), 'a');
    for (const lease of leases) store.apply({ requests: times(ranges, (at) => as(put(`${at}/${lease}`, { lease }))) });
    const { revision } = store.head;
    await learner.workUntil(answer);
    expect([await answer, store.head.revision - revision]).toEqual([error, error === '' ? 1 : 0]);
  });

  test('has a limit of its own in its command, and none in a command of version 7', () => {
    const { store, as } = setUp();
    for (const lease of leases) store.apply({ requests: times(250, (at) => as(put(`${at}/${lease}`, { lease }))) });
    const renewals = leases.map((ID) => as(of({ $case: 'leaseKeepAlive', value: { ID } })));
    const errorsOf = (command: Partial<Command>): Set<string> =>
      new Set(store.apply(command).map(({ error }) => error));
    expect(errorsOf({ requests: renewals })).toEqual(new Set(['']));
    expect(errorsOf({ requests: [as(request)] })).toEqual(new Set(['request is too large']));
    expect(errorsOf({ version: 7, requests: [as(request)] })).toEqual(new Set(['']));
  });
});
