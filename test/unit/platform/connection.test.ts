/** Goal: an unreadable answer fails only its call, and a silent peer keeps no socket open. Method: plain HTTP/2 and TCP servers. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import type { OutgoingHttpHeaders } from 'node:http2';
import { createServer } from 'node:net';
import type { AddressInfo, Server, Socket } from 'node:net';
import { credentials } from '@grpc/grpc-js';
import { afterEach, expect, jest, test } from '@jest/globals';
import { GRACE_MS } from '../../../shared/platform/grpc/closing-credentials.ts';
import { connect } from '../../../shared/platform/grpc/connection.ts';
import type { Connection, ConnectOptions } from '../../../shared/platform/grpc/connection.ts';
import { AcceptorServiceService } from '../../../shared/wire/gen/synod/v1/acceptor_service.ts';
import { until } from '../../support/until.ts';

const cleanUps: (() => unknown)[] = [];

afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp();
});

async function connectTo(server: Server, options?: ConnectOptions): Promise<Connection> {
  server.on('connection', (socket) => cleanUps.push(() => socket.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const connection = connect(`127.0.0.1:${String((server.address() as AddressInfo).port)}`, options);
  cleanUps.push(() => server.close(), connection.close.bind(connection));
  return connection;
}

function askStatus(connection: Connection): Promise<unknown> {
  return connection.unary(AcceptorServiceService.status, { header: undefined }, { timeoutMs: 60_000 });
}

/** A server that answers every call with this message and these trailers. */
function answering(message: number[], headers: OutgoingHttpHeaders, trailers: OutgoingHttpHeaders): Server {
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
  const sockets: Socket[] = [];
  const onSocket = (message: unknown): number => sockets.push((message as { socket: Socket }).socket);
  subscribe('net.client.socket', onSocket);
  cleanUps.push(() => unsubscribe('net.client.socket', onSocket));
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
