/**
 * Goal: transactions of many operations cannot queue more work than their caller's share allows. Method:
 * requests that wait for a log which the test stands in for.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test } from '@jest/globals';
import { Proposals } from '../../../../services/learner/etcd/proposals.ts';
import type { CommonCommands } from '../../../../services/learner/etcd/proposals.ts';
import { Timekeeper } from '../../../../services/learner/etcd/timekeeper.ts';
import { STORE_VERSION } from '../../../../shared/kv/machine.ts';
import { PutRequest, TxnRequest } from '../../../../shared/wire/gen-store/etcd/rpc.ts';
import { Command } from '../../../../shared/wire/gen-store/synod/store/v1/store.ts';
import type { Request } from '../../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function txnOf(ops: number, key = Uint8Array.of(1)): Partial<Request> {
  const range = { request: { $case: 'requestRange' as const, value: { key } } };
  const inner = { success: Array.from({ length: ops - 1 }, () => range) };
  const value = TxnRequest.fromPartial({ success: [{ request: { $case: 'requestTxn', value: inner } }] });
  return { request: { $case: 'txn', value } };
}

function setUp(): {
  /** Returns how many of the requests were taken. */
  offer: (count: number, request: Partial<Request>, caller: string) => number;
  /** Lets all commands fail. Returns how many requests each had. */
  drain: () => Promise<number[]>;
} {
  const due: (() => void)[] = [];
  const sent: number[] = [];
  const proposals = new Proposals({
    clock: new ManualClock(),
    soon: (callback) => {
      due.push(callback);
    },
    execute: (command) => {
      sent.push(Command.decode(command).requests.length);
      return Promise.resolve(undefined);
    },
    time: new Timekeeper(),
    version: () => STORE_VERSION,
    round: () => 0,
  });
  return {
    offer: (count, request, caller) => {
      const before = proposals.length;
      for (let at = 0; at < count; at++) proposals.submit({ ...request, user: caller }, caller).catch(() => undefined);
      return proposals.length - before;
    },
    drain: async () => {
      while (proposals.length > 0) {
        due.shift()?.();
        await Promise.resolve();
      }
      return sent.splice(0);
    },
  };
}

describe('the requests that wait for a command', () => {
  test('hold a limited number of operations of one caller, who gets the whole share back', async () => {
    const { offer, drain } = setUp();
    expect(offer(33, txnOf(1_024), 'a')).toBe(32);
    expect(offer(1, txnOf(1_024), 'b')).toBe(1);
    await drain();
    expect(offer(33, txnOf(1_024), 'a')).toBe(32);
  });

  test('go into commands of a limited number of operations', async () => {
    const { offer, drain } = setUp();
    offer(20, txnOf(128), 'a');
    expect(await drain()).toEqual([8, 8, 4]);
  });

  test('include all that one caller may have of transactions like those of Kubernetes', () => {
    expect(setUp().offer(5_000, txnOf(3), 'a')).toBe(5_000);
  });

  test('include a transaction with the most operations and nearly the most bytes', async () => {
    const { offer, drain } = setUp();
    offer(1, txnOf(1_024, new Uint8Array(1_520)), 'a');
    expect(await drain()).toEqual([1]);
  });
});

