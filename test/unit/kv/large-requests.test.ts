/**
 * Goal: a request of any size takes effect at one revision, nobody sees it before that, and only fixed limits refuse it. Method: a
 * store in memory, which the test reads in the pauses of a command.
 */
import { describe, expect, test } from '@jest/globals';
import { Watches } from '../../../services/learner/etcd/watches.ts';
import { Answer } from '#shared/kv/answer.ts';
import { boundsOf } from '#shared/kv/bounds.ts';
import type { Request } from '#shared/kv/command.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { KEYS_MAX } from '#shared/kv/limits.ts';
import { Reader } from '#shared/kv/reader.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { budgetOf } from '../../support/budget.ts';
import { stepping } from '../../support/stepping.ts';
import { commandOf, requestOf, TestStore, text, utf8 } from '../../support/store.ts';

const op = ($case: string, value: object): object => ({ request: { $case, value } });
const times = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));
const keyOf = (at: number): string => `k${String(at).padStart(7, '0')}`;
const ALL = { key: utf8('k'), rangeEnd: utf8('l') };

function errorOf(store: TestStore, request: Request): string {
  const [result] = atOnce(store.steps(commandOf({ requests: [request] }))).results;
  return result instanceof Refusal ? result.text : '';
}

/** A store with `count` keys on lease 1. */
function filled(count: number): TestStore {
  const store = new TestStore();
  store.grant(1, 100);
  store.apply({
    requests: times(count, (at) => requestOf('put', { key: utf8(keyOf(at)), value: utf8('v'), lease: 1n })),
  });
  return store;
}

test.each([
  ['a deletion', requestOf('deleteRange', ALL), 0],
  ['a revocation', requestOf('leaseRevoke', { ID: 1n }), 0],
  [
    'a transaction',
    requestOf('txn', { success: [op('requestPut', { key: utf8('j') }), op('requestDeleteRange', ALL)] }),
    1,
  ],
])('readers and watches see nothing of %s before its revision is published', (_, request, puts) => {
  const store = filled(2_500);
  const [before, { revision }] = [store.all(), store.head];
  const turns: (() => void)[] = [];
  const view = <T>(read: (state: TestStore['state']) => T): T => read(store.state);
  const watches = new Watches({ name: '', answers: budgetOf(), scheduler: stepping(turns), view });
  const heard: string[] = [];
  const fail = (why: unknown): number => heard.push(String(why));
  const take = (events: readonly { key: Uint8Array }[]): number => heard.push(...events.map(({ key }) => text(key)));
  const bounds = boundsOf(ALL.key, ALL.rangeEnd);
  watches.add({ bounds, wants: () => true, hasRoom: () => true, take, compacted: fail, stopped: fail }, 0);
  const settle = (): void => {
    watches.advance();
    while (turns.length > 0) turns.shift()?.();
  };
  let changing = 0;
  for (const _pause of store.steps(commandOf({ requests: [request] }))) {
    if (store.head.revision > revision) continue;
    changing += Number(store.state.isChanging);
    settle();
    expect([store.all(), store.range('a', 'z', { countOnly: true }).count, heard]).toEqual([before, 2_500n, []]);
  }
  settle();
  expect(changing).toBeGreaterThanOrEqual(4);
  expect([store.head.revision, store.all().length, store.all(revision)]).toEqual([revision + 1, puts, before]);
  expect(heard).toEqual(times(2_500, keyOf));
});

test('a put and its deletion in one revision both stay for watches, until a compaction has passed that revision', () => {
  const store = filled(3);
  const inner = (each: object): object => op('requestTxn', { success: [each] });
  const success = [inner(op('requestPut', { key: utf8('kz') })), inner(op('requestDeleteRange', ALL))];
  const revision = Number(store.run(requestOf('txn', { success }).request).revision);
  store.compact(revision);
  store.sweepAll();
  expect([...store.state.live.events.runs(revision)].map(({ count }) => count)).toEqual([1, 4]);
  store.compact(store.put('z', '').revision);
  store.sweepAll();
  store.restart();
  expect([store.all(), store.bytes]).toEqual([['z='], 1]);
});

describe('many requests of middle size', () => {
  const deletions = times(10, (at) => ({ key: utf8(keyOf(400 * at)), rangeEnd: utf8(keyOf(400 * (at + 1))) }));

  test.each([
    ['in one command', deletions.map((each) => requestOf('deleteRange', each))],
    ['in one transaction', [requestOf('txn', { success: deletions.map((each) => op('requestDeleteRange', each)) })]],
  ])('pause between their deletions %s', (_, requests) => {
    expect(filled(4_000).countPauses({ requests })).toBeGreaterThanOrEqual(5);
  });

  test('pause between the values that they copy', () => {
    const store = new TestStore();
    store.put('a', 'x'.repeat(2 ** 20));
    const requests = times(10, () => requestOf('put', { key: utf8('a'), ignoreValue: true }));
    expect(store.countPauses({ requests })).toBeGreaterThanOrEqual(9);
  });
});

