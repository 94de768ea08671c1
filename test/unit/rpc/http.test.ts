/** Goal: the server for HTTP/1 admits bodies from the budget, evicts only stalled readers and keeps idle connections. Method: loopback. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { afterEach, expect, jest, test } from '@jest/globals';
import { memoryOf } from '#shared/base/budget.ts';
import type { SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { HttpServer, serveHttp } from '#shared/rpc/http.ts';
import type { Http1Exchange, HttpOptions } from '#shared/rpc/http.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';

const memory = memoryOf(8 * 1024 * 1024, silentLog, new ManualClock());
const open: Http1Exchange[] = [];
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) cleanup();
  open.length = 0;
  await until(() => memory.requests.used + memory.answers.used === 0);
});

const options: HttpOptions = {
  routes: {
    '/echo': (exchange) =>
      exchange.body('client', 100).then(
        (body) => ({ body }),
        (error: SynodError) => ({ code: 400, body: error.code }),
      ),
    '/open': (exchange) => void open.push(exchange),
    '/large': () => ({ body: Buffer.alloc(30_000_000) }),
    '/broken': () => Promise.reject(new Error('a bug')),
  },
  log: silentLog,
  memory,
  timing: { ...DEFAULT_TIMING, tickMs: 10 },
};

async function portOf(given = options): Promise<number> {
  const server = await serveHttp(given, { host: '127.0.0.1', port: 0 });
  cleanups.push(() => server.close());
  return server.port;
}

async function ask(port: number, path: string, init?: RequestInit): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
  return `${response.status} ${await response.text()}`;
}

function get(port: number, ...paths: string[]): Socket {
  const socket = connect(port, '127.0.0.1').on('error', () => undefined);
  cleanups.push(() => socket.destroy());
  socket.write(paths.map((path) => `GET ${path} HTTP/1.1\r\nhost: x\r\n\r\n`).join(''));
  return socket;
}

test('a path without a route is not found, and a handler that throws ends only its request', async () => {
  const port = await portOf();
  expect(await ask(port, '/constructor')).toMatch(/^404 /);
  expect(await ask(port, '/broken')).toMatch(/^500 /);
  expect(await ask(port, '/echo?a=b', { method: 'POST', body: 'hello' })).toBe('200 hello');
});

test.each([
  [100, `200 ${'x'.repeat(100)}`],
  [7, '200 xxxxxxx'],
  [101, '400 INVALID_ARGUMENT'],
])('a body of %i bytes, with and without a length', async (bytes, answer) => {
  const [port, body] = [await portOf(), 'x'.repeat(bytes)];
  expect(await ask(port, '/echo', { method: 'POST', body })).toBe(answer);
  expect(await ask(port, '/echo', { method: 'POST', body: new Blob([body]).stream(), duplex: 'half' })).toBe(answer);
});

test('a body is refused while requests have no memory', async () => {
  const port = await portOf();
  const all = memory.requests.force(memory.requests.max);
  expect(await ask(port, '/echo', { method: 'POST', body: 'a' })).toBe('400 RESOURCE_EXHAUSTED');
  all.release();
  expect(await ask(port, '/echo', { method: 'POST', body: 'a' })).toBe('200 a');
});

test('a large answer arrives whole', async () => {
  expect((await ask(await portOf({ ...options, timing: DEFAULT_TIMING }), '/large')).length).toBe(
    '200 '.length + 30_000_000,
  );
});

test.each([
  ['after the stall time', memoryOf(2 ** 30, silentLog, new ManualClock()), 50],
  ['within two ticks while the memory for answers is full', memory, 3_600_000],
])('a reader that stalls is evicted %s, and a quiet stream stays', async (_, given, stallMs) => {
  const timing = { ...DEFAULT_TIMING, tickMs: 10, stallMs, idleMs: 2 * stallMs };
  const port = await portOf({ ...options, memory: given, timing });
  get(port, '/open');
  await until(() => open.length === 1);
  const evicted = jest.spyOn(silentLog, 'warn');
  cleanups.push(() => evicted.mockRestore());
  get(port, '/large').pause();
  await until(() => evicted.mock.calls.length > 0 && given.answers.used === 0);
  expect(open[0]?.response.destroyed).toBe(false);
});

test('a request is served once the one before it has its answer', async () => {
  get(await portOf(), '/open', '/open');
  await until(() => open.length > 0);
  expect(open).toHaveLength(1);
  open[0]?.send({ body: 'first' });
  await until(() => open.length === 2);
});

test('requests cannot pile up behind an answer without an end', async () => {
  await once(get(await portOf(), ...Array<string>(100).fill('/open')).resume(), 'close');
  expect(open).toHaveLength(1);
});

test('a connection that another server accepted has TCP keepalive, and no timer while it is idle', async () => {
  const server = new HttpServer(options);
  let keepAlive: unknown[][] = [];
  const other = createServer((socket) => {
    keepAlive = jest.spyOn(socket, 'setKeepAlive').mock.calls;
    server.take(socket, 'ann');
  });
  cleanups.push(() => other.close());
  await once(other.listen(0, '127.0.0.1'), 'listening');
  const client = get((other.address() as AddressInfo).port, '/open').resume();
  await until(() => open.length === 1);
  const { request, response, identity } = open[0]!;
  open[0]?.send({ body: 'ok' });
  await once(response, 'close');
  expect([identity, keepAlive[0]?.[0], request.socket.timeout ?? 0]).toEqual(['ann', true, 0]);
  server.drain();
  await once(client, 'close');
});
