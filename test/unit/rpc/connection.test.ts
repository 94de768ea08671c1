/** Goal: a bad answer fails only its call, and a closed connection keeps no socket open. Method: plain HTTP/2 and TCP servers. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import http2, { createServer as createHttp2Server } from 'node:http2';
import type { OutgoingHttpHeaders, Settings } from 'node:http2';
import { connect as dial, createServer } from 'node:net';
import type { AddressInfo, Server, Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { createServer as createTlsServer } from 'node:tls';
import { credentials } from '@grpc/grpc-js';
import { afterEach, expect, jest, test } from '@jest/globals';
import { securedBy } from '#shared/client/tls.ts';
import { GRACE_MS } from '#shared/rpc/guarded-credentials.ts';
import { errorReader } from '#shared/rpc/call-error.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection, ConnectOptions } from '#shared/rpc/connection.ts';
import { STUCK_MS } from '#shared/rpc/tuning.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { ConfigurationServiceService } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import { PARTS_MAX } from '#shared/wire/parts.ts';
import { until } from '../../support/until.ts';
import { collectGarbage } from '../../support/garbage.ts';

const cleanUps: (() => unknown)[] = [];

afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp();
});

async function connectTo(server: Server, options?: ConnectOptions): Promise<Connection> {
  server.on('connection', (socket) => cleanUps.push(() => socket.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const connection = connect(`127.0.0.1:${(server.address() as AddressInfo).port}`, options);
  cleanUps.push(() => server.close(), connection.close.bind(connection));
  return connection;
}

function askStatus(connection: Connection): Promise<unknown> {
  return connection.unary(AcceptorServiceService.status, { header: undefined }, { timeoutMs: 60_000 });
}

test('calls that fail in quick succession leave a new connection the time for its handshake', async () => {
  const now = jest.spyOn(performance, 'now').mockReturnValue(0);
  cleanUps.push(() => now.mockRestore());
  const connection = await connectTo(createServer());
  const renew = jest.spyOn(connection, 'renew');
  const renewalsAt = (ms: number): number => {
    now.mockReturnValue(ms);
    connection.renewIfStuck();
    return renew.mock.calls.length;
  };
  expect([1, STUCK_MS - 1, STUCK_MS, STUCK_MS + 1, 2 * STUCK_MS].map(renewalsAt)).toEqual([0, 0, 1, 1, 2]);
});

/** The sockets that this process dials from now on. */
function socketsMade(): Socket[] {
  const sockets: Socket[] = [];
  const onSocket = (message: unknown): number => sockets.push((message as { socket: Socket }).socket);
  subscribe('net.client.socket', onSocket);
  cleanUps.push(() => unsubscribe('net.client.socket', onSocket));
  return sockets;
}

/** A server that answers every call with this message and these trailers. */
function answering(message: number[] | Buffer, headers: OutgoingHttpHeaders, trailers: OutgoingHttpHeaders): Server {
  return createHttp2Server().on('stream', (stream) => {
    stream.on('error', () => undefined).resume();
    stream.respond({ ':status': 200, 'content-type': 'application/grpc', ...headers }, { waitForTrailers: true });
    stream.on('wantTrailers', () => {
      stream.sendTrailers(trailers);
    });
    stream.end(Buffer.from(message));
  });
}

const EMPTY = [0, 0, 0, 0, 0];
const COMPRESSED = [1, 0, 0, 0, 1, 7];

test('the control: an empty message with the status OK is an answer', async () => {
  await expect(askStatus(await connectTo(answering(EMPTY, {}, { 'grpc-status': 0 })))).resolves.toBeDefined();
});

test.each([{}, { 'grpc-encoding': 'gzip' }, { 'grpc-encoding': 'deflate' }, { 'grpc-encoding': 'other' }])(
  'an answer that cannot be decompressed, with the headers %j, fails the call and nothing else',
  async (headers) => {
    const connection = await connectTo(answering(COMPRESSED, headers, { 'grpc-status': 0 }));
    await expect(askStatus(connection)).rejects.toThrow(/\w/);
  },
);

test.each([{ 'grpc-status': 13 }, { 'grpc-status': 99, 'grpc-message': '' }])(
  'an error without a text, %j, gets one that names the address',
  async (trailers) => {
    const connection = await connectTo(answering([], {}, trailers));
    await expect(askStatus(connection)).rejects.toThrow(connection.address);
  },
);

