/**
 * Goal: nobody can tell whether a deletion left a mark, or how far that is settled; and only fixed limits refuse one. Method: two stores in
 * memory get the same requests, and one of them marks what the other writes at once.
 */
import { describe, expect, test } from '@jest/globals';
import type { Row } from '../../../shared/machine/state-machine.ts';
import { Watches } from '../../../services/learner/etcd/watches.ts';
import { isSwept } from '../../../shared/kv/compaction.ts';
import { keysOf, leaseOf } from '../../../shared/kv/leases.ts';
import { KEYS_MAX, UNSETTLED_MAX } from '../../../shared/kv/marks.ts';
import { boundsOf, eventAt } from '../../../shared/kv/reading.ts';
import { Access, readRights } from '../../../shared/kv/rights.ts';
import { KIND, PRESENT, rowKeys, writeKey, writeLease } from '../../../shared/kv/rows.ts';
import { atOnce } from '../../../shared/kv/steps.ts';
import { Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { budgetOf } from '../../support/budget.ts';
import { stepping } from '../../support/stepping.ts';
import { Prng } from '../../support/prng.ts';
import { TestStore, text, utf8 } from '../../support/store.ts';

const of = ($case: string, value: object): Request => Request.fromPartial({ request: { $case, value } } as never);
const op = ($case: string, value: object): object => ({ request: { $case, value } });
const times = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));
const keyOf = (at: number): Uint8Array => utf8(`k${String(at).padStart(7, '0')}`);
const ALL = { key: utf8('k'), rangeEnd: utf8('l') };
const SWEEP = of('sweep', { events: 1_000 });

const errorOf = (store: TestStore, request: Request): string | undefined =>
  store.apply({ requests: [request] })[0]?.error;

function sweepAll(store: TestStore): void {
  while (!isSwept(store.head)) store.apply({ requests: [SWEEP] });
}

/** A store with a watch that is always there, and reads a little after each command. */
class Watched {
  readonly store: TestStore;
  readonly #turns: (() => void)[] = [];
  readonly #watches: Watches;
  readonly heard: string[];

  constructor(markAbove: number) {
    this.store = new TestStore({ markAbove });
    this.#watches = new Watches({
      name: '',
      answers: budgetOf(),
      scheduler: stepping(this.#turns),
      view: (read) => read(this.store.rows),
    });
    this.heard = this.watch(ALL, 0);
  }

  watch({ key, rangeEnd }: typeof ALL, from: number): string[] {
    const heard: string[] = [];
    const fail = (why: unknown): number => heard.push(String(why));
    this.#watches.add(
      {
        bounds: boundsOf(key, rangeEnd),
        wants: () => true,
        hasRoom: () => true,
        take: (events, _revision, rows) => {
          for (const { revision, key: name, version, before } of events)
            heard.push(`${revision} ${text(name)} ${version} ${version === 0 ? eventAt(rows, before)?.revision : ''}`);
        },
        compacted: fail,
        stopped: fail,
      },
      from,
    );
    return heard;
  }

  read(turns = Infinity): void {
    this.#watches.advance();
    for (let turn = 0; turn < turns && this.#turns.length > 0; turn++) this.#turns.shift()?.();
  }
}

