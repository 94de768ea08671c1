/**
 * Goal: what the roles rely on in the gRPC layer, shown with real connections on loopback.
 * Method: one small service with JSON messages; every wait is for a condition.
 */
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { connect as connectHttp } from 'node:http2';
import { connect as connectSocket, createServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { compressionAlgorithms, status } from '@grpc/grpc-js';
import type { Client, ServiceError } from '@grpc/grpc-js';
import { InvariantError } from '../../../shared/base/assert.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { Shares } from '../../../shared/base/shares.ts';
import { StreamWriter } from '../../../shared/rpc/stream-writer.ts';
import { Room } from '../../../shared/rpc/server/relief.ts';
import { connect } from '../../../shared/rpc/connection.ts';
import type { Connection } from '../../../shared/rpc/connection.ts';
import { service } from '../../../shared/rpc/methods.ts';
import { raw } from '../../../shared/wire/raw.ts';
import type { Handlers, Method } from '../../../shared/rpc/methods.ts';
import { PersistentStream } from '../../../shared/rpc/persistent-stream.ts';
import { Places } from '../../../shared/rpc/places.ts';
import { serve } from '../../../shared/rpc/serve.ts';
import type { RunningServer, ServeOptions } from '../../../shared/rpc/serve.ts';
import { Slices } from '../../../shared/process/shared-work.ts';
import { errorOf } from '../../../shared/wire/status.ts';
import { ConfigurationServiceService } from '../../../shared/wire/gen/synod/v1/configuration_service.ts';
import { PeerServiceService } from '../../../shared/wire/gen/synod/v1/peer_service.ts';
import type { ReceivedStatus } from '../../../shared/wire/status.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import { grpcClient } from '../../support/grpc-client.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { until } from '../../support/until.ts';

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

const fromStatus = (received: ReceivedStatus): SynodError => errorOf(received).error;

const echo: Handlers<typeof Echo> = {
  say: (request) => request,
  count: (request, stream) => {
    for (let i = 0; i < Number(request.say); i++) stream.write({ say: String(i) });
    stream.end();
  },
  talk: (stream) => {
    stream.on('data', (message: Say) => stream.write(message));
    stream.on('end', () => stream.end());
  },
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
  const connection = connect(server.address, { fromStatus });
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
    expect(error?.details).toContain('no answer within 30 ms');
    expect(heard).toEqual([false, true]);
  });

  test('ports that share their room have one limit for requests in progress, and each has a reserve', async () => {
    const room = new Room();
    const waiting: (() => void)[] = [];
    const say = (request: Say): Promise<Say> => new Promise((resolve) => waiting.push(() => resolve(request)));
    const [first, second] = [await start({ say }, { room }), await start({}, { room })];
    expect(room.reservedBytes).toBe(16 * 1024 * 1024);
    Object.defineProperty(room, 'reservedBytes', { value: 150_000 });
    for (const caller of ['one', 'two']) room.requests.take(caller, room.requests.max / 2);
    const send = (port: RunningServer): Promise<Say> => to(port).unary(Echo.say, { say: 'x'.repeat(100_000) }, call);
    for (const round of [1, 2]) {
      const held = send(first);
      await until(() => waiting.length === round);
      await expect(send(first)).rejects.toThrow('requests in progress hold');
      await send(second);
      waiting.at(-1)!();
      await held;
    }
  });

  test('once ports that share their room have the streams of a full one, each gets an equal part', async () => {
    const room = new Room();
    const options = { room, streamsMax: 4 };
    const count = (): void => undefined;
    const [full, other] = [await start({ count }, options), await start({ count }, options)];
    const errors: unknown[] = [];
    for (const [opened, port] of [full, full, full, full, other, other, other].entries()) {
      to(port)
        .serverStream(Echo.count, { say: '' })
        .resume()
        .on('error', (error) => errors.push(error));
      await until(() => room.streams.taken + errors.length > opened);
    }
    expect([full.streams, other.streams]).toEqual([4, 2]);
    expect(String(errors[0])).toContain('all stores together have 6 streams');
    await Promise.all([full.close(0), other.close(0)]);
    await until(() => room.streams.taken === 0);
  });

  test('one caller gets half of the calls of all ports that share their room, and a few more at each', () => {
    const room = new Room();
    room.servers.add([]).add([]);
    const [full, other] = [new Places('calls', 4, room), new Places('calls', 4, room)];
    for (const places of [full, full, other]) places.take('greedy');
    expect(() => other.take('greedy')).toThrow('3 calls of this caller are in progress at all stores together');
    other.take('modest');
    for (const places of [full, full]) places.giveBack('greedy');
    other.take('greedy');
  });

  test.each([
    ['calls', { callsMax: 4 }],
    ['connections', { limits: { 'connections.max': 4 } }],
  ] as const)(
    'once ports that share their room have the %s of a full one, each gets an equal part',
    async (what, limit) => {
      const room = new Room();
      const waiting: (() => void)[] = [];
      const say = (request: Say): Promise<Say> => new Promise((resolve) => waiting.push(() => resolve(request)));
      const ports = [await start({ say }, { room, ...limit }), await start({ say }, { room, ...limit })];
      let refused = 0;
      const takenAt = async (port: RunningServer, count: number): Promise<number> => {
        for (let i = 0; i < count; i++) {
          const before = waiting.length + refused;
          to(port)
            .unary(Echo.say, { say: '' }, call)
            .catch(() => refused++);
          await until(() => waiting.length + refused > before);
        }
        return port.calls;
      };
      expect([await takenAt(ports[0]!, 4), await takenAt(ports[1]!, 3)]).toEqual([4, 2]);
      for (const answer of waiting) answer();
      await Promise.all(ports.map((port) => port.close(0)));
      await until(() => (what === 'calls' ? room.calls.taken : room.places.size) === 0);
    },
  );

  test('the messages that a client writes in one turn go out in few frames', async () => {
    const stream = to(await start()).bidi(Echo.talk);
    const frames: string[] = [];
    stream.on('data', ({ say }: Say) => frames.push(say)).on('error', noop);
    const writer = new StreamWriter<string, Say>(stream, {
      frame: (messages) => ({ say: messages.join('') }),
      bytesOf: () => 1,
      queueBytesMax: Infinity,
      onOverflow: noop,
    });
    writer.write('x');
    await until(() => frames.length === 1);
    for (let i = 1; i < 100; i++) {
      writer.write('x');
      // As between two timers.
      await new Promise((resolve) => process.nextTick(resolve));
    }
    await until(() => frames.join('').length === 100);
    expect(frames.length).toBeLessThan(10);
  });

  test('a stream that the server ends is cancelled for the work that outlasts it', async () => {
    const heard: boolean[] = [];
    const server = await start({
      count: (_request, _stream, context) => {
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

  test('calls beyond calls.max are refused with none, one caller has half of them, and the places come back when the work ends', async () => {
    const waiting: ((answer: Say) => void)[] = [];
    const server = await start(
      { say: (request) => (request.say === 'wait' ? new Promise<Say>((resolve) => waiting.push(resolve)) : request) },
      { callsMax: 2 },
    );
    const [connection, other] = [to(server), to(server)];
    const refused = (message: string): object => ({
      code: 'RESOURCE_EXHAUSTED',
      outcome: 'none',
      message: expect.stringContaining(message) as unknown,
    });
    const held = [connection.unary(Echo.say, { say: 'wait' }, call)];
    await until(() => waiting.length === 1);
    await expect(connection.unary(Echo.say, { say: 'second' }, call)).rejects.toMatchObject(
      refused('1 calls of this caller are in progress here and calls.max is 2, of which one caller gets half'),
    );
    held.push(other.unary(Echo.say, { say: 'wait' }, call));
    await until(() => waiting.length === 2);
    await expect(to(server).unary(Echo.say, { say: 'third' }, call)).rejects.toMatchObject(
      refused('2 calls are in progress here and calls.max is 2;'),
    );
    for (const release of waiting) release({ say: 'done' });
    await Promise.all(held);
    expect(server.calls).toBe(0);
    await expect(connection.unary(Echo.say, { say: 'third' }, call)).resolves.toEqual({ say: 'third' });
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

  test('a member finds a place also where clients have taken all of them', async () => {
    const server = await start({ say: () => new Promise<Say>(noop) }, { callsMax: 0, isMember: () => true });
    const abort = new AbortController();
    const given = to(server).unary(Echo.say, { say: '' }, { ...call, signal: abort.signal });
    await until(() => server.calls === 1);
    abort.abort();
    await expect(given).rejects.toMatchObject({ code: 'CANCELLED' });
    const other = await start({}, { callsMax: 0, isMember: () => false });
    await expect(to(other).unary(Echo.say, { say: '' }, call)).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
  });

  test('a call that its caller gave up still takes its place until its work ends', async () => {
    let release: (answer: Say) => void = noop;
    const server = await start({ say: () => new Promise<Say>((resolve) => (release = resolve)) }, { callsMax: 1 });
    const abort = new AbortController();
    const given = to(server).unary(Echo.say, { say: '' }, { ...call, signal: abort.signal });
    await until(() => server.calls === 1);
    abort.abort();
    await expect(given).rejects.toMatchObject({ code: 'CANCELLED' });
    await expect(to(server).unary(Echo.say, { say: '' }, call)).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    release({ say: '' });
    await until(() => server.calls === 0);
  });

  test('a compressed request is refused, and an uncompressed one is not', async () => {
    const server = await start();
    const gzip = grpcClient(server.address, {
      'grpc.default_compression_algorithm': compressionAlgorithms.gzip,
    });
    cleanups.push(() => {
      gzip.close();
    });
    const error = await new Promise<ServiceError | null>((resolve) => {
      gzip.makeUnaryRequest(Echo.say.path, json.requestSerialize, json.responseDeserialize, { say: 'x' }, resolve);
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
    const server = await start({ say: () => new Promise<Say>((resolve) => (release = resolve)), talk: noop });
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
      { count: (_request, stream) => void stream.write({ say: 'heard' }) },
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
    const server = await start({ talk: () => Promise.reject(new SynodError('INVALID_ARGUMENT', 'no hello')) });
    const connection = to(server);
    const stream = connection.bidi(Echo.talk);
    stream.resume();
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

test('callers whose work waits have their turns one after the other', async () => {
  const slices = new Slices();
  const done: string[] = [];
  const add = (name: string): Promise<number> => slices.get(name.slice(0, 1), () => keepBusy(done.push(name)));
  const all = Promise.all(['a1', 'a2', 'a3', 'b1'].map(add));
  expect(done).toEqual(['a1']);
  await all;
  expect(done).toEqual(['a1', 'a2', 'b1', 'a3']);
});

test.each([
  ['many stores share a turn, and each still gets a whole slice', () => new Slices(Slices), 5],
  ['control: each alone takes its slice in the same turn', () => new Slices(), 20],
])('%s', async (_, newSlices, expected) => {
  let [now, turn, isOver] = [0, 0, false];
  const clock = jest.spyOn(performance, 'now').mockImplementation(() => now);
  const count = (): void => {
    turn++;
    if (!isOver) setImmediate(count);
  };
  setImmediate(count);
  const storesIn: Set<number>[] = [];
  const work = (store: number) => (): void => {
    now += 5;
    (storesIn[turn] ??= new Set()).add(store);
  };
  const all = Array.from({ length: 20 }, newSlices).flatMap((slices, store) =>
    [1, 2].map(() => slices.get('', work(store))),
  );
  await Promise.all(all);
  isOver = true;
  clock.mockRestore();
  expect(storesIn.map(({ size }) => size)).toEqual(Array(20 / expected).fill(expected));
});

test('a store that has had its turn beside busy ones goes on with its next steps in that turn', async () => {
  let now = 0;
  const clock = jest.spyOn(performance, 'now').mockImplementation(() => now);
  const learner = {};
  const busy = Array.from({ length: 20 }, () => new Slices(learner)).flatMap((slices) =>
    Array.from({ length: 10 }, () => slices.get('', () => (now += 10))),
  );
  const quiet = new Slices(learner);
  const times = new Set<number>();
  for (let step = 0; step < 10; step++) times.add(await quiet.get('', () => now));
  await Promise.all(busy);
  clock.mockRestore();
  // The second is when the others of that turn are done.
  expect(times.size).toBe(2);
});

test('the calls of a member that come together leave turns to everything else', async () => {
  const ofMembers: Method<Say, Say> = { ...Echo.say, path: ConfigurationServiceService.exchange.path };
  let [inTurn, most] = [0, 0];
  const say = (request: Say): Say => {
    most = Math.max(most, ++inTurn);
    setImmediate(() => (inTurn = 0));
    return keepBusy(request);
  };
  const connection = to(await start({}, { services: [{ definition: { say: ofMembers }, handlers: { say } }] }));
  await Promise.all(Array.from({ length: 20 }, () => connection.unary(ofMembers, { say: 'x' }, { timeoutMs: 60_000 })));
  expect(most).toBeLessThanOrEqual(2);
});

test('clients cannot use up the streams that members need', async () => {
  const ofMembers: Method<Say, Say> = { ...Echo.talk, path: PeerServiceService.heartbeats.path };
  const server = await start(
    {},
    {
      streamsMax: 1,
      services: [service(Echo, echo), { definition: { talk: ofMembers }, handlers: { talk: echo.talk } }],
    },
  );
  const connection = to(server);
  const open = (method: Method<Say, Say>): Promise<string> => {
    const stream = connection.bidi(method);
    return new Promise((resolve) => {
      stream.on('error', (error: ServiceError) => {
        resolve(connection.errorOf(error).code);
      });
      stream.on('data', () => {
        resolve('taken');
      });
      stream.write({ say: 'x' });
    });
  };
  expect([await open(ofMembers), await open(Echo.talk)]).toEqual(['taken', 'taken']);
  expect([await open(ofMembers), await open(Echo.talk)]).toEqual(['taken', 'RESOURCE_EXHAUSTED']);
});

test.each([
  ['roles', 16 * 1024 * 1024, 16 * 1024 * 1024],
  ['clients', 1024 * 1024, 4 * 1024 * 1024],
] as const)('a server facing %s takes more than 64 KiB in each round trip', async (facing, stream, connection) => {
  const session = connectHttp(`http://${(await start({}, { facing })).address}`);
  cleanups.push(() => {
    session.destroy();
  });
  await until(() => (session.state.remoteWindowSize ?? 0) === connection);
  expect(session.remoteSettings.initialWindowSize).toBe(stream);
});

describe('a persistent stream', () => {
  interface Seen {
    up: number;
    readonly down: { reason: SynodError; refused: boolean }[];
    readonly got: string[];
  }

  function open(
    connection: Connection,
    more: Partial<{ queueBytesMax: number; onOverflow: () => void; clock: Clock }> = {},
  ): {
    stream: PersistentStream<string, Say, Say>;
    seen: Seen;
  } {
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
      retryMsMax: 50,
      ...more,
    });
    cleanups.push(() => {
      stream.close();
    });
    stream.start();
    return { stream, seen };
  }

  test('says hello, is up with the headers of its peer, and sends a burst as one frame', async () => {
    const { stream, seen } = open(to(await start()));
    expect(stream.send('too early')).toBe(false);
    await until(() => stream.up && seen.got.length === 1);
    for (const word of ['a', 'b', 'c']) expect(stream.send(word)).toBe(true);
    await until(() => seen.got.length === 2);
    expect(seen.got).toEqual(['hello', 'a+b+c']);
  });

  test('reports a refused connection as refused, and comes up when the peer is there', async () => {
    const first = await start();
    await first.close(0);
    const { stream, seen } = open(to(first));
    await until(() => seen.down.some(({ refused }) => refused));
    expect(stream.up).toBe(false);
    await start({}, { address: first.address });
    await until(() => stream.up);
    expect(seen.up).toBe(1);
  });

  test('reopens after its peer is gone and back, with a new hello', async () => {
    const first = await start();
    const { stream, seen } = open(to(first));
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
    // grpc-js waits for such a process as long as it lives.
    const taken: Socket[] = [];
    const mute = createServer((socket) => taken.push(socket));
    await new Promise<void>((done) => mute.listen(0, '127.0.0.1', done));
    const address = `127.0.0.1:${(mute.address() as AddressInfo).port}`;
    cleanups.push(() => {
      for (const socket of taken) socket.destroy();
    });
    const clock = new ManualClock();
    const { stream, seen } = open(to({ address }), { clock });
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
    const { seen } = open(to(server));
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
        stream.write({ say: 'still talking' });
      },
    });
    let overflows = 0;
    const { stream, seen } = open(to(server), { queueBytesMax: 2_000_000, onOverflow: () => overflows++ });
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

test('the requests of calls in progress share a limited memory, and small ones always find room', async () => {
  const server = await start({ count: noop }, { requestMemory: new Shares(200_000) });
  const connection = to(server);
  const large = { say: 'x'.repeat(99_980) };
  const client = grpcClient(server.address);
  const hold = (): ReturnType<Client['makeServerStreamRequest']> =>
    client
      .makeServerStreamRequest(Echo.count.path, json.requestSerialize, json.responseDeserialize, large)
      .on('error', noop);
  const say = (request: Say): Promise<number> =>
    new Promise((resolve) => {
      client.makeUnaryRequest(Echo.say.path, json.requestSerialize, json.responseDeserialize, request, (error) => {
        resolve(error?.code ?? status.OK);
      });
    });
  cleanups.push(() => {
    client.close();
  });
  const held = hold();
  await until(() => server.streams === 1);
  expect([await say(large), await say({ say: 'small' })]).toEqual([status.RESOURCE_EXHAUSTED, status.OK]);
  expect(await connection.unary(Echo.say, large, call)).toEqual(large);
  held.cancel();
  await until(() => server.streams === 0);
  expect([await say(large), await say(large)]).toEqual([status.OK, status.OK]);
});

test('the request of a call that is refused is not decoded', async () => {
  let decoded = 0;
  const definition = { say: { ...Echo.say, requestDeserialize: () => decoded++ } };
  const server = await start({}, { callsMax: 0, services: [{ definition, handlers: echo }] });
  await expect(to(server).unary(Echo.say, { say: '' }, call)).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
  expect(decoded).toBe(0);
});

test('the messages of one packet have their turns with everything else, in their order and before the end', async () => {
  const seen: string[] = [];
  const talk: Handlers<typeof Echo>['talk'] = (stream) => {
    stream.on('data', ({ say }: Say) => {
      seen.push(keepBusy(say));
      setImmediate(() => seen.push('others'));
    });
    stream.on('end', () => seen.push('end'));
  };
  const session = connectHttp(`http://${(await start({ talk })).address}`).on('error', noop);
  cleanups.push(() => {
    session.destroy();
  });
  const messages = ['1', '2', '3', '4'].map((say) => `\0\0\0\0\x0b${JSON.stringify({ say })}`);
  const headers = { ':method': 'POST', ':path': Echo.talk.path, 'content-type': 'application/grpc' };
  session.request(headers).on('error', noop).end(messages.join(''));
  await until(() => seen.length === 9);
  expect(seen.filter((each) => each !== 'others')).toEqual(['1', '2', '3', '4', 'end']);
  expect(seen.indexOf('others')).toBeLessThan(seen.indexOf('4'));
});

test('the message of a stream does not wait for all calls of its own caller', async () => {
  const seen: string[] = [];
  const talk: Handlers<typeof Echo>['talk'] = (stream) => {
    stream.on('data', () => seen.push('message'));
  };
  const say = (request: Say): Say => {
    seen.push('call');
    return keepBusy(request);
  };
  const session = connectHttp(`http://${(await start({ say, talk })).address}`).on('error', noop);
  cleanups.push(() => {
    session.destroy();
  });
  for (const path of [...Array<string>(20).fill(Echo.say.path), Echo.talk.path]) {
    const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', 'grpc-timeout': '1H' };
    session.request(headers).on('error', noop).end('\0\0\0\0\x02{}');
  }
  await until(() => seen.length === 21);
  expect(seen.at(-1)).toBe('call');
});

test('only so many watch the health of a server', async () => {
  const client = grpcClient((await start()).address);
  cleanups.push(() => {
    client.close();
  });
  const same = (bytes: Buffer): Buffer => bytes;
  const watch = (): Promise<unknown> =>
    new Promise((resolve) => {
      client
        .makeServerStreamRequest('/grpc.health.v1.Health/Watch', same, same, Buffer.alloc(0))
        .on('data', resolve)
        .on('error', resolve);
    });
  await Promise.all(Array.from({ length: 1_000 }, watch));
  expect(await watch()).toMatchObject({ code: status.RESOURCE_EXHAUSTED });
});

test('a long request for health is not decoded', async () => {
  const check = raw({ path: '/grpc.health.v1.Health/Check', requestStream: false, responseStream: false });
  const emptyNames = Buffer.alloc(1_000, Uint8Array.of(10, 0));
  await expect(to(await start()).unary(check, emptyNames, call)).rejects.toMatchObject({ code: 'NOT_FOUND' });
});