test.each([
  ['the settings of HTTP/2', {}],
  ['a TLS handshake', { secured: { credentials: () => credentials.createSsl(Buffer.alloc(0)) } }],
])('a connection that is closed while it waits for %s closes its socket', async (_name, options) => {
  const sockets = socketsMade();
  let isGreeted = false;
  const silent = createServer({ allowHalfOpen: true }, (socket) => socket.on('data', () => (isGreeted = true)));
  const connection = await connectTo(silent, options);
  const call = askStatus(connection).catch(() => undefined);
  await until(() => isGreeted);
  const isOpen = (): boolean => sockets.some((socket) => !socket.destroyed);
  expect(isOpen()).toBe(true);
  jest.useFakeTimers({ doNotFake: ['nextTick', 'setImmediate'] });
  connection.close();
  jest.advanceTimersByTime(GRACE_MS);
  jest.useRealTimers();
  await call;
  await until(() => !isOpen());
});

test('a server without TLS 1.3 is reported as such', async () => {
  const connection = await connectTo(createTlsServer({ maxVersion: 'TLSv1.2' }), { secured: securedBy({}) });
  await expect(askStatus(connection)).rejects.toThrow('does not speak TLS 1.3');
});

test('a server without any TLS is reported as such', async () => {
  const connection = await connectTo(answering([], {}, { 'grpc-status': 0 }), { secured: securedBy({}) });
  await expect(askStatus(connection)).rejects.toThrow('does not speak TLS; turn TLS on there');
});

test('the outcome of a call is unknown if its answer has the status OK and no message', async () => {
  const connection = await connectTo(answering([], {}, { 'grpc-status': 0 }));
  await expect(askStatus(connection)).rejects.toMatchObject({ code: 'INTERNAL', outcome: 'unknown' });
});

test('the control: a server without the method has done nothing', async () => {
  const connection = await connectTo(answering([], {}, { 'grpc-status': 12 }));
  await expect(askStatus(connection)).rejects.toMatchObject({ code: 'UNIMPLEMENTED', outcome: 'none' });
});

/** A server whose answers consist of so many empty fields with this number. */
function answeringFields(field: number, count: number): Server {
  const message = Buffer.alloc(5 + 2 * count).fill(Buffer.from([(field << 3) | 2, 0]), 5);
  message.writeUInt32BE(2 * count, 1);
  return answering(message, {}, { 'grpc-status': 0 });
}

function askHistory(connection: Connection): Promise<unknown> {
  return connection.unary(ConfigurationServiceService.get, { header: undefined }, { timeoutMs: 60_000 });
}

test.each([
  ['a status', askStatus, 7, PARTS_MAX.bulk / 2],
  ['a history', askHistory, 1, PARTS_MAX.request / 2],
])('%s is read up to a limit of fields', async (_name, ask, field, count) => {
  await ask(await connectTo(answeringFields(field, count)));
  await expect(ask(await connectTo(answeringFields(field, count + 1)))).rejects.toThrow('too many fields');
});

function frame(type: number, flags: number, stream: number, payload: number[]): Buffer {
  return Buffer.from([0, 0, payload.length, type, flags, 0, 0, 0, stream, ...payload]);
}

test('a call asks for an answer that is not compressed, and takes no other', async () => {
  const zipped = gzipSync(Buffer.alloc(0));
  const gzip = { 'grpc-encoding': 'gzip' };
  const server = answering([1, 0, 0, 0, zipped.length, ...zipped], gzip, { 'grpc-status': 0 });
  const asked = once(server, 'stream');
  await expect(askStatus(await connectTo(server))).rejects.toThrow('an answer that cannot be read');
  expect((await asked)[1]).toMatchObject({ 'grpc-accept-encoding': 'identity' });
  await askStatus(await connectTo(answering(EMPTY, gzip, { 'grpc-status': 0 })));
});

