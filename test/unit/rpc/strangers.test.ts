/** Goal: what anybody may call keeps little, and gives its places back. Method: frames by hand, over real sockets. */
import { join } from 'node:path';
import { afterEach, expect, jest, test } from '@jest/globals';
import { Shares } from '../../../shared/base/shares.ts';
import { CODE, FRAME } from '../../../shared/rpc/server/frames.ts';
import { Room } from '../../../shared/rpc/server/relief.ts';
import type { CallContext, StreamContext } from '../../../shared/rpc/context.ts';
import { serve } from '../../../shared/rpc/serve.ts';
import type { RunningServer, ServeOptions } from '../../../shared/rpc/serve.ts';
import { Slices } from '../../../shared/process/shared-work.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';
import { PROTO } from '../wire/reflect.ts';
import { call, field, frame, RawClient, request, uint32 } from './server/raw-client.ts';

const WATCH = '/grpc.health.v1.Health/Watch';
const REFLECT = '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo';
const NOTHING = Buffer.alloc(0);

let server: RunningServer;
afterEach(() => {
  jest.restoreAllMocks();
  return server.close(0);
});

const same = (bytes: Buffer): Buffer => bytes;
const ask = {
  ...{ path: '/t/Ask', requestStream: false, responseStream: false },
  ...{ requestSerialize: same, requestDeserialize: same, responseSerialize: same, responseDeserialize: same },
};

/** `/t/Ask` answers with the field `token`. */
async function start(options: Partial<ServeOptions> = {}): Promise<RawClient> {
  const handlers = { ask: (_: Buffer, context: CallContext) => Buffer.from(context.metadata('token') ?? '') };
  server = await serve({
    services: [{ definition: { ask }, handlers }],
    address: '127.0.0.1:0',
    facing: 'clients',
    log: silentLog,
    reflectionFile: join(PROTO, 'baseline.binpb'),
    ...options,
  });
  return new RawClient(server.port);
}

/** The first message on a stream, or its status if it has none. */
async function answerOn(client: RawClient, stream: number): Promise<string> {
  const first = () =>
    client.frames.find(
      (each) => each.stream === stream && (each.type === FRAME.data || each.payload.includes('grpc-message')),
    );
  await until(() => first() !== undefined);
  return first()!.payload.toString('latin1');
}

test('fields that are no metadata are left out, and the call is served', async () => {
  const client = await start();
  client.send(call(1, '/t/Ask', field('a!', 'x'), field('b', '\t'), field('token', 'mine')), request(1, NOTHING));
  expect(await answerOn(client, 1)).toContain('mine');
});

test('large headers count among the requests in progress', async () => {
  const client = await start({ requestMemory: new Shares(20_000) });
  const large = Array.from({ length: 80 }, () => field('x', 'x'.repeat(100)));
  client.send(call(1, '/t/Ask', ...large), request(1, NOTHING));
  expect(await answerOn(client, 1)).toContain('requests in progress hold');
});

test('watches of the health that the server has ended give their places back', async () => {
  const room = new Room();
  const client = await start({ room, limits: { 'requests.size.max': 500_000 } });
  // With a window of zero, their first messages wait, and half of them find no room.
  client.send(frame(FRAME.settings, 0, 0, Buffer.concat([Buffer.of(0, 4), uint32(0)])));
  for (let stream = 1; stream < 2_000; stream += 2) client.send(call(stream, WATCH), request(stream, NOTHING));
  await client.next(FRAME.headers, ({ stream }) => stream === 1_999);
  const other = new RawClient(server.port);
  other.send(call(1, WATCH), request(1, NOTHING));
  expect(await answerOn(other, 1)).not.toContain('callers watch the health');
});

test('reflection has a few places, gives them back, and reads no long request', async () => {
  const client = await start();
  for (let stream = 1; stream <= 201; stream += 2) client.send(call(stream, REFLECT));
  expect(await answerOn(client, 201)).toContain('100 callers use the reflection');
  client.send(request(1, Buffer.alloc(2_000)));
  expect(await answerOn(client, 1)).toContain('the limit is 1024');
  // Field 7: list the services.
  client.send(call(203, REFLECT), request(203, Buffer.of(0x3a, 0)));
  expect(await answerOn(client, 203)).toContain('synod.v1.');
});

