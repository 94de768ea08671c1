/**
 * Goal: transactions of many operations cannot queue more work than their caller's share allows, and small ones go as they are. Method:
 * requests that wait for a log which the test stands in for.
 */
import { describe, expect, test } from '@jest/globals';
import { Proposals } from '../../../shared/node/store/proposals.ts';
import { Timekeeper } from '../../../shared/node/store/timekeeper.ts';
import { DeleteRangeRequest, TxnRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { Command, Outcome } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import type { Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { ManualClock } from '../../support/manual-clock.ts';

function txnOf(ops: number, key = Uint8Array.of(1)): Partial<Request> {
  const range = { request: { $case: 'requestRange' as const, value: { key } } };
  const inner = { success: Array.from({ length: ops - 1 }, () => range) };
  const value = TxnRequest.fromPartial({ success: [{ request: { $case: 'requestTxn', value: inner } }] });
  return { request: { $case: 'txn', value } };
}

/** A transaction of eight ranges. */
function rangesOf(range: { rangeEnd?: Uint8Array; revision?: bigint }): Partial<Request> {
  const op = { request: { $case: 'requestRange' as const, value: { key: Uint8Array.of(1), ...range } } };
  return { request: { $case: 'txn', value: TxnRequest.fromPartial({ success: Array.from({ length: 8 }, () => op) }) } };
}

/** `room`: for so many requests in a command; by default, its results are unknown. */
function setUp(room?: number): {
  /** Lets commands leave, and none of them end. Returns the users of the requests of each. */
  send: () => string[][];
  /** Returns how many of the requests were taken. */
  offer: (count: number, request: Partial<Request>, caller: string) => number;
  /** Lets all commands fail. Returns how many requests each had. */
  drain: () => Promise<number[]>;
} {
  const due: (() => void)[] = [];
  const sent: string[][] = [];
  const proposals = new Proposals({
    clock: new ManualClock(),
    soon: (callback) => {
      due.push(callback);
    },
    execute: (command) => {
      const { requests } = Command.decode(command);
      sent.push(requests.map(({ user }) => user));
      if (room === undefined) return Promise.resolve(undefined);
      const results = requests.map((_, at) => ({ error: at < room ? '' : 'too many requests' }));
      return Promise.resolve(Outcome.encode(Outcome.fromPartial({ results })).finish());
    },
    time: new Timekeeper(),
    version: () => 2,
    round: () => 0,
  });
  return {
    send: () => {
      due.shift()?.();
      return sent.splice(0);
    },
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
      return sent.splice(0).map(({ length }) => length);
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

  test('count by their bytes alone if they are small transactions', async () => {
    const { offer, drain } = setUp();
    offer(500, txnOf(8), 'a');
    expect(await drain()).toEqual([500]);
  });

  test('include a transaction with the most operations and nearly the most bytes', async () => {
    const { offer, drain } = setUp();
    offer(1, txnOf(1_024, new Uint8Array(1_520)), 'a');
    expect(await drain()).toEqual([1]);
  });
});

describe('requests that may look at many rows', () => {
  const rangeEnd = Uint8Array.of(9);
  const wide = rangesOf({ rangeEnd });
  const inner = TxnRequest.fromPartial({ compare: [{ rangeEnd }] });
  const nested = TxnRequest.fromPartial({ failure: [{ request: { $case: 'requestTxn', value: inner } }] });

  test.each<[string, Partial<Request>, number]>([
    ['ranges of many keys', wide, 128],
    ['keys at earlier revisions', rangesOf({ revision: 1n }), 128],
    ['inner comparisons of many keys', { request: { $case: 'txn', value: nested } }, 512],
    ['deletions', { request: { $case: 'deleteRange', value: DeleteRangeRequest.fromPartial({ rangeEnd }) } }, 1_024],
  ])('go in one small command at a time, and ordinary ones pass them: %s', (_, request, most) => {
    const { offer, send } = setUp();
    offer(3_000, request, 'a');
    offer(1, txnOf(2), 'a');
    expect(send().map(({ length }) => length)).toEqual([most, 1]);
  });

  test.each([
    ['wait for the next command if they are few and theirs had no room', 5, 2, [5, 3, 1]],
    ['control: are refused if they are many', 9, 2, [9]],
    ['control: are refused in the end if no command has room', 2, 0, [2, 1]],
  ])('%s', async (_, count, room, commands) => {
    const { offer, drain } = setUp(room);
    offer(count, wide, 'a');
    expect(await drain()).toEqual(commands);
  });

  test('control: those for single keys go all at once', () => {
    const { offer, send } = setUp();
    offer(3_000, rangesOf({}), 'a');
    expect(send().map(({ length }) => length)).toEqual([3_000]);
  });

  test('do not wait for the thousands of another caller, and all have their turn', async () => {
    const { offer, send, drain } = setUp();
    offer(3_000, wide, 'a');
    offer(1, wide, 'b');
    expect(send()[0]?.indexOf('b')).toBe(1);
    expect((await drain()).reduce((sum, size) => sum + size)).toBe(3_001 - 128);
  });
});
