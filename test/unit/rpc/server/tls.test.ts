/** Goal: over TLS, calls are as they are without. Method: a certificate made here, the client of grpc-js, and plain connections. */
import { once } from 'node:events';
import { connect as connectPlain } from 'node:net';
import { Writable } from 'node:stream';
import { connect, TLSSocket } from 'node:tls';
import type { ConnectionOptions } from 'node:tls';
import { credentials } from '@grpc/grpc-js';
import type { Client } from '@grpc/grpc-js';
import { afterEach, expect, jest, test } from '@jest/globals';
import type { Route, ServedCall } from '#shared/rpc/server/call.ts';
import { CODE, FRAME } from '#shared/rpc/server/frames.ts';
import type { ServerLimits } from '#shared/rpc/server/limits.ts';
import { GrpcServer } from '#shared/rpc/server/server.ts';
import type { GrpcServerOptions } from '#shared/rpc/server/server.ts';
import { boundWrites, LARGE_WRITERS_MAX } from '#shared/rpc/server/tls-writes.ts';
import { grpcClient } from '../../../support/grpc-client.ts';
import { testOfTwins, twinsAt } from '../../../support/twins.ts';
import { until } from '../../../support/until.ts';
import { makeCertificate } from '../../../support/localhost-certificate.ts';
import { Connection } from '#shared/rpc/server/connection.ts';
import { Liveness } from '#shared/rpc/server/liveness.ts';
import { call, frame, RawClient, request } from '../../../support/raw-client.ts';
import { ECHO, ECHOES } from './routes.ts';

const certificate = makeCertificate();