test.each([false, true])(
  'a stream that is given up keeps its place while its request waits for a turn (many requests: %s)',
  async (requestStream) => {
    const line: (() => void)[] = [];
    jest.spyOn(Slices.prototype, 'do').mockImplementation((_, work) => line.push(work));
    const follow = { ...ask, requestStream, responseStream: true };
    const handler = (stream: unknown) => void (stream as NodeJS.ReadableStream).on('data', () => undefined);
    const client = await start({
      services: [{ definition: { follow }, handlers: { follow: handler } }],
      streamsMax: 2,
    });
    client.send(call(1, '/t/Ask'), request(1, NOTHING));
    await until(() => line.length === 1);
    client.send(frame(FRAME.reset, 0, 1, uint32(CODE.cancel)), call(3, '/t/Ask'), request(3, NOTHING));
    expect((await client.next(FRAME.headers, ({ stream }) => stream === 3)).payload.toString()).toContain(
      'streams.max',
    );
    for (const work of line.splice(0)) work();
    client.send(call(5, '/t/Ask'), request(5, NOTHING));
    await until(() => server.streams === 1);
  },
);

test.each(['its handler', 'work that it holds'])(
  'a stream that is given up keeps its place until %s has ended',
  async (what) => {
    const ends: (() => void)[] = [];
    const follow = (_: Buffer, __: unknown, context: StreamContext): Promise<void> | undefined => {
      if (what === 'its handler') return new Promise((resolve) => ends.push(resolve));
      return void ends.push(context.hold());
    };
    const client = await start({
      services: [{ definition: { follow: { ...ask, responseStream: true } }, handlers: { follow } }],
      streamsMax: 2,
    });
    client.send(call(1, '/t/Ask'), request(1, NOTHING));
    await until(() => ends.length === 1);
    client.send(frame(FRAME.reset, 0, 1, uint32(CODE.cancel)), call(3, '/t/Ask'), request(3, NOTHING));
    expect((await client.next(FRAME.headers, ({ stream }) => stream === 3)).payload.toString()).toContain(
      'streams.max',
    );
    ends[0]!();
    client.send(call(5, '/t/Ask'), request(5, NOTHING));
    await until(() => ends.length === 2);
  },
);

test('a stream of reflection that is given up keeps its place while its request waits for a turn', async () => {
  const line: (() => void)[] = [];
  jest.spyOn(Slices.prototype, 'do').mockImplementation((_, work) => line.push(work));
  const client = await start();
  const list = Buffer.of(0x3a, 0);
  for (let stream = 1; stream < 200; stream += 2) client.send(call(stream, REFLECT));
  client.send(request(1, list));
  await until(() => line.length === 1);
  client.send(frame(FRAME.reset, 0, 1, uint32(CODE.cancel)), call(201, REFLECT), request(201, list));
  expect(await answerOn(client, 201)).toContain('100 callers use the reflection');
  jest.restoreAllMocks();
  for (const work of line) work();
  client.send(call(203, REFLECT), request(203, list));
  expect(await answerOn(client, 203)).toContain('synod.v1.');
});

test('reflection takes no more requests from a caller that leaves its answers unread, until it reads', async () => {
  const turns = jest.spyOn(Slices.prototype, 'do').mockImplementation((_, work) => work());
  const client = await start();
  const symbol = Buffer.from('synod.v1.AcceptorService');
  // Field 4: the file that has a symbol.
  const message = Buffer.concat([Buffer.of(0x22, symbol.length), symbol]);
  const asked = frame(FRAME.data, 0, 1, Buffer.concat([Buffer.of(0), uint32(message.length), message]));
  client.send(frame(FRAME.settings, 0, 0, Buffer.concat([Buffer.of(0, 4), uint32(0)])), call(1, REFLECT));
  client.send(...Array.from({ length: 200 }, () => asked), call(3, '/t/Ask'), request(3, NOTHING));
  await client.next(FRAME.headers, ({ stream }) => stream === 3);
  await until(() => turns.mock.calls.length > 1);
  expect(turns.mock.calls.length).toBeLessThan(150);
  client.send(frame(FRAME.window, 0, 0, uint32(2 ** 30)), frame(FRAME.window, 0, 1, uint32(2 ** 30)));
  await until(() => turns.mock.calls.length === 201);
});