test.each([
  ...times(20, (seed) => [seed, 12, 150] as const),
  // Several pages of keys, and marks that take several sweeps.
  ...times(2, (seed) => [seed, 2_500, 30] as const),
])('seed %i, %i keys: the same answers, reads and events with marks as without', (seed, keys, steps) => {
  const prng = new Prng(seed);
  const both = [new Watched(prng.below(3)), new Watched(20_000)] as const;
  const same = (look: (side: Watched) => unknown): void => {
    const [marking, writing] = both.map((side) =>
      JSON.stringify(look(side), (_, each: unknown) =>
        typeof each === 'bigint' ? Number(each) : each instanceof Uint8Array ? text(each) : each,
      ),
    );
    expect(marking).toBe(writing);
  };
  const lease = (): bigint => BigInt(1 + prng.below(2));
  const span = (): typeof ALL => {
    const [from, below] = [prng.below(keys), prng.below(keys)].sort((a, b) => a - b) as [number, number];
    return prng.chance(0.3) ? ALL : { key: keyOf(from), rangeEnd: keyOf(below + 1) };
  };
  const puts = (): object[] => {
    const [from, count, id] = [prng.below(keys), 1 + prng.below(keys), prng.chance(0.5) ? lease() : 0n];
    return times(count, (at) =>
      op('requestPut', { key: keyOf((from + at) % keys), lease: prng.chance(0.7) ? id : 0n }),
    );
  };
  const deletion = (): object => op('requestDeleteRange', span());
  const draws: (() => Request)[] = [
    () => of('txn', { success: puts() }),
    () => of('txn', { success: puts() }),
    () => of('put', { key: keyOf(prng.below(keys)), prevKv: true, ignoreLease: prng.chance(0.3) }),
    () => of('deleteRange', span()),
    () => of('deleteRange', { key: keyOf(prng.below(keys)) }),
    () =>
      of('txn', {
        compare: [{ ...span(), target: 0, result: prng.below(2) }],
        success: [deletion(), deletion(), op('requestRange', ALL)],
        failure: [op('requestTxn', { success: puts() }), op('requestTxn', { success: [deletion()] })],
      }),
    () => of('leaseGrant', { ID: lease(), TTL: 1n }),
    () => of('leaseGrant', { ID: lease(), TTL: 100n }),
    () => of('leaseRevoke', { ID: lease() }),
  ];
  for (let step = 0; step < steps; step++) {
    const requests = times(1 + prng.below(2), () => prng.pick(draws)());
    if (prng.chance(0.2)) requests.push(SWEEP);
    same(({ store }) => store.apply({ requests, clock: BigInt(store.head.clock), elapsedMs: 300n }));
    const turns = prng.below(3);
    for (const side of both) side.read(turns);
    const { revision, compacted } = both[0].store.head;
    const past = Math.max(1, compacted, revision - prng.below(6));
    const [within, id] = [span(), lease()];
    same(({ store }) => [store.range('k', 'l', { ...within, revision: BigInt(past) }), store.all()]);
    same(({ store: { rows, head } }) => [leaseOf(rows, id)?.ttl, atOnce(keysOf(rows, head, id))]);
    if (!prng.chance(0.15)) continue;
    same((side) => {
      const late = side.watch(within, Math.max(past, compacted + 1));
      side.read();
      side.store.apply({ requests: [of('compaction', { revision: BigInt(past) })] });
      return [late, side.heard.splice(0)];
    });
  }
  expect(both[0].store.head.markedAt).toBeGreaterThan(0);
  same((side) => {
    const { store } = side;
    side.read();
    store.apply({ requests: [of('put', { key: utf8('z') })] });
    store.run({ $case: 'compaction', value: { revision: BigInt(store.head.revision), physical: false } });
    sweepAll(store);
    return [side.heard, store.head.bytes, Object.values(KIND).map((kind) => store.rows.count(kind))];
  });
});

describe('keys that were deleted', () => {
  /** Rows that a transaction like that of a lock reads, or its refusal. It has 100 ranges, each over 1,100 deleted keys. */
  function lock(store: TestStore): number | string | undefined {
    let read = 0;
    const range = store.rows.range.bind(store.rows);
    store.rows.range = function* (from, below) {
      for (const row of range(from, below)) {
        read++;
        yield row;
      }
    };
    const ranges = times(100, () => op('requestRange', ALL));
    const requests = [of('txn', { success: [op('requestPut', { key: utf8('lock') }), ...ranges] })];
    const error = store.apply({ version: 9, requests })[0]?.error;
    return error === '' ? read : error;
  }

  function emptied(version: number): TestStore {
    const store = new TestStore({ version });
    store.apply({ requests: times(1_100, (at) => of('put', { key: keyOf(at) })) });
    store.delete('k', 'l');
    return store;
  }

  test.each([8, 9])('at version %i do not count against a transaction', (version) => {
    expect(lock(emptied(version))).toBeGreaterThan(100_000);
  });

  test('control: they do in a command of version 8', () => {
    expect(errorOf(emptied(8), of('txn', { success: times(100, () => op('requestRange', ALL)) }))).toBe(
      'request is too large',
    );
  });

  test('are not even read once their mark is settled', () => {
    const store = emptied(9);
    sweepAll(store);
    expect(lock(store)).toBe(0);
  });

  test('do not keep a user from their lease', () => {
    const store = new TestStore({ markAbove: 0 });
    store.grant(1, 100);
    store.put('k', '', { lease: 1n });
    store.apply({
      requests: [
        ...['root', 'ann'].map((name) => of('userAdd', { name })),
        of('userGrantRole', { user: 'root', role: 'root' }),
        of('authEnable', {}),
      ],
    });
    const { revision } = readRights(store.rows);
    const use = (): void => atOnce(new Access(store.rows, { user: 'ann', revision }).useLease(1n));
    expect(use).toThrow('permission denied');
    store.apply({ requests: [{ ...of('deleteRange', ALL), user: 'root', authRevision: BigInt(revision) }] });
    expect(store.head.marks).toHaveLength(1);
    expect(use).not.toThrow();
  });
});

