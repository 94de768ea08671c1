/**
 * Goal: a role's calls work with any server of HTTP/2, keep to its windows and limits, and say truly how they failed. Method: servers of
 * `node:http2`, which share no code with the channel, and plain TCP servers.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { constants, createServer as createHttp2Server } from 'node:http2';
import type { OutgoingHttpHeaders, ServerHttp2Stream, Settings } from 'node:http2';
import { createServer, Socket } from 'node:net';
import type { AddressInfo, Server } from 'node:net';
import { afterEach, expect, jest, test } from '@jest/globals';
import { Channel } from '#shared/rpc/link/channel.ts';
import type { ChannelOptions } from '#shared/rpc/link/channel.ts';
import { LIVENESS_CHECK_MS } from '#shared/rpc/link/session.ts';
import { FRAME } from '#shared/rpc/server/frames.ts';
import { framed } from '#shared/rpc/server/output.ts';
import { raw } from '#shared/wire/raw.ts';
import { frame, uint32 } from '../../support/raw-client.ts';
import { backgroundClock } from '#shared/process/clock.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { until } from '../../support/until.ts';

const METHOD = raw({ path: '/t/Call', requestStream: false, responseStream: false });
const KIB = 1024;
const OK = { 'grpc-status': 0 };
const cleanUps: (() => unknown)[] = [];

afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp();
  jest.restoreAllMocks();
});

async function channelTo(server: Server, options?: ChannelOptions, host = '127.0.0.1'): Promise<Channel> {
  server.on('connection', (socket) => cleanUps.push(() => socket.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const channel = new Channel(`${host}:${(server.address() as AddressInfo).port}`, { silenceMsMax: 6e5, ...options });
  cleanUps.push(channel.close.bind(channel), () => server.close());
  return channel;
}

function ask(channel: Channel, request: Buffer = Buffer.alloc(0), timeoutMs = 60_000): Promise<Buffer> {
  return channel.unary(METHOD, request, { timeoutMs });
}

function answering(
  write: (stream: ServerHttp2Stream) => unknown,
  trailers: OutgoingHttpHeaders = OK,
  settings: Settings = {},
): Server {
  return createHttp2Server({ settings }).on('stream', (stream) => {
    stream.on('error', () => undefined).on('wantTrailers', () => stream.sendTrailers(trailers));
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    write(stream);
  });
}

const echo = (stream: ServerHttp2Stream): unknown => stream.pipe(stream);

/** It sends its settings, and then whatever `onCall` writes once the headers of the first call have come. */
function scripted(onCall: (socket: Socket) => unknown): Server {
  return createServer((socket) => {
    socket.on('error', () => undefined).write(frame(FRAME.settings, 0, 0));
    socket.on('data', (bytes: Buffer) => bytes.includes(METHOD.path) && onCall(socket));
  });
}

test.each([0, 1, 16 * KIB, 1024 * KIB])('a message of %i bytes passes small windows both ways', async (bytes) => {
  const channel = await channelTo(answering(echo), { receiveWindowBytes: 64 * KIB }, 'localhost');
  const message = randomBytes(bytes);
  expect(message.equals(await ask(channel, message))).toBe(true);
});

test('a call has the headers of its channel, and its deadline', async () => {
  const server = answering(echo);
  const asked = once(server, 'stream');
  await ask(await channelTo(server, { headers: { 'synod-secret': 'open' } }));
  const timeout = expect.stringMatching(/^\d+m$/);
  expect((await asked)[1]).toMatchObject({ ':path': METHOD.path, 'synod-secret': 'open', 'grpc-timeout': timeout });
});

test('calls beyond what the server takes at a time wait for room', async () => {
  const channel = await channelTo(answering(echo, OK, { maxConcurrentStreams: 2 }));
  const requests = Array.from({ length: 20 }, (_, i) => Buffer.of(i));
  expect(await Promise.all(requests.map((request) => ask(channel, request)))).toEqual(requests);
});

test('a stream that is not read holds back its server and no other call, and then brings everything', async () => {
  const streams: ServerHttp2Stream[] = [];
  const server = answering((stream) => {
    if (streams.push(stream) > 1) return echo(stream);
    for (let i = 0; i < 100; i++) stream.write(framed(Buffer.alloc(10 * KIB, i)));
    return stream.end();
  });
  const channel = await channelTo(server, { receiveWindowBytes: 64 * KIB });
  const answers = channel.serverStream(METHOD, Buffer.alloc(0));
  await ask(channel, randomBytes(1024 * KIB));
  expect(streams[0]?.writableFinished).toBe(false);
  const firsts: unknown[] = [];
  for await (const answer of answers) firsts.push(answer[0]);
  expect(firsts).toEqual(Array.from({ length: 100 }, (_, i) => i));
});

test('a reader that stops cancels its call', async () => {
  const streams: ServerHttp2Stream[] = [];
  const channel = await channelTo(answering((stream) => streams.push(stream) && stream.write(framed(Buffer.of(1)))));
  const answers = channel.serverStream(METHOD, Buffer.alloc(0))[Symbol.asyncIterator]();
  await answers.next();
  await answers.return?.();
  await until(() => streams[0]?.rstCode === constants.NGHTTP2_CANCEL);
});

