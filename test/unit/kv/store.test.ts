/** Goal: a store answers as etcd does, point by point. Method: its commands over rows in memory. */
import { describe, expect, jest, test } from '@jest/globals';
import type { Request } from '#shared/kv/command.ts';
import type { Caller } from '#shared/kv/access.ts';
import { ALL_KEYS } from '#shared/kv/bounds.ts';
import { packIds } from '#shared/kv/leases.ts';
import { Permission, Permission_Type } from '#shared/wire/gen-store/etcd/auth.ts';
import {
  Compare,
  Compare_CompareResult,
  Compare_CompareTarget,
  PutRequest,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
  RequestOp,
  TxnRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { TxnResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { checkTxn } from '#shared/kv/checks.ts';
import { KIND } from '#shared/kv/rows.ts';
import { requestOf, shown, TestStore, utf8 } from '../../support/store.ts';

const putOp = (key: string, value: string): RequestOp =>
  RequestOp.fromPartial({ request: { $case: 'requestPut', value: { key: utf8(key), value: utf8(value) } } });
const getOp = (key: string, revision = 0n): RequestOp =>
  RequestOp.fromPartial({ request: { $case: 'requestRange', value: { key: utf8(key), revision } } });
const deleteOp = (key: string, rangeEnd = ''): RequestOp =>
  RequestOp.fromPartial({
    request: { $case: 'requestDeleteRange', value: { key: utf8(key), rangeEnd: utf8(rangeEnd) } },
  });
const txnOp = (value: Partial<TxnRequest>): RequestOp =>
  RequestOp.fromPartial({ request: { $case: 'requestTxn', value } });
const compare = (key: string, more: Partial<Compare>): Compare => Compare.fromPartial({ key: utf8(key), ...more });
/** The keys in the index, deleted ones included. */
function indexed({ state }: TestStore): number {
  let count = 0;
  state.live.index.scan(ALL_KEYS, Infinity, () => count++);
  return count;
}

const answered = (result: { response?: unknown }): TxnResponse => (result.response as { value: TxnResponse }).value;

describe('revisions', () => {
  test('an empty store is at 1, and the first write gets 2', () => {
    const store = new TestStore();
    expect(store.head.revision).toBe(1);
    expect(store.put('a', '1').revision).toBe(2n);
  });

  test('a delete that hits nothing spends none; one that hits many keys spends one', () => {
    const store = new TestStore();
    for (const key of ['a', 'b', 'c']) store.put(key, key);
    expect(store.delete('x').revision).toBe(4n);
    expect(store.delete('a', 'c').revision).toBe(5n);
    expect(store.all()).toEqual(['c=c']);
  });

  test('a transaction spends one for all its writes, and none when it changes nothing', () => {
    const store = new TestStore();
    expect(store.txn({ success: [putOp('a', '1'), putOp('b', '2')] }).revision).toBe(2n);
    expect(store.txn({ success: [getOp('a'), deleteOp('x')] }).revision).toBe(2n);
  });

  test('an old one can be read until it is compacted, and the answer names the present one', () => {
    const store = new TestStore();
    store.put('a', '1');
    store.put('a', '2');
    store.delete('a');
    store.put('a', '3');
    expect([2, 3, 4, 5].map((at) => store.all(at))).toEqual([['a=1'], ['a=2'], [], ['a=3']]);
    expect(store.range('a', '', { revision: 2n }).header!.revision).toBe(5n);
    expect(() => store.all(6)).toThrow('future revision');
    store.compact(3n);
    expect(store.all(3)).toEqual(['a=2']);
    expect(() => store.all(2)).toThrow('has been compacted');
  });

  test('begin above those of a deleted store, which count as compacted', () => {
    const store = new TestStore();
    store.run({ $case: 'begin', value: 100n });
    expect(store.put('a', '1').revision).toBe(101n);
    expect(() => store.all(99)).toThrow('has been compacted');
    expect(store.all(100)).toEqual([]);
    // Another learner had the same to say.
    store.run({ $case: 'begin', value: 100n });
    expect(store.all()).toEqual(['a=1']);
  });

  test('that a restore skips leave no history after the sweep', () => {
    const store = new TestStore();
    for (const key of ['a', 'b']) for (const value of ['1', '3']) store.put(key, value);
    store.delete('a');
    store.run({ $case: 'begin', value: 100n });
    store.sweepAll(2);
    expect([store.all(), store.bytes]).toEqual([['b=3'], 2]);
  });

  test('a key that is made again has a new create revision, and version 1', () => {
    const store = new TestStore();
    store.put('a', '1');
    store.put('a', '2');
    expect(store.range('a').kvs[0]).toMatchObject({ createRevision: 2n, modRevision: 3n, version: 2n });
    store.delete('a');
    store.put('a', '3');
    expect(store.range('a').kvs[0]).toMatchObject({ createRevision: 5n, modRevision: 5n, version: 1n });
  });
});

describe('a range', () => {
  const store = new TestStore();
  for (const [key, value] of [
    ['a', '3'],
    ['b', '1'],
    ['c', '2'],
    ['b', '9'],
  ] as const)
    store.put(key, value);

  test('counts all its keys, whatever the limit', () => {
    expect(store.range('a', '\0', { limit: 2n })).toMatchObject({ count: 3n, more: true });
    expect(store.range('a', '\0', { limit: 3n })).toMatchObject({ count: 3n, more: false });
    expect(store.range('a', '\0', { countOnly: true, limit: 1n })).toMatchObject({ count: 3n, more: false, kvs: [] });
  });

  test('is filtered, then sorted, then cut off', () => {
    const sorted = (sortTarget: RangeRequest_SortTarget, sortOrder: RangeRequest_SortOrder, limit = 0n): string[] =>
      store.range('a', '\0', { sortTarget, sortOrder, limit }).kvs.map(shown);
    expect(sorted(RangeRequest_SortTarget.VALUE, RangeRequest_SortOrder.NONE)).toEqual(['c=2', 'a=3', 'b=9']);
    expect(sorted(RangeRequest_SortTarget.MOD, RangeRequest_SortOrder.DESCEND, 1n)).toEqual(['b=9']);
    expect(sorted(RangeRequest_SortTarget.KEY, RangeRequest_SortOrder.DESCEND, 2n)).toEqual(['c=2', 'b=9']);
    expect(store.range('a', '\0', { minModRevision: 4n, limit: 1n })).toMatchObject({ count: 3n, more: true });
  });

  test('with keys only still names their leases', () => {
    const leased = new TestStore();
    leased.grant(7, 10);
    leased.put('a', '1', { lease: 7n });
    leased.put('a', '2');
    const keysAt = (revision: bigint): unknown => leased.range('a', 'b', { keysOnly: true, revision }).kvs;
    leased.put('ab', '3', { lease: 7n });
    expect(keysAt(0n)).toMatchObject([{ lease: 0n }, { lease: 7n, value: { length: 0 } }]);
    expect(keysAt(2n)).toMatchObject([{ lease: 7n, value: { length: 0 } }]);
  });

  test('has only the keys that were there at its revision', () => {
    expect(store.range('a', '\0', { revision: 3n }).kvs.map(shown)).toEqual(['a=3', 'b=1']);
  });

  test('with an end that is not above its key is empty', () => {
    expect(store.range('b', 'a').count).toBe(0n);
  });

  test('with more keys than are read at once is complete', () => {
    const large = new TestStore();
    for (let i = 0; i < 1_234; i++) large.put(String(i).padStart(4, '0'), 'v');
    expect(large.range('\0', '\0').kvs).toHaveLength(1_234);
    expect(large.range('0500', '0600').kvs).toHaveLength(100);
  });
});

describe('a put', () => {
  test('may keep the value or the lease of a key that must exist', () => {
    const store = new TestStore();
    expect(() => store.put('a', '', { ignoreValue: true })).toThrow('key not found');
    store.grant(7, 10);
    store.put('a', '1', { lease: 7n });
    store.put('a', '2', { ignoreLease: true });
    expect(store.range('a').kvs[0]).toMatchObject({ lease: 7n, value: utf8('2') });
    store.put('a', '', { ignoreValue: true });
    expect(store.range('a').kvs[0]).toMatchObject({ lease: 0n, value: utf8('2') });
  });

  test('on an unknown lease is refused, and writes nothing', () => {
    const store = new TestStore();
    expect(() => store.put('a', '1', { lease: 5n })).toThrow('requested lease not found');
    expect(store.head.revision).toBe(1);
  });
});

describe('a transaction', () => {
  test('compares all, inner ones too, with the store as it was before', () => {
    const store = new TestStore();
    const inner = txnOp({
      compare: [compare('a', { target: 0, targetUnion: { $case: 'version', value: 0n } })],
      success: [putOp('b', 'as before')],
    });
    store.txn({ success: [putOp('a', '1'), inner] });
    expect(store.all()).toEqual(['a=1', 'b=as before']);
  });

  test('each operation sees those before it', () => {
    const store = new TestStore();
    const response = answered(store.txn({ success: [putOp('a', '1'), getOp('a')] }));
    const read = response.responses[1]!.response;
    expect(read?.$case === 'responseRange' && read.value.kvs.map(shown)).toEqual(['a=1']);
    expect(read?.$case === 'responseRange' && read.value.header!.revision).toBe(2n);
  });

  test('an absent key has the numbers 0, and no value that equals or differs', () => {
    const store = new TestStore();
    const holds = (more: Partial<Compare>): boolean => answered(store.txn({ compare: [compare('x', more)] })).succeeded;
    expect(holds({ target: 1, targetUnion: { $case: 'createRevision', value: 0n } })).toBe(true);
    expect(holds({ target: 3, result: 0, targetUnion: { $case: 'value', value: utf8('') } })).toBe(false);
    expect(holds({ target: 3, result: 3, targetUnion: { $case: 'value', value: utf8('y') } })).toBe(false);
  });

  test('with a range, every key must be as wanted', () => {
    const store = new TestStore();
    store.put('a', '1');
    store.put('b', '1');
    const all = compare('a', { rangeEnd: utf8('c'), target: 3, targetUnion: { $case: 'value', value: utf8('1') } });
    expect(answered(store.txn({ compare: [all] })).succeeded).toBe(true);
    store.put('b', '2');
    expect(answered(store.txn({ compare: [all] })).succeeded).toBe(false);
  });

  test('is refused as a whole for a bad request in the branch that is taken, and only there', () => {
    const store = new TestStore();
    const bad = RequestOp.fromPartial({ request: { $case: 'requestPut', value: { key: utf8('b'), lease: 9n } } });
    expect(() => store.txn({ success: [putOp('a', '1'), bad] })).toThrow('requested lease not found');
    expect(store.all()).toEqual([]);
    store.txn({ success: [putOp('a', '1')], failure: [bad] });
    expect(() => store.txn({ success: [putOp('a', '2'), getOp('a', 9n)] })).toThrow('future revision');
    expect(store.all()).toEqual(['a=1']);
  });
});

describe('a lease', () => {
  test('ends with its keys in one revision, in the order of the keys', () => {
    const store = new TestStore();
    store.grant(1, 2);
    for (const key of ['b', 'a']) store.put(key, key, { lease: 1n });
    store.run({ $case: 'leaseRevoke', value: { ID: 1n } });
    expect([store.head.revision, store.all()]).toEqual([4, []]);
    expect(() => store.run({ $case: 'leaseRevoke', value: { ID: 1n } })).toThrow('requested lease not found');
    expect([store.rows.count(KIND.leases), store.state.live.leases.memoryBytes]).toEqual([0, 0]);
  });

  test('ends when the clock has counted its time, and not before', () => {
    const store = new TestStore();
    store.advance(1);
    store.grant(1, 10);
    store.put('a', '1', { lease: 1n });
    // The grant named no advance, so the next one may count time from before it.
    for (let ms = 0; ms < 10_000; ms += 500) store.advance(500);
    expect(store.all()).toEqual(['a=1']);
    for (let ms = 0; ms < 1_000; ms += 500) store.advance(500);
    expect(store.all()).toEqual([]);
  });

  test('that is renewed lives its whole time again; a renewal in the same command comes before the end', () => {
    const store = new TestStore();
    store.apply({
      clock: 0n,
      elapsedMs: 1n,
      requests: [{ user: '', authRevision: 0n, request: { $case: 'leaseGrant', value: { ID: 1n, TTL: 2n } } }],
    });
    store.put('a', '1', { lease: 1n });
    const renewal = requestOf('renew', packIds([1n]));
    for (let i = 0; i < 5; i++) {
      store.advance(1_000);
      const [result] = store.apply({ clock: BigInt(store.head.clock), elapsedMs: 1_000n, requests: [renewal] });
      expect(result!.ttls).toEqual([2]);
    }
    store.advance(1_000);
    store.advance(1_000);
    expect(store.all()).toEqual([]);
    expect(store.apply({ requests: [renewal] })[0]!.ttls).toEqual([0]);
  });

  test('an outage counts for a second, or a quarter of what the next lease has left', () => {
    const store = new TestStore();
    store.grant(1, 100);
    store.advance(1);
    store.advance(3_600_000);
    expect(store.head.clock).toBeLessThan(30_000);
    expect(store.head.clock).toBeGreaterThan(20_000);
  });

  test('no two learners count the same time', () => {
    const store = new TestStore();
    store.grant(1, 100);
    store.advance(1);
    const clock = BigInt(store.head.clock);
    store.apply({ clock, elapsedMs: 500n });
    store.apply({ clock, elapsedMs: 600n });
    expect(store.head.clock).toBe(Number(clock) + 500);
  });

  test('a key that is put again hangs on the new lease alone', () => {
    const store = new TestStore();
    store.grant(1, 10);
    store.grant(2, 10);
    store.put('a', '1', { lease: 1n });
    store.put('a', '2', { lease: 2n });
    store.run({ $case: 'leaseRevoke', value: { ID: 1n } });
    expect(store.all()).toEqual(['a=2']);
  });

  test('may have any id of 64 bits, and live for 285 years', () => {
    const store = new TestStore();
    for (const ID of [7_587_818_290_816_322_435n, -1n, 2n ** 63n - 1n]) {
      store.run({ $case: 'leaseGrant', value: { ID, TTL: 9_000_000_000n } });
      store.put('a', '1', { lease: ID });
      expect(store.range('a').kvs[0]!.lease).toBe(ID);
      store.run({ $case: 'leaseRevoke', value: { ID } });
      expect(store.all()).toEqual([]);
    }
    expect(() => store.run({ $case: 'leaseGrant', value: { ID: 1n, TTL: 9_000_000_001n } })).toThrow(
      'too large lease TTL',
    );
  });
});

describe('a compaction', () => {
  test('frees the space of what was replaced and deleted, in small steps', () => {
    const store = new TestStore();
    for (let i = 0; i < 50; i++) store.put(`k${i % 5}`, 'x'.repeat(100));
    store.delete('k0');
    store.put('last', '1');
    const before = store.bytes;
    store.compact(53n);
    const shownBefore = store.all();
    store.sweepAll(7);
    expect(store.all()).toEqual(shownBefore);
    expect(store.rows.count(KIND.event)).toBe(5);
    expect(indexed(store)).toBe(5);
    expect(store.bytes).toBeLessThan(before / 9);
  });

  test('of large values goes in small steps, too, however few events there are', () => {
    const store = new TestStore();
    for (let i = 0; i < 9; i++) store.put(`k${i}`, 'x'.repeat(1_000_000));
    const revision = store.delete('k', 'l').revision + 1n;
    store.put('a', '');
    store.compact(revision);
    const left: number[] = [];
    while (store.head.swept !== store.head.compacted) {
      store.apply({ sweep: 1_000 });
      left.push(Math.floor(store.bytes / 1_000_000));
    }
    expect(left).toEqual([9, 8, 3, 0]);
    expect([indexed(store), store.bytes]).toEqual([1, 1]);
  });

  test('keeps a DELETE at its very revision for those who watch from there, until the next compaction', () => {
    const store = new TestStore();
    store.put('a', '1');
    store.delete('a');
    store.put('b', '1');
    store.compact(3n);
    store.apply({ sweep: 100 });
    expect(store.rows.count(KIND.event)).toBe(2);
    store.compact(4n);
    store.apply({ sweep: 100 });
    expect([store.rows.count(KIND.event), indexed(store)]).toEqual([1, 1]);
  });

  test('refuses what is compacted already, and what is yet to come', () => {
    const store = new TestStore();
    store.put('a', '1');
    const compact = (revision: bigint): unknown => store.compact(revision);
    expect(() => compact(3n)).toThrow('future revision');
    compact(2n);
    expect(() => compact(2n)).toThrow('has been compacted');
  });
});

test('a compaction that comes while another one is swept leaves no deleted key behind', () => {
  const store = new TestStore();
  for (let i = 0; i < 10; i++) store.put(`k${i}`, '');
  const deleted = store.delete('k', 'l').revision;
  store.put('a', '');
  store.compact(deleted);
  // Up to the middle of the revision that deleted them.
  store.apply({ sweep: 15 });
  store.compact(deleted + 1n);
  store.apply({ sweep: 100 });
  expect(indexed(store)).toBe(1);
});

describe('what clients can send', () => {
  test('takes a hundred alarms from clients, and its own in any case', () => {
    const store = new TestStore();
    const raise = (memberID: bigint): unknown =>
      store.run({ $case: 'alarm', value: { action: 1, memberID, alarm: 2 } }).alarms;
    for (let member = 1n; member <= 100n; member++) raise(member);
    expect(() => raise(101n)).toThrow('too many requests');
    store.run({ $case: 'noSpace', value: 101n });
    expect(store.state.members.isFull).toBe(true);
  });

  test('pauses in a command that holds very many requests', () => {
    const requests = Array.from({ length: 1_000 }, () => ({
      request: { $case: 'alarm', value: { action: 0, memberID: 0n, alarm: 0 } } as const,
    }));
    expect(new TestStore().countPauses({ requests })).toBeGreaterThanOrEqual(3);
  });

  test('an alarm of a kind that is not known changes nothing', () => {
    const store = new TestStore();
    const alarm = (action: 1 | 2, kind: number): unknown =>
      store.run({ $case: 'alarm', value: { action, memberID: 2n ** 64n - 1n, alarm: kind as 1 } }).alarms;
    alarm(1, 257);
    alarm(2, 1);
    expect([store.state.members.isFull, store.rows.count(KIND.alarm)]).toEqual([false, 0]);
    alarm(1, 1);
    expect(() => store.put('a', '1')).toThrow('database space exceeded');
    alarm(2, 1);
    expect(store.put('a', '1').revision).toBe(2n);
  });

  test('a name that is too long for a row is refused, and the log goes on', () => {
    const store = new TestStore();
    const user = { name: 'x'.repeat(1_892), password: '', options: undefined, hashedPassword: 'h' };
    expect(() => store.run({ $case: 'userAdd', value: user })).toThrow('request is too large');
    store.run({ $case: 'userAdd', value: { ...user, name: 'x'.repeat(1_891) } });
  });
});

describe('a transaction that would harm others', () => {
  const nested = (depth: number): TxnRequest =>
    TxnRequest.fromPartial({ success: [depth === 0 ? putOp('a', '1') : txnOp(nested(depth - 1))] });

  test('is refused before it becomes a command, if it is too deep or has too many operations', () => {
    expect(() => {
      checkTxn(nested(39), 128);
    }).not.toThrow();
    expect(() => {
      checkTxn(nested(40), 128);
    }).toThrow('too many operations');
    const wide = TxnRequest.fromPartial({
      success: Array.from({ length: 60 }, (_, i) =>
        txnOp({ success: Array.from({ length: 20 }, (__, j) => putOp(`${i}/${j}`, '1')) }),
      ),
    });
    expect(() => {
      checkTxn(wide, 128);
    }).toThrow('too many operations');
  });

  test('the deepest one that is allowed can still be read as part of a command', () => {
    const store = new TestStore();
    expect(store.txn(nested(39)).revision).toBe(2n);
  });

  test('is refused as a whole if it looks at too many keys', () => {
    const store = new TestStore();
    for (let i = 0; i < 1_100; i++) store.put(`k${i}`, '');
    const count = RequestOp.fromPartial({
      request: { $case: 'requestRange', value: { key: utf8('k'), rangeEnd: utf8('l'), countOnly: true } },
    });
    const many = Array.from({ length: 100 }, () => count);
    expect(() => store.txn({ success: [putOp('b', '1'), ...many] })).toThrow('request is too large');
    expect(store.range('b').count).toBe(0n);
    store.txn({ success: [putOp('b', '1'), ...many.slice(0, 90)] });
  });

  test('is refused as a whole if it compares too many bytes, and pauses while it compares', () => {
    const store = new TestStore();
    for (let i = 0; i < 4; i++) store.put(`k${i}`, 'x'.repeat(1_000_000));
    const large = compare('k', {
      rangeEnd: utf8('l'),
      target: Compare_CompareTarget.VALUE,
      result: Compare_CompareResult.NOT_EQUAL,
      targetUnion: { $case: 'value', value: utf8('y') },
    });
    const txn = (times: number): TxnRequest =>
      TxnRequest.fromPartial({ compare: Array.from({ length: times }, () => large), success: [putOp('b', '')] });
    expect(() => store.txn(txn(128))).toThrow('request is too large');
    expect(store.countPauses({ requests: [requestOf('txn', txn(2))] })).toBeGreaterThanOrEqual(4);
  });

  test('lets other logs go on between short ranges, too', () => {
    const store = new TestStore();
    for (let i = 0; i < 40; i++) store.put(`k${i}`, '');
    const pauses = (rangeEnd: string): number => {
      const value = { key: utf8('k'), rangeEnd: utf8(rangeEnd), countOnly: true };
      const success = Array.from({ length: 8 }, () => ({ request: { $case: 'requestRange' as const, value } }));
      return store.countPauses({ requests: Array.from({ length: 128 }, () => requestOf('txn', { success })) });
    };
    expect(pauses('l')).toBeGreaterThanOrEqual(16);
  });

  test('has its own limits, whatever the others of its command look at', () => {
    const store = new TestStore();
    for (let i = 0; i < 1_000; i++) store.put(`k${i}`, '');
    const count = RequestOp.fromPartial({
      request: { $case: 'requestRange', value: { key: utf8('k'), rangeEnd: utf8('l'), countOnly: true } },
    });
    const heavy = TxnRequest.fromPartial({ success: [putOp('b', ''), ...Array.from({ length: 90 }, () => count)] });
    const light = TxnRequest.fromPartial({ compare: [compare('k1', {})], success: [putOp('c', ''), getOp('k1')] });
    const errors = store.apply({
      requests: [heavy, heavy, heavy, light, heavy, light].map((value) => requestOf('txn', value)),
    });
    expect(errors.map(({ error }) => error)).toEqual(['', '', '', '', '', '']);
  });

  test('has room for as many values as it really answers', () => {
    const store = new TestStore();
    const puts = Array.from({ length: 64 }, (_, i) => putOp(`p${i}`, 'x'.repeat(5_000)));
    const gets = Array.from({ length: 64 }, (_, i) => getOp(`g${i}`));
    expect(answered(store.txn({ success: [...puts, ...gets] })).responses).toHaveLength(128);
  });

  test('is refused as a whole if its answer would be too large for every learner to build', () => {
    const store = new TestStore();
    store.put('a', 'x'.repeat(1_000_000));
    const reads = (count: number): RequestOp[] => Array.from({ length: count }, () => getOp('a'));
    expect(() => store.txn({ success: [putOp('b', '1'), ...reads(17)] })).toThrow('request is too large');
    expect(store.range('b').count).toBe(0n);
    expect(answered(store.txn({ success: [putOp('b', '1'), ...reads(15)] })).responses).toHaveLength(16);
    const keys = Array.from({ length: 17 }, (_, i) => `k${i}`);
    for (const key of keys) store.put(key, 'x'.repeat(1_000_000));
    const copies = keys.map((key) =>
      RequestOp.fromPartial({ request: { $case: 'requestPut', value: { key: utf8(key), ignoreValue: true } } }),
    );
    expect(() => store.txn({ success: copies })).toThrow('request is too large');
  });

  test('needs room for all values by which it sorts, however few it answers', () => {
    const store = new TestStore();
    for (let i = 0; i < 15; i++) store.put(`k${i}`, 'x'.repeat(1_000_000));
    const value = { key: utf8('k'), rangeEnd: utf8('l'), sortTarget: RangeRequest_SortTarget.VALUE, limit: 1n };
    const first = (keysOnly: boolean): RequestOp =>
      RequestOp.fromPartial({ request: { $case: 'requestRange', value: { ...value, keysOnly } } });
    expect(answered(store.txn({ success: [putOp('b', '1'), first(false)] })).responses).toHaveLength(2);
    for (const key of ['k15', 'k16']) store.put(key, 'x'.repeat(1_000_000));
    for (const keysOnly of [true, false])
      expect(() => store.txn({ success: [putOp('b', '2'), first(keysOnly)] })).toThrow('request is too large');
  });

  test('puts nothing into a full store, however deep within it the put is', () => {
    const store = new TestStore();
    store.run({ $case: 'noSpace', value: 1n });
    for (const depth of [0, 1, 5]) expect(() => store.txn(nested(depth))).toThrow('database space exceeded');
    expect(store.txn({ success: [txnOp({ success: [deleteOp('a')] })] }).revision).toBe(1n);
  });

  test('small puts that ask for large values are not refused for the others of their command', () => {
    const store = new TestStore();
    store.put('a', 'x'.repeat(1_000_000));
    for (const more of [{ prevKv: true, value: utf8('x'.repeat(1_000_000)) }, { ignoreValue: true }]) {
      const value = PutRequest.fromPartial({ key: utf8('a'), ...more });
      const requests = Array.from({ length: 50 }, () => requestOf('put', value));
      const errors = store.apply({ requests }).map(({ error }) => error);
      expect(errors.filter((error) => error === '')).toHaveLength(50);
    }
  });

  test('with long keys that differ in their last letters only is checked without comparing each with each', () => {
    const wide = 'k'.repeat(200);
    let reads = 0;
    const counted = (at: number): RequestOp => {
      const key = new Proxy(utf8(`${wide}${String(at).padStart(4, '0')}`), {
        get(bytes, property): unknown {
          reads++;
          return Reflect.get(bytes, property);
        },
      });
      return { request: { $case: 'requestPut', value: PutRequest.fromPartial({ key }) } };
    };
    const list = (from: number): RequestOp[] => Array.from({ length: 10 }, (_, at) => counted(from + at));
    const lists = Array.from({ length: 9 }, (_, at) => txnOp({ success: list(at * 10) }));
    checkTxn(TxnRequest.fromPartial({ success: lists }), 128);
    // Each with each and byte by byte, every byte would be read 89 times.
    expect(reads / (90 * wide.length)).toBeGreaterThanOrEqual(1);
    expect(reads / (90 * wide.length)).toBeLessThan(5);
    expect(() => {
      checkTxn(TxnRequest.fromPartial({ success: [...lists, putOp(`${wide}0089`, '')] }), 128);
    }).toThrow('duplicate key');
  });
});

/** A store with users, of whom one may read and write these ranges. */
function addAnn(store: TestStore, ranges: readonly (readonly [string, string])[]): Caller {
  store.run({ $case: 'roleAdd', value: { name: 'r' } });
  for (const [key, end] of ranges) {
    const perm = { permType: Permission_Type.READWRITE, key: utf8(key), rangeEnd: utf8(end) };
    store.run({ $case: 'roleGrantPermission', value: { name: 'r', perm: Permission.fromPartial(perm) } });
  }
  const user = { options: undefined, password: '', hashedPassword: '' };
  for (const name of ['root', 'ann']) store.run({ $case: 'userAdd', value: { ...user, name } });
  store.run({ $case: 'userGrantRole', value: { user: 'root', role: 'root' } });
  store.run({ $case: 'userGrantRole', value: { user: 'ann', role: 'r' } });
  store.run({ $case: 'authEnable', value: {} });
  return { user: 'ann', revision: store.state.live.users.revision };
}

/** A store in which Ann may use `count` ranges, which begin at `names`. `put` hangs a key on lease 1. */
function withRanges(count: number) {
  const store = new TestStore();
  const names = Array.from({ length: count }, (_, i) => `k${String(i).padStart(3, '0')}/`);
  const { user, revision } = addAnn(
    store,
    names.map((name) => [name, `${name}x`]),
  );
  const as = { user, authRevision: BigInt(revision) };
  const put = (key: string): Request => requestOf('put', { key: utf8(key), lease: 1n }, as);
  return { store, names, as, put };
}

test('a user has the permissions of the present, and of its own store', () => {
  const [store, other] = [new TestStore(), new TestStore()];
  const { user } = addAnn(store, [['y', 'yx']]);
  addAnn(other, [['z', 'zx']]);
  const as = (name: string, { state }: TestStore) => ({ user: name, authRevision: BigInt(state.live.users.revision) });
  const put = (key: string, into: TestStore): string | undefined =>
    into.apply({ requests: [requestOf('put', { key: utf8(key) }, as(user, into))] })[0]?.error;
  const denied = 'permission denied';
  expect([put('y', store), put('z', store), put('y', other), put('z', other)]).toEqual(['', denied, denied, '']);
  const range = { role: 'r', key: utf8('y'), rangeEnd: utf8('yx') };
  store.run({ $case: 'roleRevokePermission', value: range }, as('root', store));
  expect(put('y', store)).toBe(denied);
});

describe('a lease with very many keys', () => {
  test('is as fast to use for a user with few rights as one with few keys', () => {
    const store = new TestStore();
    const asker = addAnn(store, [['a', 'b']]);
    const as = { user: 'ann', authRevision: BigInt(asker.revision) };
    store.run({ $case: 'leaseGrant', value: { ID: 1n, TTL: 60n } }, as);
    const hang = (key: string, by: typeof as): unknown =>
      store.run({ $case: 'put', value: PutRequest.fromPartial({ key: utf8(key), lease: 1n }) }, by);
    for (let i = 0; i < 500; i++) hang(`a${i}`, as);
    const searches = jest.spyOn(store.state.live.leases, 'firstKeyFrom');
    hang('a500', as);
    // Every learner does this for every change with the lease.
    expect(searches).toHaveBeenCalledTimes(2);
    hang('b', { user: 'root', authRevision: as.authRevision });
    expect(() => hang('a', as)).toThrow('permission denied');
  });

  test('can be used by a caller with many permissions, as long as those last', () => {
    const { store, names, as, put } = withRanges(200);
    store.run({ $case: 'leaseGrant', value: { ID: 1n, TTL: 60n } }, as);
    store.apply({ requests: names.map(put) });
    const results = store.apply({ requests: [...names.map((name) => put(`${name}a`)), put('k'), put('k000/b')] });
    expect(results.map(({ error }) => error).filter((error) => error !== '')).toEqual(['permission denied']);
    // What changes the rights counts for whatever follows in the same command.
    const value = { name: 'ann' };
    const [, , later] = store.apply({
      requests: [put('k000/c'), requestOf('userDelete', value, { ...as, user: 'root' }), put('k000/d')],
    });
    expect(later!.error).toBe('revision of auth store is old');
  });
});
