/** Goal: no request takes much more memory or time than its size lets expect. Method: a store on a log in memory, called over real sockets. */
import { IncomingMessage, ServerResponse } from 'node:http';
import { connect, Socket } from 'node:net';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { HttpCall } from '../../services/learner/etcd/grpc/http-call.ts';
import { METHODS } from '../../services/learner/etcd/grpc/json-methods.ts';
import { realClock } from '#shared/process/clock.ts';
import { encodeJson, parseObject } from '#shared/machine/json.ts';
import { errorReader } from '#shared/rpc/call-error.ts';
import { connect as connectTo } from '#shared/rpc/connection.ts';
import { Http1Exchange } from '#shared/rpc/http.ts';
import { memoryOf } from '#shared/base/budget.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { silentLog } from '../support/silent-log.ts';
import { AuthService, KVService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { decodedBytesOf, served } from '#shared/wire/raw.ts';
import { until } from '../support/until.ts';
import { LocalStore } from '../support/local-store.ts';
import { MemoryCall } from '../support/calls.ts';

let store: LocalStore;
beforeEach(async () => {
  store = await LocalStore.start();
});
afterEach(() => {
  jest.restoreAllMocks();
  return store.stop();
});

test('a request with very many fields is not decoded to its end, and the fields of others are counted', () => {
  const decode = (count: number): TxnRequest =>
    served(KVService).txn.requestDeserialize(Buffer.alloc(2 * count, Uint8Array.of(10, 0)));
  expect(decode(30_000) instanceof Error).toBe(true);
  expect([1, 1_000].map(decode).map(decodedBytesOf)).toEqual([0, 400_000]);
});

test('the texts of a request are counted with two bytes for each character', () => {
  const { requestSerialize, requestDeserialize } = served(AuthService).userGet;
  const request = requestDeserialize(requestSerialize({ name: `${'a'.repeat(8_000)}€` }));
  expect(decodedBytesOf(request)).toBeGreaterThan(16_000);
});

test('a store takes no more watches than fit into their budget', async () => {
  const { watchMemory } = store.served.ports;
  const watch = async (): Promise<string> => {
    const body = '{"create_request":{"key":"YQ=="}}';
    const response = await fetch(`http://${store.address}/v3/watch`, { method: 'POST', body });
    for await (const part of response.body!) return Buffer.from(part as Uint8Array).toString();
    return '';
  };
  const others = watchMemory.force(watchMemory.max);
  expect(await watch()).toContain('too many requests');
  others.release();
  expect(await watch()).toContain('"created":true}');
  await until(() => watchMemory.used === 0);
});

test('JSON with very many fields is not read', async () => {
  const body = `{"compare":[${'{},'.repeat(20_000)}{}]}`;
  const response = await fetch(`http://${store.address}/v3/kv/txn`, { method: 'POST', body });
  expect(await response.text()).toContain('too many fields');
});

async function post(path: string, body: string): Promise<string> {
  return (await fetch(`http://${store.address}${path}`, { method: 'POST', body })).text();
}

test.each([
  ['objects', '{"aB":', '}'],
  ['lists', '{"aB":[', ']}'],
])('JSON with camel-case names does not grow with the depth of its %s', async (_, open, close) => {
  const read = jest.spyOn(METHODS.get('/v3/kv/range')!, 'read');
  const body = `${open.repeat(12)}1${close.repeat(12)}`;
  await post('/v3/kv/range', body);
  expect(JSON.stringify(read.mock.calls[0]?.[0]).length).toBeLessThan(2 * body.length);
});

test('JSON has transactions as deep as a store takes them, and is not read if it is far deeper', async () => {
  const nested = (depth: number): string =>
    `${'{"success":[{"requestTxn":'.repeat(depth - 1)}{}${'}]}'.repeat(depth - 1)}`;
  expect(await post('/v3/kv/txn', nested(40))).toContain('"succeeded":true');
  expect(await post('/v3/kv/txn', nested(500))).toContain('nested more than 100 deep');
});

test('an object with a length does not become so many bytes', async () => {
  expect(await post('/v3/kv/range', '{"key":{"length":1000}}')).toContain('expected Uint8Array, got object');
});

test('an error repeats little of a request', async () => {
  expect((await post(`/${'x'.repeat(10_000)}`, '{}')).length).toBeLessThan(3_000);
});

test('requests that wait behind a watch keep nothing once their connection has ended', async () => {
  const requestOf = (path: string, body: string): string =>
    `POST ${path} HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
  const watch = requestOf('/v3/watch', '{"create_request":{"key":"YQ=="}}');
  const socket = connect(Number(store.address.split(':')[1]), '127.0.0.1');
  socket.write(watch + watch + requestOf('/v3/maintenance/snapshot', '{}'));
  await new Promise((resolve) => socket.once('data', resolve));
  // By its answer, everything that came before is under way.
  await post('/v3/kv/range', '{"key":"YQ=="}');
  const open = store.streams;
  socket.destroy();
  await until(() => store.streams < open);
  expect(store.streams).toBe(0);
});

test('a long list of roles is answered whole, and in order', async () => {
  const names = Array.from({ length: 1_200 }, (_, at) => String(at).padStart(4, '0'));
  await Promise.all(names.map((name) => store.served.change(new MemoryCall(), { $case: 'roleAdd', value: { name } })));
  const caller = connectTo(store.address, { fromStatus: errorReader(store.address) });
  const list = (): Promise<unknown> => caller.unary(AuthService.roleList, {}, { timeoutMs: 60_000 });
  expect(await list()).toMatchObject({ roles: names });
  caller.close();
});

test('Status asks whether the cluster decides only for a caller that may have the answer', async () => {
  const asked = jest.spyOn(store.served.leader, 'hasLeader');
  await post('/v3/maintenance/status', '{}');
  expect(asked).toHaveBeenCalledTimes(1);
  await post('/v3/auth/user/add', '{"name":"root","password":"p"}');
  await post('/v3/auth/user/grant', '{"user":"root","role":"root"}');
  await post('/v3/auth/enable', '{}');
  await post('/v3/maintenance/status', '{}');
  expect(asked).toHaveBeenCalledTimes(1);
});

test('an answer above 32 MiB is not turned into JSON', () => {
  const statusOf = (bytes: number): number => {
    const request = new IncomingMessage(new Socket());
    const response = new ServerResponse(request);
    const method = { ...METHODS.get('/v3/kv/range')!, write: () => [] };
    const resources = { memory: memoryOf(2 ** 30, silentLog, realClock), timing: DEFAULT_TIMING };
    new HttpCall(new Http1Exchange(request, response, undefined, resources), method, false).respond(
      Buffer.allocUnsafe(bytes),
    );
    response.emit('close');
    return response.statusCode;
  };
  expect([2 ** 25, 2 ** 25 + 1].map(statusOf)).toEqual([200, 429]);
});

test('a question to a state machine with very many fields is refused, and a long text is one field', () => {
  expect(() => parseObject(encodeJson({ get: new Array(2_000).fill({}) }))).toThrow('too many fields');
  const command = { clear: '{",'.repeat(2_000) };
  expect(parseObject(encodeJson(command))).toEqual(command);
});