test('a stream that the peer pushes is refused, although the peer has not acknowledged that pushes are forbidden', async () => {
  const [HEADERS, RST_STREAM, SETTINGS, PUSH_PROMISE, END_HEADERS, CANCEL] = [1, 3, 4, 5, 4, 8];
  const GET_ROOT_OF_A = [0x82, 0x86, 0x84, 0x01, 0x01, 0x61];
  let isRefused = false;
  // Not a server of Node, which would push only if it is allowed to.
  const pusher = createServer((socket) => {
    socket.on('error', () => undefined).write(frame(SETTINGS, 0, 0, []));
    socket.on('data', (bytes: Buffer) => {
      if (bytes.includes(Buffer.from([HEADERS, END_HEADERS, 0, 0, 0, 1])))
        socket.write(frame(PUSH_PROMISE, END_HEADERS, 1, [0, 0, 0, 2, ...GET_ROOT_OF_A]));
      isRefused ||= bytes.includes(frame(RST_STREAM, 0, 2, [0, 0, 0, CANCEL]));
      if (isRefused) socket.destroy();
    });
  });
  // If the push is taken, the call ends when a ping has had no answer.
  await expect(askStatus(await connectTo(pusher))).rejects.toMatchObject({ outcome: 'unknown' });
  expect(isRefused).toBe(true);
});

test('a call is UNAVAILABLE, with an unknown outcome, if its server announces a stop and then resets the connection', async () => {
  const [HEADERS, SETTINGS, PING, GOAWAY, END_HEADERS, ACK] = [1, 4, 6, 7, 4, 1];
  const ping = [1, 2, 3, 4, 5, 6, 7, 8];
  const stopping = createServer((socket) => {
    socket.on('error', () => undefined).write(frame(SETTINGS, 0, 0, []));
    socket.on('data', (bytes: Buffer) => {
      if (bytes.includes(Buffer.from([HEADERS, END_HEADERS, 0, 0, 0, 1])))
        socket.write(Buffer.concat([frame(GOAWAY, 0, 0, [0, 0, 0, 1, 0, 0, 0, 0]), frame(PING, 0, 0, ping)]));
      // The answer to the ping shows that the announcement was read.
      if (bytes.includes(frame(PING, ACK, 0, ping))) socket.resetAndDestroy();
    });
  });
  const connection = await connectTo(stopping, { fromStatus: errorReader('a:1') });
  await expect(askStatus(connection)).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'unknown' });
});

// Otherwise Node can abort the process, but only if a collection comes at a moment that no test can choose.
test('the native part of a session is not collected as soon as the session ends', async () => {
  const { connect: real } = http2;
  let session: http2.ClientHttp2Session | undefined;
  http2.connect = ((...args: Parameters<typeof real>) => (session = real(...args))) as typeof real;
  cleanUps.push(() => (http2.connect = real));
  await askStatus(await connectTo(answering(EMPTY, {}, { 'grpc-status': 0 })));
  const key = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'kHandle')!;
  const handle = new WeakRef(Reflect.get(session!, key) as object);
  const timers = jest.spyOn(globalThis, 'setTimeout');
  cleanUps.push(() => timers.mockRestore());
  session!.destroy();
  await once(session!, 'close');
  // The spy keeps the callbacks of all timers, however slow the machine is.
  await nextTurn();
  collectGarbage();
  expect(handle.deref()).toBeDefined();
});

test('only our own sessions forbid pushes, also beside a second copy of Synod', async () => {
  await jest.isolateModulesAsync(async () => {
    await import('#shared/rpc/guarded-credentials.ts');
  });
  const server = answering(EMPTY, {}, { 'grpc-status': 0 });
  const allowed: unknown[] = [];
  server.on('session', (session: http2.Http2Session) =>
    session.once('remoteSettings', ({ enablePush }: Settings) => allowed.push(enablePush)),
  );
  await askStatus(await connectTo(server));
  const { port } = server.address() as AddressInfo;
  const other = http2.connect('http://other', { settings: {}, createConnection: () => dial(port, '127.0.0.1') });
  cleanUps.unshift(() => other.destroy());
  await until(() => allowed.length === 2);
  expect(allowed).toEqual([false, true]);
});

test('a connection that is closed in the turn of its first call does not dial', async () => {
  const [closed, control] = [await connectTo(answering(EMPTY, {}, {})), await connectTo(answering(EMPTY, {}, {}))];
  const sockets = socketsMade();
  const call = askStatus(closed).catch(() => undefined);
  closed.close();
  await Promise.all([call, askStatus(control).catch(() => undefined)]);
  expect(sockets).toHaveLength(1);
});

test('an error of Node on a stream, which has no trailers, is an error of that stream', () => {
  const connection = connect('127.0.0.1:9');
  const error = Object.assign(new Error('write after end'), { code: 'ERR_STREAM_WRITE_AFTER_END' });
  expect(connection.errorOf(error as never)).toMatchObject({ code: 'INTERNAL', message: 'write after end' });
  connection.close();
});
