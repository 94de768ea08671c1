/** Goal: the lists of a store and the shape of its commands have limits, also for a faulty member. Method: commands that no learner would gather, on a store in memory. */
import { expect, test } from '@jest/globals';
import { store } from '../../../shared/store/machine.ts';
import { AlarmRequest_AlarmAction as Action } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { Command, Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { TestStore } from '../../support/store.ts';

const of = ($case: string, value: unknown): Request => Request.fromPartial({ request: { $case, value } } as never);
const times = (count: number, make: (id: bigint) => Request): Request[] =>
  Array.from({ length: count }, (_, at) => make(BigInt(at + 1)));
const noSpace = (id: bigint): Request => of('noSpace', id);

function applying(requests: Request[]): () => void {
  return () => new TestStore().apply({ requests });
}

test('alarms beyond all that clients and learners can raise stop the log', () => {
  expect(applying(times(200, noSpace))).not.toThrow();
  expect(applying(times(3_000, noSpace))).toThrow('list of alarms');
});

test('so do more questions for alarms than a learner gathers', () => {
  const asking = (count: number): Request[] => [
    ...times(100, noSpace),
    ...times(count, () => of('alarm', { action: Action.GET })),
  ];
  expect(applying(asking(1_024))).not.toThrow();
  expect(applying(asking(5_001))).toThrow('500000 alarms');
});

test('so do more members, or larger ones, than clients and learners can add', () => {
  const longest = Array.from({ length: 16 }, () => '语'.repeat(300));
  expect(applying(times(300, (ID) => of('publish', { ID, name: 'x', peerURLs: longest })))).not.toThrow();
  expect(applying(times(3_000, (ID) => of('publish', { ID, name: 'x' })))).toThrow('list of members');
  expect(applying(times(9, (ID) => of('publish', { ID, name: 'x'.repeat(1e6) })))).toThrow('list of members');
});

const KEY = Uint8Array.of(1);
const many = <T>(length: number, each: T): T[] => Array.from({ length }, () => each);
const comparing = (count: number): Request => of('txn', { compare: many(count, {}) });
const putting = (...keys: number[]): Request =>
  of('txn', { success: keys.map((key) => ({ request: { $case: 'requestPut', value: { key: Uint8Array.of(key) } } })) });

test.each<[string, (count: number) => Request[], number]>([
  ['operations in one transaction', (count) => [comparing(count)], 1_024],
  ['operations', (count) => many(count, of('txn', {})), 20_000],
  ['operations', (count) => [...many(20, comparing(999)), comparing(count - 19_980)], 20_000],
  ['events in one sweep', (events) => [of('sweep', { events })], 16_000],
  ['bytes in the key for tokens', (count) => [of('authEnable', { tokenKey: new Uint8Array(count) })], 1_024],
  ['client URLs', (count) => [of('publish', { clientURLs: many(count, 'a') })], 16],
  ['peer URLs', (count) => [of('memberAdd', { peerURLs: many(count, 'a') })], 16],
  ['peer URLs', (count) => [of('memberUpdate', { peerURLs: many(count, 'a') })], 16],
])('a command with too many %s stops the log', (what, make, most) => {
  expect(applying(make(most))).not.toThrow();
  expect(applying(make(most + 1))).toThrow(`more than ${String(most)} ${what}`);
});

test('so does one that numbers its callers beyond the requests that it can have', () => {
  const numbered = (caller: number) => () =>
    new TestStore().apply({ budget: { spare: 1, callers: [caller], costly: false } });
  expect(numbered(20_000)).not.toThrow();
  expect(numbered(20_001)).toThrow('the number 20001');
});

test('a command of very many empty fields is not decoded to its end', () => {
  expect(applying([comparing(150_000)])).toThrow('too many fields');
});

test('a transaction that puts one key twice stops the log: no limit has counted the copies of its value', () => {
  expect(applying([putting(1, 2)])).not.toThrow();
  expect(applying([putting(1, 1)])).toThrow('changes a key twice');
});

test('a command without a budget pauses between requests that read much', () => {
  const pausesWith = (bytes: number): number => {
    const { rows } = new TestStore();
    const pauses = (requests: Request[]): number => {
      const command = Command.encode(Command.fromPartial({ version: 3, requests })).finish();
      return [...(store.apply(command, rows) as Generator<void, Uint8Array>)].length;
    };
    pauses([of('put', { key: KEY, value: new Uint8Array(bytes) })]);
    return pauses(many(20, of('put', { key: KEY, ignoreValue: true })));
  };
  expect(pausesWith(1)).toBe(0);
  expect(pausesWith(1_000_000)).toBeGreaterThan(0);
});
