/** Goal: the port of a store treats connections and messages as etcd's does. Method: a store on a log in memory, over real sockets. */
import { once } from 'node:events';
import { connect } from 'node:http2';
import { compressionAlgorithms } from '@grpc/grpc-js';
import { afterEach, expect, jest, test } from '@jest/globals';
import { Connection } from '#shared/rpc/server/connection.ts';
import { LockService } from '#shared/wire/gen-store/etcd/lock.ts';
import { KVService, PutRequest, RangeRequest, WatchCreateRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { grpcClient } from '../support/grpc-client.ts';
import { utf8 } from '../support/store.ts';
import { until } from '../support/until.ts';
import { LocalStore } from '../support/local-store.ts';
import { Peer } from '../support/etcd-peer.ts';

const YEAR_MS = 365 * 24 * 3_600_000;

const ends: (() => unknown)[] = [];
afterEach(async () => {
  jest.restoreAllMocks();
  for (const end of ends.splice(0).reverse()) await end();
});

async function start(...given: Parameters<typeof LocalStore.start>): Promise<{ store: LocalStore; client: Peer }> {
  const store = await LocalStore.start(...given);
  const client = new Peer(store.address);
  ends.push(
    () => store.stop(),
    () => client.close(),
  );
  return { store, client };
}

const putOf = (value: Uint8Array): PutRequest => PutRequest.fromPartial({ key: utf8('k'), value });

test.each([
  ['a watch, a waiting lock and their connection have no age limit', {}, false],
  ['control: at a port with one, they would end', { connectionAgeMsMax: 3_600_000 }, true],
])('%s', async (_title, options, doEnd) => {
  const timers = jest.spyOn(globalThis, 'setTimeout');
  const [flush, retire] = [jest.spyOn(Connection.prototype, 'flush'), jest.spyOn(Connection.prototype, 'retire')];
  const { store, client } = await start({}, undefined, undefined, options);
  await client.do({ kind: 'watch', request: WatchCreateRequest.fromPartial({ key: utf8('k') }) });
  const lock = (): Promise<unknown> => client.call(LockService.lock, { name: utf8('l'), lease: 0n });
  const { key } = (await lock()) as { key: string };
  const waiting = lock();
  await until(() => store.node.head.revision === 3);

  const connection = flush.mock.contexts[0] as Connection;
  connection.expire(performance.now() + YEAR_MS);
  connection.tick(performance.now() + YEAR_MS);
  const hasLongTimer = timers.mock.calls.some(([, ms = 0]) => ms > 1_800_000);
  expect([hasLongTimer, retire.mock.calls.length > 0]).toEqual([doEnd, doEnd]);

  await client.call(LockService.unlock, { key: utf8(key) });
  expect(await waiting).toHaveProperty('key');
  await client.call(KVService.put, putOf(utf8('v')));
  await until(() => client.watched.get('0')?.length === 2);
});

test('a client may ping as often as it likes, also without a call', async () => {
  const { store } = await start();
  const session = connect(`http://${store.address}`);
  ends.push(() => session.destroy());
  await once(session, 'connect');
  for (let ping = 0; ping < 100; ping++) expect(await new Promise((resolve) => session.ping(resolve))).toBeNull();
  expect(session.closed).toBe(false);
});

test('a request that is too large has the code that etcd gives for its size', async () => {
  const { client } = await start();
  const put = (bytes: number): Promise<unknown> => client.call(KVService.put, putOf(new Uint8Array(bytes)));
  expect(await put(2_000_000)).toEqual({ code: 3, text: 'etcdserver: request is too large' });
  expect(await put(2 ** 21)).toMatchObject({ code: 8 });
});

test('a client that compresses with gzip reads what it wrote, and is held to the same sizes', async () => {
  const { store } = await start();
  const client = grpcClient(store.address, { 'grpc.default_compression_algorithm': compressionAlgorithms.gzip });
  ends.push(() => client.close());
  const ask = (method: typeof KVService.put | typeof KVService.range, request: object): Promise<unknown> =>
    new Promise((resolve) => {
      const { path, requestSerialize, responseDeserialize } = method;
      const bytes = requestSerialize(request as never);
      client.makeUnaryRequest<Buffer, unknown>(
        path,
        (same) => same,
        responseDeserialize,
        bytes,
        (error, answer) => resolve(error ?? answer),
      );
    });
  // Sent as it is, compressed, and in pieces.
  for (const bytes of [10, 10_000, 1_000_000]) {
    const value = Buffer.alloc(bytes, 'abc');
    await ask(KVService.put, putOf(value));
    const { kvs } = (await ask(KVService.range, RangeRequest.fromPartial({ key: utf8('k') }))) as { kvs: PutRequest[] };
    expect(value.equals(kvs[0]!.value)).toBe(true);
  }
  expect(await ask(KVService.put, putOf(new Uint8Array(3_000_000)))).toMatchObject({ code: 8 });
});