test.each([
  ['no message', []],
  ['two messages', [0, 0, 0, 0, 0, 0, 0, 0, 0, 0]],
  ['half a message', [0, 0, 0, 0, 2, 7]],
  ['a compressed message', [1, 0, 0, 0, 1, 7]],
])('an answer with %s fails its call, with an unknown outcome, and not the connection', async (_, bytes) => {
  const channel = await channelTo(answering((stream) => stream.end(Buffer.from(bytes))));
  const message = expect.stringContaining('an answer that cannot be read');
  await expect(ask(channel)).rejects.toMatchObject({ code: 'INTERNAL', outcome: 'unknown', message });
  expect(channel.isUp).toBe(true);
});

test('a status brings its text and its trailers', async () => {
  const trailers = { 'grpc-status': 9, 'grpc-message': 'gr%C3%BCn', 'synod-outcome': 'none' };
  const channel = await channelTo(answering((stream) => stream.end(), trailers));
  await expect(ask(channel)).rejects.toMatchObject({ code: 'FAILED_PRECONDITION', message: 'grün', outcome: 'none' });
});

test.each([
  ['refuses the stream', frame(FRAME.reset, 0, 1, uint32(7)), 'none'],
  ['goes away before the call', frame(FRAME.goAway, 0, 0, Buffer.alloc(8)), 'none'],
  ['goes away after the call', frame(FRAME.goAway, 0, 0, Buffer.concat([uint32(1), uint32(0)])), 'unknown'],
  ['resets the stream', frame(FRAME.reset, 0, 1, uint32(2)), 'unknown'],
  ['pushes', frame(FRAME.push, 4, 1, uint32(2)), 'unknown'],
  ['just closes', Buffer.alloc(0), 'unknown'],
])('if the server %s, the call is UNAVAILABLE', async (_, bytes, outcome) => {
  const channel = await channelTo(scripted((socket) => socket.end(bytes)));
  await expect(ask(channel)).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome });
});

test.each([
  ['speaks HTTP/1', 'HTTP/1.1 400 Bad Request\r\n\r\n', 'does not speak gRPC'],
  ['closes at once', '', 'does it need TLS'],
])('nothing is sent to a server that %s', async (_, text, why) => {
  const channel = await channelTo(createServer((socket) => socket.on('error', () => undefined).end(text)));
  await expect(ask(channel)).rejects.toMatchObject({ outcome: 'none', message: expect.stringContaining(why) });
});

test('a refused connection to the port for members names that port', async () => {
  const server = createServer();
  const { address } = await channelTo(server);
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  const channel = new Channel(`127.0.0.1:${port - 300}`, { portOffset: 300 });
  await expect(ask(channel)).rejects.toMatchObject({
    message: `nobody answers at ${channel.address}: the connection is refused (with TLS, members call it at ${address})`,
    refused: true,
  });
});

test('a channel for loopback sends nothing to another machine', async () => {
  const channel = await channelTo(answering(echo), { isLoopbackOnly: true });
  jest
    .spyOn(Socket.prototype as unknown as { _getpeername: () => object }, '_getpeername')
    .mockReturnValue({ address: '192.0.2.1' });
  const message = expect.stringContaining('192.0.2.1 is beyond loopback');
  await expect(ask(channel)).rejects.toMatchObject({ outcome: 'none', message });
});

test('a call whose deadline passes before there is a connection has had no effect', async () => {
  const channel = await channelTo(createServer());
  await expect(ask(channel, undefined, 1)).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'none' });
});

test('a connection that answers no ping is given up, by the number of looks', async () => {
  const clock = new ManualClock();
  jest.spyOn(backgroundClock, 'now').mockImplementation(() => clock.now());
  jest.spyOn(backgroundClock, 'after').mockImplementation((ms, callback) => clock.after(ms, callback));
  let isCalled = false;
  const server = scripted(() => (isCalled = true));
  const channel = await channelTo(server, { silenceMsMax: 2 * LIVENESS_CHECK_MS });
  const call = ask(channel);
  await until(() => isCalled);
  // One look finds the settings, the next one pings.
  clock.advance(3 * LIVENESS_CHECK_MS);
  expect(channel.isUp).toBe(true);
  clock.advance(LIVENESS_CHECK_MS);
  await expect(call).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'unknown' });
});

test('after a renewal, a call in progress goes on, and the next one has a new connection', async () => {
  const streams: ServerHttp2Stream[] = [];
  const channel = await channelTo(answering((stream) => streams.push(stream)));
  const first = ask(channel);
  await until(() => streams.length === 1);
  channel.renew();
  const second = ask(channel);
  await until(() => streams.length === 2);
  expect(streams[0]?.session === streams[1]?.session).toBe(false);
  streams.forEach(echo);
  await Promise.all([first, second]);
});

test('closing ends the calls in progress, and later ones', async () => {
  let isCalled = false;
  const channel = await channelTo(scripted(() => (isCalled = true)));
  const call = ask(channel);
  await until(() => isCalled);
  channel.close();
  await expect(call).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await expect(ask(channel)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});
