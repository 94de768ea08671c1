/**
 * Goal: a request that deletes many keys is one revision for its caller, for readers and for watches. Method: a store on a log in memory,
 * called by gRPC.
 */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { Client } from '@grpc/grpc-js';
import { isSwept } from '#shared/kv/compaction.ts';
import * as rpc from '#shared/wire/gen-store/etcd/rpc.ts';
import { grpcClient } from '../support/grpc-client.ts';
import { text, utf8 } from '../support/store.ts';
import { until } from '../support/until.ts';
import { LocalStore } from '../support/local-store.ts';

/** A deletion of this many keys pauses many times. */
const KEYS = 21_000;
const ALL = { key: utf8('k/'), rangeEnd: utf8('k0') };
const nameOf = (at: number): string => `k/${String(at).padStart(5, '0')}`;
const names = (count: number): string[] => Array.from({ length: count }, (_, at) => nameOf(at));

let store: LocalStore;
let client: Client;
beforeEach(async () => {
  store = await LocalStore.start();
  client = grpcClient(store.address, { 'grpc.max_receive_message_length': -1 });
});
afterEach(async () => {
  client.close();
  await store.stop();
});

interface Method<Request, Response> {
  readonly path: string;
  readonly requestSerialize: (request: Request) => Buffer;
  readonly responseDeserialize: (bytes: Buffer) => Response;
}

function call<Request, Response>(method: Method<Request, Response>, request: Request): Promise<Response> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
      request,
      (error, answer) => (error === null ? resolve(answer!) : reject(error)),
    );
  });
}

/** Returns the revision of the store. */
async function fill(count: number, more: Partial<rpc.PutRequest> = {}): Promise<bigint> {
  const all = names(count);
  const step = more.value === undefined ? 1_000 : 1;
  while (all.length > 0) {
    const success = all.splice(0, step).map((name) => ({
      request: { $case: 'requestPut', value: { key: utf8(name), value: utf8(name), ...more } } as const,
    }));
    await store.node.submit({ request: { $case: 'txn', value: rpc.TxnRequest.fromPartial({ success }) } });
  }
  return BigInt(store.node.head.revision);
}

const remove = (more = {}): Promise<rpc.DeleteRangeResponse> =>
  call(rpc.KVService.deleteRange, rpc.DeleteRangeRequest.fromPartial({ ...ALL, ...more }));
const count = async (revision = 0n): Promise<number> =>
  Number((await call(rpc.KVService.range, rpc.RangeRequest.fromPartial({ ...ALL, revision, countOnly: true }))).count);

/** The answers after the one that says that the watch is created. */
async function watch(more: Partial<rpc.WatchCreateRequest> = {}): Promise<rpc.WatchResponse[]> {
  const { path, requestSerialize, responseDeserialize } = rpc.WatchService.watch;
  const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
  const heard: rpc.WatchResponse[] = [];
  stream.on('error', () => undefined).on('data', (response: rpc.WatchResponse) => heard.push(response));
  const value = rpc.WatchCreateRequest.fromPartial({ ...ALL, ...more });
  stream.write({ requestUnion: { $case: 'createRequest', value } });
  await until(() => heard.length > 0);
  heard.shift();
  return heard;
}

const keysIn = (responses: readonly rpc.WatchResponse[]): string[] =>
  responses.flatMap(({ events }) => events.map(({ kv }) => text(kv!.key)));

test('a deletion is one revision, and one answer for each watch', async () => {
  const before = await fill(KEYS);
  const [wide, narrow] = [await watch(), await watch({ key: utf8(nameOf(7)), rangeEnd: utf8('') })];
  const { header, deleted } = await remove();
  expect([header?.revision, deleted]).toEqual([before + 1n, BigInt(KEYS)]);
  expect([await count(), await count(before)]).toEqual([0, KEYS]);
  await until(() => wide.length > 0 && narrow.length > 0);
  expect([wide.length, wide[0]?.header?.revision, keysIn(narrow)]).toEqual([1, before + 1n, [nameOf(7)]]);
  expect(keysIn(wide)).toEqual(names(KEYS));

  await store.node.until(({ head }) => isSwept(head), 60_000);
  const late = await watch({ startRevision: before + 1n });
  await until(() => late.length > 0);
  expect(keysIn(late)).toEqual(names(KEYS));
  expect([await count(), await count(before), store.node.head.revision]).toEqual([0, KEYS, Number(before) + 1]);
});