describe('the commands of many stores', () => {
  const [LARGE, SMALL] = [1024 * 1024, 10];

  /** Stores whose commands end when the test says so. */
  function storesWith(common: CommonCommands | undefined) {
    const due: (() => void)[] = [];
    const flying: { readonly store: string; readonly end: () => void }[] = [];
    const clock = new ManualClock();
    const open = (store: string): Proposals =>
      new Proposals({
        ...{ clock, time: new Timekeeper(), version: () => STORE_VERSION, round: () => 0 },
        soon: (callback) => void due.push(callback),
        execute: () => new Promise((resolve) => flying.push({ store, end: () => resolve(undefined) })),
        ...(common && { common }),
      });
    const stores = new Map(['a', 'b', 'c', 'd'].map((name) => [name, open(name)]));
    const put = (store: string, count: number, bytes: number, caller = 'greedy'): void => {
      const value = PutRequest.fromPartial({ key: Uint8Array.of(1), value: new Uint8Array(bytes) });
      for (let i = 0; i < count; i++)
        stores
          .get(store)!
          .submit({ request: { $case: 'put', value } }, caller, () =>
            caller === 'gone' ? new Error('it has left') : undefined,
          )
          .catch(() => undefined);
    };
    /** Ends so many commands, the oldest first. Returns the stores of those that are on their way then. */
    const settle = async (ends = 0, sendsFirst = true): Promise<string> => {
      for (let left = ends; left >= 0; left--) {
        await nextTurn();
        while (due.length > 0 && (sendsFirst || left < ends)) due.shift()!();
        if (left > 0) flying.shift()!.end();
      }
      return flying.map(({ store }) => store).join('');
    };
    const renew = (store: string): void => {
      const request = { $case: 'leaseKeepAlive', value: { ID: 1n } } as const;
      stores
        .get(store)!
        .submit({ request }, 'greedy')
        .catch(() => undefined);
    };
    /** Ends the oldest command of this store. */
    const end = (store: string): Promise<string> => {
      const at = flying.findIndex((each) => each.store === store);
      flying.splice(at, 1)[0]!.end();
      return settle();
    };
    const wait = (ms: number): Promise<string> => {
      clock.advance(ms);
      return settle();
    };
    return { put, renew, settle, end, wait };
  }

  test('have 4 MiB on their way together, stores take turns, and small requests pass (R14)', async () => {
    const common = { bytes: 0, waiting: new Set<() => void>() };
    const { put, settle } = storesWith(common);
    put('a', 2, LARGE);
    for (const store of ['b', 'c', 'd']) put(store, 4, LARGE);
    expect(await settle()).toBe('aabb');
    put('d', 1, SMALL, 'modest');
    expect(await settle()).toBe('aabbd');
    expect(await settle(4)).toBe('dcdcd');
    expect([await settle(11), common]).toEqual(['', { bytes: 0, waiting: new Set() }]);
  });

  test('are not limited by that while only one store sends, which does not hold up another one if it stalls', async () => {
    const { put, settle } = storesWith({ bytes: 0, waiting: new Set() });
    put('a', 20, LARGE);
    expect(await settle(1)).toBe('aaaaaaaa');
    put('b', 3, LARGE);
    expect(await settle()).toBe('aaaaaaaabb');
    expect(await settle(6)).toBe('aabb');
  });

  test('go on one at a time after a second in which two stalled stores have held all room', async () => {
    const common = { bytes: 0, waiting: new Set<() => void>() };
    const { put, settle, end, wait } = storesWith(common);
    for (const store of ['a', 'b']) put(store, 3, LARGE);
    for (const store of ['c', 'd']) put(store, 2, LARGE);
    expect([await settle(), await wait(999), await wait(1)]).toEqual(['aaabb', 'aaabb', 'aaabbc']);
    expect(await wait(5_000)).toBe('aaabbc');
    expect([await end('c'), await end('d'), await end('c')]).toEqual(['aaabbd', 'aaabbc', 'aaabbd']);
    expect([await settle(7), common.bytes, common.waiting.size]).toEqual(['', 0, 0]);
  });

  test('stay within their limit while turns come, however long a store waits for its own', async () => {
    const { put, settle, wait } = storesWith({ bytes: 0, waiting: new Set() });
    for (const store of ['a', 'b']) put(store, 2, LARGE);
    for (const store of ['c', 'd']) put(store, 4, LARGE);
    await settle();
    for (let turn = 0; turn < 4; turn++) expect([(await wait(900)).length, (await settle(1)).length]).toEqual([4, 4]);
  });

  test('do not jump the line if their store was about to send anyway', async () => {
    const { put, settle } = storesWith({ bytes: 0, waiting: new Set() });
    for (const store of ['a', 'b']) put(store, 2, LARGE);
    put('c', 1, LARGE);
    await settle();
    put('d', 1, LARGE);
    expect(await settle(1, false)).toBe('abbc');
  });

  test('give a store its turn although its small requests take all its commands', async () => {
    const { put, settle } = storesWith({ bytes: 0, waiting: new Set() });
    for (const store of ['a', 'b']) put(store, 2, LARGE);
    for (let i = 0; i < 8; i++) {
      if (i === 7) put('c', 1, LARGE);
      put('c', 1, SMALL, 'modest');
      await settle();
    }
    expect(await settle(1)).toBe('abbccccccccc');
  });

  test('let a renewal pass the large requests of its own caller, also those on their way', async () => {
    const { put, renew, settle } = storesWith({ bytes: 0, waiting: new Set() });
    put('a', 2, LARGE);
    put('c', 3, LARGE);
    expect(await settle()).toBe('aacc');
    renew('c');
    expect(await settle()).toBe('aaccc');
  });

  test('leave out a large request whose caller has left, but not a small one, which may clean up after it', async () => {
    const common = { bytes: 0, waiting: new Set<() => void>() };
    const { put, settle } = storesWith(common);
    put('a', 3, LARGE, 'gone');
    put('b', 1, SMALL, 'gone');
    expect([await settle(), await settle(1), common.bytes]).toEqual(['b', '', 0]);
  });

  test('control: each would have eight on their way', async () => {
    const { put, settle } = storesWith(undefined);
    for (const store of ['a', 'b', 'c', 'd']) put(store, 10, LARGE);
    expect(await settle()).toHaveLength(32);
  });
});