const cleanups: (() => void | Promise<void>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

const routes = new Map([
  ['/t/Echo', ECHO],
  ['/t/Stream', ECHOES],
]);

async function serve(limits: Partial<ServerLimits> = {}, pages: Partial<GrpcServerOptions> = {}) {
  const server = new GrpcServer({ routes, limits, tls: certificate, ...pages });
  const port = await server.listen('127.0.0.1', 0);
  cleanups.push(() => server.close(0));
  /** A connection of its own, with these protocols. */
  const open = (options: ConnectionOptions): TLSSocket => {
    const socket = connect({ port, host: '127.0.0.1', servername: 'localhost', ca: certificate.cert, ...options });
    cleanups.push(() => {
      socket.destroy();
    });
    return socket;
  };
  return { server, port, open };
}

const same = (bytes: Buffer): Buffer => bytes;

async function client(): Promise<Client> {
  const { port } = await serve();
  const made = grpcClient(
    `127.0.0.1:${port}`,
    { 'grpc.ssl_target_name_override': 'localhost' },
    credentials.createSsl(Buffer.from(certificate.cert)),
  );
  cleanups.push(() => {
    made.close();
  });
  return made;
}

test.each([
  ['small', 5],
  ['large', 3_000_000],
])('a %s message comes back', async (_, bytes) => {
  const made = await client();
  const sent = Buffer.alloc(bytes, 'some text');
  const answer = await new Promise((resolve) =>
    made.makeUnaryRequest('/t/Echo', same, same, sent, (error, value) => {
      resolve(error ?? value?.equals(sent));
    }),
  );
  expect(answer).toBe(true);
});

test('a stream gives its messages back in order, and ends', async () => {
  const stream = (await client()).makeBidiStreamRequest('/t/Stream', same, same);
  const seen: string[] = [];
  stream.on('data', (message: Buffer) => {
    seen.push(message.toString());
    if (seen.length < 100) stream.write(Buffer.from(String(seen.length)));
    else stream.end();
  });
  const status = new Promise((resolve) => stream.on('status', resolve));
  stream.write(Buffer.from('0'));
  expect(await status).toMatchObject({ code: 0 });
  expect(seen).toEqual(Array.from({ length: 100 }, (_, i) => String(i)));
});

test('a client that names no protocol but speaks HTTP/2 is served', async () => {
  const { open } = await serve();
  const raw = new RawClient(open({}));
  raw.send(call(1, '/t/Echo'), request(1, Buffer.from('x')));
  expect((await raw.next(FRAME.data)).payload.toString()).toBe('\0\0\0\0\u0001x');
});

test('a client that speaks only HTTP/1 gets no connection, and one that does so without a word gets an end', async () => {
  const { open, server } = await serve();
  const refused = open({ ALPNProtocols: ['http/1.1'] });
  const error = await new Promise<Error>((resolve) => refused.once('error', resolve));
  expect(error.message).toMatch(/no.application.protocol/i);
  const silent = open({});
  const received: Buffer[] = [];
  silent.on('data', (bytes: Buffer) => received.push(bytes));
  silent.write('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n');
  await until(() => silent.closed);
  const goAway = Buffer.concat(received).subarray(-8);
  expect(goAway.readUInt32BE(4)).toBe(CODE.protocol);
  await until(() => server.connections === 0);
});

test('where pages are served, a client that speaks HTTP/1 alone gets them, and one that speaks both its calls', async () => {
  const { open } = await serve({}, { onHttp1: (socket) => socket.end('page') });
  const old = open({ ALPNProtocols: ['http/1.1'] });
  expect(String(await new Promise((resolve) => old.once('data', resolve)))).toBe('page');
  await new RawClient(open({ ALPNProtocols: ['h2', 'http/1.1'] })).next(FRAME.settings);
  // Neither says so beforehand.
  const probe = open({});
  probe.write('GET / HTTP/1.1\r\n');
  expect(String(await new Promise((resolve) => probe.once('data', resolve)))).toBe('page');
  const raw = new RawClient(open({}));
  raw.send(call(1, '/t/Echo'), request(1, Buffer.from('x')));
  expect((await raw.next(FRAME.data)).payload.toString()).toBe('\0\0\0\0\u0001x');
});

test('where pages are served, a caller that leaves without a word is let go, and is not counted as refused', async () => {
  const { open, server } = await serve({}, { onHttp1: (socket) => socket.end('page') });
  const probe = open({});
  await new Promise((resolve) =>
    probe
      .once('secureConnect', () => probe.end())
      .resume()
      .once('close', resolve),
  );
  expect(server.refusals.get('first.request.time') ?? 0).toBe(0);
});

test('a caller that leaves before the handshake is let go at once, and is not counted as refused', async () => {
  const { server, port } = await serve({ firstRequestMsMax: 3_600_000 });
  await once(connectPlain(port, '127.0.0.1').end().resume(), 'close');
  expect([...server.refusals]).toEqual([]);
});

test.each([
  ['by the first pings', () => jest.spyOn(Connection.prototype, 'tick')],
  ['or by those of later looks', () => jest.spyOn(Liveness.prototype, 'probe')],
])('a caller that has closed its whole socket, as a killed process does, is found out %s', async (_, spyOnOther) => {
  const other = spyOnOther().mockReturnValue();
  let state = 'none';
  const wait: Route = {
    kind: 'single',
    handle: (_, served) => {
      state = 'waiting';
      served.onCancelled = () => (state = 'cancelled');
    },
  };
  const { open } = await serve({}, { routes: new Map([['/t/Wait', wait]]), limits: { keepaliveMs: Infinity } });
  const socket = open({ ALPNProtocols: ['h2'] });
  const caller = new RawClient(socket);
  caller.send(call(1, '/t/Wait'), request(1, Buffer.from('a')), frame(FRAME.ping, 0, 0, Buffer.alloc(8)));
  // With unread bytes, the system would reset the connection instead.
  await caller.next(FRAME.ping);
  await until(() => state === 'waiting');
  socket.destroy();
  await until(() => state === 'cancelled');
  other.mockRestore();
});

test('a caller that closes its side after the handshake still gets its answers', async () => {
  const waiting: ServedCall[] = [];
  const wait: Route = { kind: 'single', handle: (_, served) => void waiting.push(served) };
  const { open } = await serve(
    {},
    {
      routes: new Map([
        ['/t/Wait', wait],
        ['/t/Echo', ECHO],
      ]),
    },
  );
  const socket = open({ ALPNProtocols: ['h2'] });
  const caller = new RawClient(socket);
  caller.send(call(1, '/t/Wait'), request(1, Buffer.from('a')));
  await until(() => waiting.length === 1);
  await new Promise<void>((resolve) => socket.end(resolve));
  // By the end of another caller's call, the server has seen the close.
  const other = new RawClient(open({ ALPNProtocols: ['h2'] }));
  other.send(call(1, '/t/Echo'), request(1, Buffer.from('b')));
  await other.next(FRAME.data);
  waiting[0]?.respond(Buffer.from('c'));
  await caller.next(FRAME.data);
});

test('a client that speaks no TLS gets no connection, and others are served', async () => {
  const { open, port } = await serve();
  const plain = new RawClient(connectPlain(port, '127.0.0.1'));
  await until(() => plain.isClosed);
  const raw = new RawClient(open({ ALPNProtocols: ['h2'] }));
  await raw.next(FRAME.settings);
});

test('callers that leave right after the handshake count no more', async () => {
  const { open } = await serve({ connectionsMax: 3, firstRequestMsMax: 200 });
  for (let i = 0; i < 3; i++) {
    const left = open({ ALPNProtocols: ['h2'] });
    await new Promise((resolve) => left.once('secureConnect', resolve));
    left.destroy();
  }
  // Refused until one has closed.
  let answer: RawClient;
  do {
    answer = new RawClient(open({ ALPNProtocols: ['h2'] }));
    await until(() => answer.isClosed || answer.frames.length > 0);
  } while (answer.isClosed);
  expect(answer.frames.length).toBeGreaterThan(0);
});

test('a server that closes does not wait for who never begins to speak TLS', async () => {
  const { server, open, port } = await serve();
  const mute = connectPlain(port, '127.0.0.1');
  cleanups.push(() => {
    mute.resetAndDestroy();
  });
  await new Promise((resolve) => mute.once('connect', resolve));
  // Connections are taken in order, so the server has the first one once the second is served.
  await new RawClient(open({})).next(FRAME.settings);
  let isClosed = false;
  void server.close(0).then(() => (isClosed = true));
  await until(() => isClosed);
});

test('nor does it give a time of grace to a caller that left before the handshake', async () => {
  const { server, open, port } = await serve();
  const left = connectPlain(port, '127.0.0.1');
  await new Promise((resolve) => left.once('connect', resolve));
  left.destroy();
  const served = open({});
  await new RawClient(served).next(FRAME.settings);
  served.destroy();
  await until(() => server.connections === 0);
  let isClosed = false;
  void server.close(3_600_000).then(() => (isClosed = true));
  await until(() => isClosed);
});

test.each(['GET / HTTP/1.1\r\n\r\n', 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'])(
  'a caller that sends %j without TLS is reported in plain words',
  async (sent) => {
    const reasons: string[] = [];
    const { port } = await serve({}, { onRefused: (_, why) => reasons.push(why) });
    const socket = connectPlain(port, '127.0.0.1').on('error', () => undefined);
    socket.write(sent);
    await until(() => reasons.length > 0);
    socket.destroy();
    expect(reasons).toEqual(['this port has TLS, and the caller spoke without it']);
  },
);

/** As many connections as may have large pieces. Each has made a large write. */
function largeWriters(): Writable[] {
  const sockets = Array.from({ length: LARGE_WRITERS_MAX }, () => new Writable({ writev: () => undefined }));
  for (const socket of sockets) {
    boundWrites(socket, false);
    socket.write(Buffer.alloc(100_000));
    cleanups.push(async () => {
      if (!socket.closed) await once(socket.destroy(), 'close');
    });
  }
  return sockets;
}

test.each([
  ['a large answer is encrypted in small pieces while many others have large ones', 'client', 64],
  ['control: once one of those has closed, the pieces are large', 'next client', 1_024],
  ['control: those of a member always are', 'member', 1_024],
])('%s', async (_, caller, kib) => {
  const [first] = largeWriters();
  if (caller === 'next client') await once((first as Writable).destroy(), 'close');
  const answer = Buffer.alloc(3_000_000, 'some text');
  const writev = jest.spyOn(TLSSocket.prototype as Required<Writable>, '_writev');
  cleanups.push(() => writev.mockRestore());
  const onHttp1: GrpcServerOptions['onHttp1'] = (socket) => {
    socket.cork();
    socket.write('ä', 'latin1');
    socket.write(answer);
    socket.uncork();
    socket.end(answer);
  };
  const { open } = await serve({}, { onHttp1, ...(caller === 'member' && { members: 'only' }) });
  const received = Buffer.concat(await open({ ALPNProtocols: ['http/1.1'] }).toArray());
  expect(received.equals(Buffer.concat([Uint8Array.of(0xe4), answer, answer]))).toBe(true);
  const pieces = writev.mock.calls.map(([chunks]) => Buffer.concat(chunks.map(({ chunk }) => chunk as Buffer)).length);
  expect([Math.max(...pieces), pieces.reduce((sum, bytes) => sum + bytes)]).toEqual([kib * 1_024, received.length]);
});

test('very many small writes that waited together are put into pieces in little time', async () => {
  const count = 100_000;
  const written: Buffer[] = [];
  const socket = new Writable({
    writev(chunks, done) {
      for (const { chunk } of chunks) written.push(chunk as Buffer);
      done();
    },
  });
  boundWrites(socket, true);
  const bytes = Buffer.alloc(8 * count, 'some text');
  socket.cork();
  for (let at = 0; at < bytes.length; at += 8) socket.write(bytes.subarray(at, at + 8));
  const before = process.cpuUsage();
  await once(socket.end(), 'finish');
  expect(process.cpuUsage(before).user).toBeLessThan(1_500_000);
  expect(Buffer.concat(written).equals(bytes)).toBe(true);
});

testOfTwins('two connections from one address and port are both served', async () => {
  const server = new GrpcServer({ routes, limits: {}, tls: certificate });
  cleanups.push(() => server.close(0));
  const twins = await twinsAt(await server.listen('0.0.0.0', 0));
  const sockets = twins.map((socket) =>
    connect({ socket, servername: 'localhost', ca: certificate.cert, ALPNProtocols: ['h2'] })
      .on('error', () => undefined)
      .resume(),
  );
  await until(() => server.connections + sockets.filter(({ destroyed }) => destroyed).length >= 2);
  const { connections } = server;
  for (const socket of sockets) socket.destroy();
  expect(connections).toBe(2);
});
