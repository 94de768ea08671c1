/** Goal: a copy keeps its leases alive and the order in locks, and reports the keys of those that end all the same. Method: a store in memory, in fake time. */
import { Transform } from 'node:stream';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { MARKER_PREFIX } from '../../../services/cli/store/marker.ts';
import { StoreWriter } from '../../../services/cli/store/writer.ts';
import { ClientError } from '../../../shared/client/index.ts';
import { KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import { KVService, LeaseService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { PutRequest, TxnRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { utf8 } from '../../support/store.ts';

const TTL = 5n;
const MARKER_LEASE = 1n << 40n;

let deadlines: Map<bigint, number>;
let puts: PutRequest[];
let txns: string[][];
let writer: StoreWriter;

const isAlive = (id: bigint): boolean => id === 0n || (deadlines.get(id) ?? 0) > performance.now();
const prolong = (id: bigint): unknown => deadlines.set(id, performance.now() + 1_000 * Number(TTL));

function put(all: readonly PutRequest[]): void {
  if (!all.every(({ lease }) => isAlive(lease)))
    throw new ClientError('NOT_FOUND', 'requested lease not found', 'none');
  puts.push(...all);
  txns.push(all.map(({ key }) => Buffer.from(key).toString()));
}

async function call(method: unknown, request: unknown): Promise<unknown> {
  if (method === LeaseService.leaseGrant) prolong((request as { ID: bigint }).ID);
  if (method === KVService.txn) put((request as TxnRequest).success.map((op) => op.request?.value as PutRequest));
  return { ID: MARKER_LEASE, TTL, users: [], succeeded: true };
}

const bidi = (): Transform =>
  new Transform({
    objectMode: true,
    transform({ ID }: { ID: bigint }, _encoding, done) {
      if (isAlive(ID)) prolong(ID);
      done(null, { ID, TTL: isAlive(ID) ? TTL : 0n });
    },
  });

beforeEach(() => {
  jest.useFakeTimers({ doNotFake: ['nextTick', 'queueMicrotask'] });
  deadlines = new Map();
  puts = [];
  txns = [];
  const using: StoreClient['using'] = (run) => run({ bidi } as never);
  writer = new StoreWriter({ call, using } as unknown as StoreClient, true, {
    replace: false,
    own: new Set(),
    unanswered: [],
  });
});
afterEach(async () => {
  await writer.close();
  jest.useRealTimers();
});

const addLease = (id: bigint): Promise<void> =>
  writer.add({ $case: 'lease', value: { id, ttl: TTL, grantedTtl: TTL } });
const addKey = (key: string, lease: bigint, createRevision = 0n): Promise<void> =>
  writer.add({ $case: 'key', value: KeyValue.fromPartial({ key: utf8(key), lease, createRevision }) });

test('12,000 leases of 5 s all live until their keys are written', async () => {
  const ids = Array.from({ length: 12_000 }, (_, i) => BigInt(i + 1));
  for (const id of ids) await addLease(id);
  await jest.advanceTimersByTimeAsync(6_000);
  for (const id of ids) await addKey(String(id).padStart(5, '0'), id);
  await writer.end();
  expect(writer.done).toMatchObject({ keys: 12_000, leases: 12_000, refused: [] });
  expect(puts.filter(({ lease }) => isAlive(lease))).toHaveLength(12_000);
});

test('a lease that ends before its keys are written costs only these, and the copy says so', async () => {
  for (const id of [1n, 2n]) await addLease(id);
  for (const [key, lease] of [
    ['a', 0n],
    ['b', 1n],
    ['c', 2n],
  ] as const)
    await addKey(key, lease);
  deadlines.delete(1n);
  await writer.end();
  expect(puts.map(({ lease }) => lease)).toEqual([0n, 2n]);
  expect(writer.done).toMatchObject({ keys: 2, leases: 1, refused: [expect.stringMatching(/^1 key .*--replace/)] });
});

test('keys that were written and went with their lease are not counted as copied', async () => {
  await addLease(1n);
  await addKey('a', 1n);
  // So many that the first key is written before the end.
  for (let i = 0; i < 5_000; i++) await addKey(`b${String(i).padStart(4, '0')}`, 0n);
  deadlines.delete(1n);
  await jest.advanceTimersByTimeAsync(3_000);
  await writer.end();
  expect(writer.done).toMatchObject({ keys: 5_000, leases: 0, refused: [expect.stringMatching(/^1 key /)] });
});

test('the keys of a lock or an election are made one after the other, in the order that they had', async () => {
  for (const id of [10n, 11n, 255n]) await addLease(id);
  await addKey('job/a', 10n, 9n);
  // So many that the rest of the line comes in another batch.
  for (let i = 0; i < 5_000; i++) await addKey(`job/a${String(i).padStart(4, '0')}`, 10n);
  await addKey('job/b', 11n, 30n);
  await addKey('job/ff', 255n, 2n);
  await addKey('vote/10', 10n, 8n);
  await addKey('vote/11', 11n, 7n);
  await writer.end();
  expect(txns.slice(-3)).toEqual([['job/ff', 'vote/11'], ['job/a', 'vote/10'], ['job/b']]);
  // Other keys with leases are still written together.
  expect(txns.length).toBeLessThan(50);
  expect(writer.done).toMatchObject({ keys: 5_005, written: 5_005, refused: [] });
});

test.each([
  ['takes the revision for its own if all keys have it: an earlier attempt has arrived', { a: 7n, b: 7n }, [7n]],
  ['leaves a revision to others if only some keys have it', { a: 7n }, [9n]],
  ['leaves both revisions to others if the keys were not written at once', { a: 7n, b: 8n }, []],
])('a write whose condition fails, and that finds its values there, %s', async (_, there, revisions) => {
  const found = new Map<string, bigint>(Object.entries(there));
  let sent = 0;
  const racing = async (method: unknown, request: { key: Uint8Array }): Promise<unknown> => {
    if (method === KVService.txn) return { succeeded: ++sent > 1, header: { revision: 9n } };
    if (method !== KVService.range) return { ID: MARKER_LEASE, users: [] };
    const name = Buffer.from(request.key).toString();
    const modRevision = name.startsWith(MARKER_PREFIX) ? 1n : found.get(name);
    return { kvs: modRevision === undefined ? [] : [KeyValue.fromPartial({ key: request.key, modRevision })] };
  };
  await writer.close();
  const own = new Set<bigint>();
  writer = new StoreWriter({ call: racing } as unknown as StoreClient, true, { replace: false, own, unanswered: [] });
  for (const key of ['a', 'b']) await addKey(key, 0n);
  await writer.end();
  expect([...own]).toEqual(revisions);
  expect(writer.done).toMatchObject({ written: 2, refused: [] });
});