describe('a long read', () => {
  /** It has counted its first page when the keys are deleted, and their history is compacted. */
  function overtaken(): { store: TestStore; finish: () => unknown } {
    const store = filled(2_500);
    const steps = new Answer().range(Reader.at(store.state), RangeRequest.fromPartial({ ...ALL, keysOnly: true }));
    expect(steps.next().done).toBe(false);
    store.delete('k', 'l');
    store.compact(store.put('z', '').revision);
    return { store, finish: () => atOnce(steps) };
  }

  test('goes on after a compaction of its revision, as long as that is not swept', () => {
    const { store, finish } = overtaken();
    store.apply({ sweep: 100 });
    expect(finish).not.toThrow();
  });

  test('ends as compacted once it is', () => {
    const { store, finish } = overtaken();
    store.apply({ sweep: 2_501 });
    expect(finish).toThrow('required revision has been compacted');
  });

  test('ends as compacted when a copy replaces the store', () => {
    const { store, finish } = overtaken();
    store.state.close();
    expect(finish).toThrow('required revision has been compacted');
  });
});

describe('keys that were deleted', () => {
  test('do not count against a transaction', () => {
    const store = filled(1_100);
    const lock = requestOf('txn', {
      success: [op('requestPut', { key: utf8('lock') }), ...times(100, () => op('requestRange', ALL))],
    });
    expect(errorOf(store, lock)).toBe('request is too large');
    store.delete('k', 'l');
    expect(errorOf(store, lock)).toBe('');
  });

  test('do not keep a user from their lease', () => {
    const store = filled(1);
    store.apply({
      requests: [
        ...['root', 'ann'].map((name) => requestOf('userAdd', { name })),
        requestOf('userGrantRole', { user: 'root', role: 'root' }),
        requestOf('authEnable'),
      ],
    });
    const authRevision = BigInt(store.state.live.users.revision);
    const revoke = requestOf('leaseRevoke', { ID: 1n }, { user: 'ann', authRevision });
    expect(errorOf(store, revoke)).toBe('permission denied');
    expect(errorOf(store, requestOf('deleteRange', ALL, { user: 'root', authRevision }))).toBe('');
    expect(errorOf(store, revoke)).toBe('');
  });
});

describe('the limits', () => {
  /** A store with `count` keys on lease 1, whose values have this size. Only the index has them, and no event is saved. */
  function pretending(count: number, size = 0): TestStore {
    const store = new TestStore();
    store.grant(1, 1);
    const state = { revision: 1, sub: 0, create: 1, version: 1, lease: 1n, size };
    for (let at = 0; at < count; at++) store.state.live.record(keyOf(at), state);
    store.rows.append = () => undefined;
    return store;
  }

  test('a request deletes a million keys, and one with more changes nothing', () => {
    const store = pretending(KEYS_MAX + 1);
    const request = requestOf('txn', {
      success: [op('requestPut', { key: utf8('z') }), op('requestDeleteRange', ALL)],
    });
    expect([errorOf(store, request), store.head.revision, store.bytes]).toEqual(['request is too large', 1, 0]);
    expect(errorOf(store, requestOf('deleteRange', { key: utf8(keyOf(0)) }))).toBe('');
    expect([errorOf(store, request), store.head.revision]).toEqual(['', 3]);
    expect(store.range('k', 'l', { countOnly: true }).count).toBe(0n);
  });

  test('a deletion answers with up to 256 MiB', () => {
    const request = requestOf('deleteRange', { ...ALL, prevKv: true });
    const errors = [255, 256].map((count) => errorOf(pretending(count, 2 ** 20), request));
    expect(errors).toEqual(['', 'request is too large']);
  });

  test('a lease takes a million keys and no more; those that it has can be put again, and one that leaves makes room', () => {
    const store = pretending(KEYS_MAX);
    const put = (key: string, lease: bigint): string => errorOf(store, requestOf('put', { key: utf8(key), lease }));
    expect([put('z', 1n), store.head.revision]).toEqual(['too many keys on the lease', 1]);
    expect([put(keyOf(0), 1n), put(keyOf(0), 0n), put('z', 1n)]).toEqual(['', '', '']);
  });

  test('a lease that got more keys before there was a limit still ends at one revision', () => {
    const store = pretending(KEYS_MAX + 1);
    for (const ms of [1_000, 1_000]) store.advance(ms);
    expect([store.head.revision, store.range('k', 'l', { countOnly: true }).count]).toEqual([2, 0n]);
  });
});