describe('the limits', () => {
  /** As if the store had so many keys on lease 1, with values of this size. They take no memory. */
  function pretending(count: number, size = 0): TestStore {
    const store = new TestStore();
    store.grant(1, 1);
    store.rows.set(rowKeys.lease(1n), writeLease({ ...leaseOf(store.rows, 1n)!, keysAtMost: count }));
    const state = writeKey({ revision: 1, sub: 0, create: 1, version: 1, lease: 1n, size });
    const range = store.rows.range.bind(store.rows);
    store.rows.range = function* (from, below): Iterable<Row> {
      if (from[0] !== KIND.key && from[0] !== KIND.attached) return yield* range(from, below);
      const [prefix, value] = from[0] === KIND.key ? [from.slice(0, 1), state] : [from.slice(0, 9), PRESENT];
      // Keys are `k` and three bytes; a page begins just after one.
      const begin = Buffer.from(from.subarray(prefix.length));
      for (let at = begin.length < 4 ? 0 : begin.readUIntBE(1, 3) + 1; at < count; at++)
        yield { key: Uint8Array.of(...prefix, 0x6b, at >> 16, at >> 8, at), value };
    };
    return store;
  }

  test('a request deletes a million keys by a few rows, and one with more changes nothing', () => {
    const [most, more] = [pretending(KEYS_MAX), pretending(KEYS_MAX + 1)];
    const request = of('txn', { success: [op('requestPut', { key: utf8('z') }), op('requestDeleteRange', ALL)] });
    expect([errorOf(most, request), errorOf(more, request)]).toEqual(['', 'request is too large']);
    expect([most.head, more.head]).toMatchObject([
      { revision: 2, marks: [{ count: KEYS_MAX }] },
      { revision: 1, marks: [], bytes: 0 },
    ]);
    expect(most.rows.count()).toBeLessThan(10);
  });

  test('a deletion answers with up to 256 MiB', () => {
    const request = of('deleteRange', { ...ALL, prevKv: true });
    const errors = [255, 256].map((count) => errorOf(pretending(count, 2 ** 20), request));
    expect(errors).toEqual(['', 'request is too large']);
  });

  test('a lease takes a million keys and no more', () => {
    const store = pretending(KEYS_MAX);
    const request = of('put', { key: utf8('z'), lease: 1n });
    expect([errorOf(store, request), store.head.revision]).toEqual(['too many keys on the lease', 1]);
    expect(errorOf(pretending(KEYS_MAX - 1), request)).toBe('');
  });

  test('keys that have left a lease make room on it, and those that it has can be put again', () => {
    const store = new TestStore();
    store.grant(1, 100);
    store.put('a', '', { lease: 1n });
    store.rows.set(rowKeys.lease(1n), writeLease({ ...leaseOf(store.rows, 1n)!, keysAtMost: KEYS_MAX }));
    const counted = ['a', 'b'].map((key) => {
      store.put(key, '', { lease: 1n });
      return leaseOf(store.rows, 1n)?.keysAtMost;
    });
    expect(counted).toEqual([KEYS_MAX, 2]);
  });

  test('a lease that got more keys before there was a limit still ends at one revision', () => {
    const store = pretending(KEYS_MAX + 1);
    for (const ms of [1_000, 1_000]) store.advance(ms);
    expect(store.head).toMatchObject({ revision: 2, marks: [{ count: KEYS_MAX + 1, lease: 1n }] });
  });

  test('while too many marks are not settled, a large deletion is put off, but not the revocation of a lease', () => {
    const store = new TestStore({ markAbove: 0 });
    store.grant(1, 100);
    store.put('z', '', { lease: 1n });
    store.apply({ requests: times(UNSETTLED_MAX + 1, (at) => of('put', { key: keyOf(at) })) });
    store.txn({ success: times(UNSETTLED_MAX, (at) => op('requestDeleteRange', { key: keyOf(at) })) as never });
    const errors = [of('deleteRange', ALL), of('leaseRevoke', { ID: 1n })].map((request) => errorOf(store, request));
    expect(errors).toEqual(['too many requests', '']);
    sweepAll(store);
    expect([errorOf(store, of('deleteRange', ALL)), store.all()]).toEqual(['', []]);
  });
});
