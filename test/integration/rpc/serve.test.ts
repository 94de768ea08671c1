/**
 * Goal: what the roles rely on in the gRPC layer, shown with real connections on loopback.
 * Method: one small service with JSON messages; every wait is for a condition.
 */
import { afterEach, describe, expect, test } from '@jest/globals';
import { connect as connectHttp } from 'node:http2';
import { connect as connectSocket, createServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { compressionAlgorithms, status } from '@grpc/grpc-js';
import type { Client, ServiceError } from '@grpc/grpc-js';
import { InvariantError } from '#shared/base/assert.ts';
import { SynodError } from '#shared/base/errors.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { Channel } from '#shared/rpc/link/channel.ts';
import { service } from '#shared/rpc/methods.ts';
import { raw } from '#shared/wire/raw.ts';
import type { Handlers, Method } from '#shared/rpc/methods.ts';
import { PersistentStream } from '#shared/rpc/link/persistent-stream.ts';
import { serve } from '#shared/rpc/serve.ts';
import type { RunningServer, ServeOptions } from '#shared/rpc/serve.ts';
import type { Clock } from '#shared/base/clock.ts';
import { grpcClient } from '../../support/grpc-client.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { call as rawCall, field, RawClient, request } from '../../support/raw-client.ts';
import { FRAME } from '#shared/rpc/server/frames.ts';
import { until } from '../../support/until.ts';
import { Pieces } from '#shared/wire/calls.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';

interface Say {
  readonly say: string;
}

const json = {
  requestSerialize: (value: Say) => Buffer.from(JSON.stringify(value)),
  requestDeserialize: (bytes: Buffer) => JSON.parse(bytes.toString()) as Say,
  responseSerialize: (value: Say) => Buffer.from(JSON.stringify(value)),
  responseDeserialize: (bytes: Buffer) => JSON.parse(bytes.toString()) as Say,
};

const Echo = {
  say: { path: '/test.Echo/Say', requestStream: false, responseStream: false, ...json },
  count: { path: '/test.Echo/Count', requestStream: false, responseStream: true, ...json },
  talk: { path: '/test.Echo/Talk', requestStream: true, responseStream: true, ...json },
} as const;

const quiet = { debug: noop, info: noop, warn: noop, error: noop, fatal: noop };
function noop(): void {
  // these tests say what they need to know by their own means
}

/** Takes all the time that callers have in one turn. */
function keepBusy<T>(result: T): T {
  for (const end = performance.now() + 11; performance.now() < end;);
  return result;
}

function raise(error: Error): never {
  throw error;
}

const echo: Handlers<typeof Echo> = {
  say: (request) => request,
  count: (request, stream) => {
    for (let i = 0; i < Number(request.say); i++) stream.send({ say: String(i) });
    stream.end();
  },
  talk: (stream) => ({ onMessage: (message) => void stream.send(message), onEnd: () => stream.end() }),
};

const cleanups: (() => void | Promise<void>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function start(
  handlers: Partial<Handlers<typeof Echo>> = {},
  options: Partial<ServeOptions> = {},
): Promise<RunningServer> {
  const server = await serve({
    address: '127.0.0.1:0',
    facing: 'roles',
    services: [service(Echo, { ...echo, ...handlers })],
    log: quiet,
    ...options,
  });
  cleanups.push(() => server.close(0));
  return server;
}

function to(server: { address: string }): Connection {
  const connection = connect(server.address);
  cleanups.push(() => {
    connection.close();
  });
  return connection;
}

const call = { timeoutMs: 60_000 };

describe('unary calls', () => {
  test('carry a request and its answer', async () => {
    const connection = to(await start());
    expect(await connection.unary(Echo.say, { say: 'hello' }, call)).toEqual({ say: 'hello' });
  });

  test('a handler that rejects answers with the status of its error, and the outcome', async () => {
    const server = await start({
      say: async () => {
        await Promise.resolve();
        throw new SynodError('FAILED_PRECONDITION', 'wrong cluster', 'none');
      },
    });
    await expect(to(server).unary(Echo.say, { say: '' }, call)).rejects.toMatchObject({
      code: 'FAILED_PRECONDITION',
      message: 'wrong cluster',
      outcome: 'none',
    });
  });

  test('an answer that cannot be written is INTERNAL, and the server goes on', async () => {
    const server = await start({ say: ({ say }) => ({ say: say === 'odd' ? (1n as never) : say }) });
    const connection = to(server);
    await expect(connection.unary(Echo.say, { say: 'odd' }, call)).rejects.toMatchObject({ code: 'INTERNAL' });
    expect(await connection.unary(Echo.say, { say: 'even' }, call)).toEqual({ say: 'even' });
  });

  test('an error that quotes half a surrogate pair reaches its caller', async () => {
    const server = await start({
      say: () => Promise.reject(new SynodError('INVALID_ARGUMENT', 'there is no "\ud83d"')),
    });
    await expect(to(server).unary(Echo.say, { say: '' }, call)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: 'there is no "\ufffd"',
    });
  });

  test('an error that nobody foresaw is INTERNAL, unknown, and says nothing of the code', async () => {
    const logged: object[] = [];
    const server = await start(
      { say: () => Promise.reject(new Error('secret at line 7')) },
      { log: { ...quiet, error: (fields) => logged.push(fields) } },
    );
    const error = await to(server)
      .unary(Echo.say, { say: '' }, call)
      .catch((e: unknown) => e as SynodError);
    expect(error).toMatchObject({ code: 'INTERNAL', outcome: 'unknown' });
    expect((error as SynodError).message).not.toContain('secret');
    expect(JSON.stringify(logged)).toContain('secret at line 7');
  });

  test('a broken invariant is handed to the process', async () => {
    const seen: string[] = [];
    const server = await start(
      {
        say: () => {
          throw new InvariantError('R2: two values');
        },
      },
      { onInvariant: (error) => seen.push(error.message) },
    );
    await expect(to(server).unary(Echo.say, { say: '' }, call)).rejects.toMatchObject({ code: 'INTERNAL' });
    expect(seen).toEqual(['R2: two values']);
  });

  test('a caller without a deadline gets that of the server, at which its call is cancelled', async () => {
    const heard: boolean[] = [];
    const say: Handlers<typeof Echo>['say'] = (_request, context) => {
      heard.push(context.isCancelled);
      context.onCancelled(() => heard.push(context.isCancelled));
      return new Promise<Say>(noop);
    };
    const server = await start({ say }, { deadlineMs: 30 });
    const client = grpcClient(server.address);
    cleanups.push(() => {
      client.close();
    });
    const error = await new Promise<ServiceError | null>((resolve) => {
      client.makeUnaryRequest(Echo.say.path, json.requestSerialize, json.responseDeserialize, { say: '' }, resolve);
    });
    expect(error?.code).toBe(status.DEADLINE_EXCEEDED);
    expect(error?.details).toContain('no answer within call.deadline');
    expect(heard).toEqual([false, true]);
  });

  test('a stream that the server ends is cancelled for the work that outlasts it', async () => {
    const heard: boolean[] = [];
    const server = await start({
      count: (_request, context) => {
        heard.push(context.isCancelled);
        context.onCancelled(() => heard.push(context.isCancelled));
        context.fail(new SynodError('UNAVAILABLE', 'too old'));
      },
    });
    const client = grpcClient(server.address);
    cleanups.push(() => {
      client.close();
    });
    const stream = client.makeServerStreamRequest(Echo.count.path, json.requestSerialize, json.responseDeserialize, {
      say: '',
    });
    await new Promise((resolve) => stream.on('error', resolve).resume());
    expect(heard).toEqual([false, true]);
  });

  test('that take long are handled in many turns of the event loop, however many come at once', async () => {
    let turn = 0;
    let next = setImmediate(function count() {
      turn++;
      next = setImmediate(count);
    });
    const turns = new Set<number>();
    const say = (request: Say): Say => {
      turns.add(turn);
      return keepBusy(request);
    };
    const connection = to(await start({ say }));
    await Promise.all(Array.from({ length: 8 }, () => connection.unary(Echo.say, { say: '' }, call)));
    clearImmediate(next);
    expect(turns.size).toBeGreaterThanOrEqual(7);
  });

  test('a request that is compressed otherwise than with gzip is refused, and an uncompressed one is not', async () => {
    const server = await start();
    const deflating = grpcClient(server.address, {
      'grpc.default_compression_algorithm': compressionAlgorithms.deflate,
    });
    cleanups.push(() => {
      deflating.close();
    });
    const error = await new Promise<ServiceError | null>((resolve) => {
      deflating.makeUnaryRequest(Echo.say.path, json.requestSerialize, json.responseDeserialize, { say: 'x' }, resolve);
    });
    expect(error?.code).toBe(status.UNIMPLEMENTED);
    expect(error?.details).toContain('gzip');
    await expect(to(server).unary(Echo.say, { say: 'x' }, call)).resolves.toEqual({ say: 'x' });
  });

  test('a dead port is UNAVAILABLE at once', async () => {
    const server = await start();
    await server.close(0);
    await expect(to(server).unary(Echo.say, { say: '' }, call)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });

  test('bytes pass through a raw method as they came', async () => {
    const connection = to(await start());
    const answer = await connection.unary(raw(Echo.say), Buffer.from('{"say":"raw"}'), call);
    expect(answer.toString()).toBe('{"say":"raw"}');
  });
});

describe('an answer in pieces', () => {
  const PIECE = Buffer.alloc(256 * 1024, 'x');

  /** Has `count` pieces, and claims to have `claimed`. */
  async function pieces(count: number, claimed = count) {
    const seen = { made: 0, isClosed: false };
    async function* make(): AsyncIterable<Uint8Array> {
      try {
        for (; seen.made < count; seen.made++) yield await Promise.resolve(PIECE);
      } finally {
        seen.isClosed = true;
      }
    }
    return { seen, server: await start({ say: () => new Pieces(claimed * PIECE.length, make()) }) };
  }

  test.each([0, 1, 9])('arrives as one message: %i pieces', async (count) => {
    const answer = await to((await pieces(count)).server).unary(raw(Echo.say), Buffer.from('{}'), call);
    expect(answer.equals(Buffer.alloc(count * PIECE.length, 'x'))).toBe(true);
  });

  test.each([1, 3])('is an error if it has 2 pieces and claims %i', async (claimed) => {
    const answer = to((await pieces(2, claimed)).server).unary(raw(Echo.say), Buffer.from('{}'), call);
    await expect(answer).rejects.toMatchObject({ code: 'INTERNAL' });
  });

  test('is produced as the client takes it, and no further once the client has gone', async () => {
    const { seen, server } = await pieces(8_000);
    const session = connectHttp(`http://${server.address}`).on('error', noop);
    const headers = { ':method': 'POST', ':path': Echo.say.path, 'content-type': 'application/grpc' };
    const request = session.request(headers).on('error', noop).end('\0\0\0\0\x02{}');
    await new Promise((resolve) => request.once('response', resolve));
    session.destroy();
    await until(() => seen.isClosed && server.calls === 0);
    expect(seen.made).toBeLessThan(3);
  });
});

describe('a server', () => {
  test('says which port is in use and which setting changes it', async () => {
    const server = await start();
    await expect(start({}, { address: server.address })).rejects.toThrow(
      `${server.address} is in use by another process, or by another setting of this one; choose another with --listen`,
    );
  });

  test('answers gRPC health', async () => {
    const server = await start();
    const health: Method<Buffer, Buffer> = raw({ ...Echo.say, path: '/grpc.health.v1.Health/Check' });
    const connection = to(server);
    expect([...(await connection.unary(health, Buffer.alloc(0), call))]).toEqual([8, 2]);
    server.setServing(true);
    expect([...(await connection.unary(health, Buffer.alloc(0), call))]).toEqual([8, 1]);
  });

  test('keeps nothing of who asks for the health of a service that there is not', async () => {
    const server = await start();
    const client = grpcClient(server.address);
    const name = Buffer.concat([Buffer.from([10, 200, 1]), Buffer.alloc(200, 'x')]);
    const same = (bytes: Buffer): Buffer => bytes;
    const watch = (request: Buffer): ReturnType<Client['makeServerStreamRequest']> =>
      client.makeServerStreamRequest('/grpc.health.v1.Health/Watch', same, same, request);
    const unknown = watch(name);
    const answers: unknown[] = [];
    unknown.on('data', (answer: Buffer) => answers.push([...answer]));
    await new Promise((resolve) => unknown.once('end', resolve));
    expect(answers).toEqual([[8, 3]]);
    const health = watch(Buffer.alloc(0));
    const next = (): Promise<Buffer> => new Promise((resolve) => health.once('data', resolve));
    expect([...(await next())]).toEqual([8, 2]);
    server.setServing(true);
    expect([...(await next())]).toEqual([8, 1]);
    health.on('error', noop).cancel();
    client.close();
  });

  test('ends within its grace although a stream stays open, and lets a call in progress finish', async () => {
    let release: (answer: Say) => void = noop;
    const server = await start({ say: () => new Promise<Say>((resolve) => (release = resolve)) });
    const connection = to(server);
    const talk = connection.bidi(Echo.talk);
    const ended = new Promise<ServiceError>((resolve) => talk.on('error', resolve));
    talk.resume();
    const slow = connection.unary(Echo.say, { say: '' }, call);
    await until(() => server.calls === 1 && server.streams === 1);
    const closed = server.close(2_000);
    expect((await ended).code).toBe(status.UNAVAILABLE);
    release({ say: 'finished' });
    await expect(slow).resolves.toEqual({ say: 'finished' });
    await closed;
  });

  test.each(['grpc-go', 'grpc-node-js'])('serves a call of %s that crossed its GOAWAY', async (agent) => {
    const server = await start();
    const client = new RawClient(server.port);
    await client.next(FRAME.settings);
    const closed = server.close(60_000);
    await client.next(FRAME.goAway);
    client.send(rawCall(1, Echo.say.path, field('user-agent', agent)), request(1, Buffer.from('{"say":"late"}')));
    expect((await client.next(FRAME.data)).payload.toString()).toContain('late');
    client.socket.destroy();
    await closed;
  });

  test('sends GOAWAY to grpc-js with the last answer, and refuses only the calls that would delay it', async () => {
    const { promise: answer, resolve: release } = Promise.withResolvers<Say>();
    const server = await start({ say: (said) => (said.say === 'slow' ? answer : said) });
    const client = new RawClient(server.port);
    const say = (stream: number, text: string): void => {
      const body = Buffer.from(JSON.stringify({ say: text }));
      client.send(rawCall(stream, Echo.say.path, field('user-agent', 'grpc-node-js')), request(stream, body));
    };
    say(1, 'slow');
    await until(() => server.calls === 1);
    const closed = server.close(60_000);
    say(3, 'beside it');
    await client.next(FRAME.headers, ({ stream }) => stream === 3);
    release({ say: 'slow' });
    await client.next(FRAME.data);
    say(5, 'after it');
    await client.next(FRAME.data, ({ stream }) => stream === 5);
    expect(client.frames.filter(({ type }) => type === FRAME.data).map(({ stream }) => stream)).toEqual([1, 5]);
    client.socket.destroy();
    await closed;
  });

  test('answers no connection before it opens, and then serves those that have waited', async () => {
    const { promise: opening, resolve: open } = Promise.withResolvers();
    const [server, other] = [await start({}, { opening }), await start()];
    const client = new RawClient(server.port);
    client.send(rawCall(1, Echo.say.path), request(1, Buffer.from('{"say":"early"}')));
    await to(other).unary(Echo.say, { say: 'a later call elsewhere is answered first' }, call);
    expect(client.frames).toEqual([]);
    open();
    expect((await client.next(FRAME.data)).payload.toString()).toContain('early');
    client.socket.destroy();
  });

  test('cuts off a call that does not finish within the grace, and says why', async () => {
    const server = await start({ say: () => new Promise<Say>(noop) });
    const stuck = to(server).unary(Echo.say, { say: '' }, call);
    await until(() => server.calls === 1);
    const cut = expect(stuck).rejects.toMatchObject({ message: 'this server is stopping', outcome: 'unknown' });
    await server.close(200);
    await cut;
  });

  test('survives bytes that are not gRPC', async () => {
    const server = await start();
    const socket = connectSocket(server.port, '127.0.0.1');
    await new Promise<void>((resolve) => {
      socket.on('close', () => {
        resolve();
      });
      socket.on('error', noop);
      socket.resume();
      socket.write('GET / HTTP/1.1\r\n\r\n'.repeat(10));
    });
    await expect(to(server).unary(Echo.say, { say: 'alive' }, call)).resolves.toEqual({ say: 'alive' });
  });
});

describe('streams', () => {
  test('a stream that reaches the age of its connection ends with a status, after which the caller goes on where it ended', async () => {
    const server = await start(
      { count: (_request, stream) => void stream.send({ say: 'heard' }) },
      { facing: 'clients', connectionAgeMsMax: 300 },
    );
    const connection = to(server);
    const stream = connection.serverStream(Echo.count, { say: '' }).resume();
    const error = await new Promise<ServiceError>((resolve) => stream.on('error', resolve));
    expect(connection.errorOf(error)).toMatchObject({
      code: 'UNAVAILABLE',
      outcome: 'none',
      message: expect.stringContaining('open it again and go on'),
    });
    await until(() => server.streams === 0);
  });

  test('a server stream delivers in order', async () => {
    const got: string[] = [];
    const stream = to(await start()).serverStream(Echo.count, { say: '5' });
    stream.on('data', (message: Say) => got.push(message.say));
    await new Promise((resolve) => stream.on('end', resolve));
    expect(got).toEqual(['0', '1', '2', '3', '4']);
  });

  test('a stream handler that rejects ends the stream with its status', async () => {
    const server = await start({
      talk: () => ({ onMessage: () => Promise.reject(new SynodError('INVALID_ARGUMENT', 'no hello')), onEnd: noop }),
    });
    const connection = to(server);
    const stream = connection.bidi(Echo.talk);
    stream.resume().write({ say: '' });
    const error = await new Promise<ServiceError>((resolve) => stream.on('error', resolve));
    expect(connection.errorOf(error)).toMatchObject({ code: 'INVALID_ARGUMENT', message: 'no hello' });
    await until(() => server.streams === 0);
  });

  test('a stream that its caller drops is forgotten', async () => {
    const server = await start();
    const stream = to(server).bidi(Echo.talk);
    stream.on('error', noop);
    stream.resume();
    await until(() => server.streams === 1);
    stream.cancel();
    await until(() => server.streams === 0);
  });
});

describe('a persistent stream', () => {
  interface Seen {
    up: number;
    readonly down: { reason: SynodError; refused: boolean }[];
    readonly got: string[];
  }

  function open(
    { address }: { readonly address: string },
    more: Partial<{ queueBytesMax: number; onOverflow: () => void; clock: Clock }> = {},
  ): {
    stream: PersistentStream<string, Say, Say>;
    seen: Seen;
  } {
    const connection = new Channel(address);
    cleanups.push(() => connection.close());
    const seen: Seen = { up: 0, down: [], got: [] };
    const stream = new PersistentStream<string, Say, Say>({
      connection,
      method: Echo.talk,
      hello: () => ({ say: 'hello' }),
      frame: (messages) => ({ say: messages.join('+') }),
      bytesOf: (message) => message.length,
      queueBytesMax: 1_000_000,
      onUp: () => seen.up++,
      onDown: (reason, refused) => seen.down.push({ reason, refused }),
      onMessage: (message) => seen.got.push(message.say),
      timing: { ...DEFAULT_TIMING, backoffMsMax: 100 },
      ...more,
    });
    cleanups.push(() => {
      stream.close();
    });
    stream.start();
    return { stream, seen };
  }

  test('says hello, is up with the headers of its peer, and sends a burst as one frame', async () => {
    const { stream, seen } = open(await start());
    expect(stream.send('too early')).toBe(false);
    await until(() => stream.up && seen.got.length === 1);
    for (const word of ['a', 'b', 'c']) expect(stream.send(word)).toBe(true);
    await until(() => seen.got.length === 2);
    expect(seen.got).toEqual(['hello', 'a+b+c']);
  });

  test('reports a refused connection as refused, and comes up when the peer is there', async () => {
    const first = await start();
    await first.close(0);
    const { stream, seen } = open(first);
    await until(() => seen.down.some(({ refused }) => refused));
    expect(stream.up).toBe(false);
    await start({}, { address: first.address });
    await until(() => stream.up);
    expect(seen.up).toBe(1);
  });

  test('reopens after its peer is gone and back, with a new hello', async () => {
    const first = await start();
    const { stream, seen } = open(first);
    await until(() => stream.up);
    await first.close(0);
    await until(() => seen.down.some(({ refused }) => refused));
    // The break itself is no proof that the process is gone.
    expect(seen.down[0]?.refused).toBe(false);
    await start({}, { address: first.address });
    await until(() => seen.got.filter((word) => word === 'hello').length === 2);
    expect(stream.send('again')).toBe(true);
    await until(() => seen.got.includes('again'));
  });

  test('gives up a process that took the connection and never said anything, and finds the next one there', async () => {
    const taken: Socket[] = [];
    const mute = createServer((socket) => taken.push(socket));
    await new Promise<void>((done) => mute.listen(0, '127.0.0.1', done));
    const address = `127.0.0.1:${(mute.address() as AddressInfo).port}`;
    cleanups.push(() => {
      for (const socket of taken) socket.destroy();
    });
    const clock = new ManualClock();
    const { stream, seen } = open({ address }, { clock });
    await until(() => taken.length === 1);
    // What it took stays open.
    mute.close();
    await start({}, { address });
    clock.advance(2_500);
    expect(seen.down).toMatchObject([
      { reason: { message: `${address} did not answer within 2500 ms` }, refused: false },
    ]);
    clock.advance(1_000);
    await until(() => stream.up);
  });

  test('a peer that takes the stream and refuses it at once is tried ever more rarely', async () => {
    let tries = 0;
    const server = await start({
      talk: () => {
        tries++;
        throw new SynodError('FAILED_PRECONDITION', 'another configuration');
      },
    });
    const { seen } = open(server);
    await until(() => seen.down.length >= 4);
    // The negative control: without growing waits there would be hundreds of tries in the time that four take.
    expect(tries).toBeLessThan(8);
    // On a stalled machine, a try may also end because its answer is late.
    expect(seen.down.map(({ reason, refused }) => [reason.code, refused])).toContainEqual([
      'FAILED_PRECONDITION',
      false,
    ]);
  });

  test('reading goes on while writing is blocked, and a queue that is full is told and starts anew (R14)', async () => {
    let talking = 0;
    const server = await start({
      talk: (stream) => {
        talking++;
        // This peer never reads, so writing to it is blocked soon; it talks all the same.
        stream.pause();
        stream.send({ say: 'still talking' });
        return { onMessage: noop, onEnd: noop };
      },
    });
    let overflows = 0;
    const { stream, seen } = open(server, { queueBytesMax: 2_000_000, onOverflow: () => overflows++ });
    await until(() => seen.got.length === 1);
    const big = 'x'.repeat(100_000);
    // On a machine that stalls, the stream can also break before its queue is full.
    await until(() => !stream.send(big) && overflows > 0);
    expect(overflows).toBe(1);
    expect(stream.queuedBytes).toBeLessThanOrEqual(2_000_000);
    const [talked, heard] = [talking, seen.got.length];
    await until(() => talking > talked && seen.got.length > heard);
  });
});

test('the request of a call that is refused is not decoded', async () => {
  let decoded = 0;
  const definition = { say: { ...Echo.say, requestDeserialize: () => decoded++ } };
  const server = await start(
    {},
    { admit: () => raise(new SynodError('PERMISSION_DENIED', 'no')), services: [{ definition, handlers: echo }] },
  );
  await expect(to(server).unary(Echo.say, { say: '' }, call)).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
  expect(decoded).toBe(0);
});

test('a long request for health is not decoded', async () => {
  const check = raw({ path: '/grpc.health.v1.Health/Check', requestStream: false, responseStream: false });
  const emptyNames = Buffer.alloc(2_000, Uint8Array.of(10, 0));
  await expect(to(await start()).unary(check, emptyNames, call)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
});