test('a deletion answers with all previous values', async () => {
  const before = await fill(KEYS);
  const { header, prevKvs } = await remove({ prevKv: true });
  expect(header?.revision).toBe(before + 1n);
  expect(prevKvs.map(({ value }) => text(value))).toEqual(names(KEYS));
});

test('so does one of a few large values, and a watch has them in fragments', async () => {
  await fill(20, { value: new Uint8Array(1024 * 1024) });
  const heard = await watch({ prevKv: true, fragment: true });
  const { prevKvs } = await remove({ prevKv: true });
  expect(prevKvs.map(({ key, value }) => [text(key), value.length])).toEqual(names(20).map((key) => [key, 2 ** 20]));
  await until(() => heard.at(-1)?.fragment === false);
  expect(heard.map(({ events }) => events.map(({ prevKv }) => prevKv?.value.length))).toEqual(
    names(20).map(() => [2 ** 20]),
  );
});

test('a transaction deletes, puts and reads at one revision', async () => {
  const before = await fill(KEYS);
  const heard = await watch({ rangeEnd: utf8('l') });
  const deletion = (value: object) => ({ request: { $case: 'requestDeleteRange', value } }) as const;
  const success = [
    deletion({ key: utf8(nameOf(KEYS - 2)), rangeEnd: ALL.rangeEnd }),
    { request: { $case: 'requestPut', value: { key: utf8('k1') } } },
    { request: { $case: 'requestTxn', value: { success: [deletion({ ...ALL, prevKv: true })] } } },
    { request: { $case: 'requestRange', value: { ...ALL, rangeEnd: utf8('l') } } },
  ];
  const { header, responses } = await call(rpc.KVService.txn, rpc.TxnRequest.fromPartial({ success } as never));
  expect(header?.revision).toBe(before + 1n);
  const [first, , inner, read] = responses.map(({ response }) => response?.value);
  expect([first, read]).toMatchObject([{ deleted: 2n, prevKvs: [] }, { count: 1n }]);
  const second = (inner as rpc.TxnResponse).responses[0]?.response?.value as rpc.DeleteRangeResponse;
  expect(second.prevKvs.map(({ key }) => text(key))).toEqual(names(KEYS - 2));
  await until(() => heard.length > 0);
  expect(keysIn(heard)).toEqual([nameOf(KEYS - 2), nameOf(KEYS - 1), 'k1', ...names(KEYS - 2)]);
});

test('a watch that cannot be sent a deletion with its values is told to list again', async () => {
  const before = await fill(1, { value: new Uint8Array(1024 * 1024) });
  const heard = await watch({ prevKv: true });
  await fill(1_001);
  await until(() => keysIn(heard).length === 1_001);
  // As if each of these keys had that first value: the store need not hold a gigabyte.
  const { events } = store.node.state.live;
  const find = events.find.bind(events);
  const { value, size } = events.require({ revision: Number(before), sub: 0 });
  events.find = (place) => {
    const event = find(place);
    return event?.revision === Number(before) + 1 ? { ...event, value, size } : event;
  };
  const { header } = await remove();
  await until(() => heard.at(-1)?.canceled === true);
  expect([keysIn(heard).length, heard.at(-1)?.compactRevision]).toEqual([1_001, header!.revision + 1n]);
});

test('the end of a lease is one revision', async () => {
  await call(rpc.LeaseService.leaseGrant, { ID: 1n, TTL: 600n });
  const before = await fill(KEYS, { lease: 1n });
  const heard = await watch();
  const { header } = await call(rpc.LeaseService.leaseRevoke, { ID: 1n });
  expect([header?.revision, await count(), await count(before)]).toEqual([before + 1n, 0, KEYS]);
  await until(() => heard.length > 0);
  expect([heard.length, store.node.head.revision]).toEqual([1, Number(before) + 1]);
  expect(keysIn(heard)).toEqual(names(KEYS));
});
