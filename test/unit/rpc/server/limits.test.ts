/**
 * Goal: connections end when their time is over, and only then; calls under way are answered before. Method: most callers have no network
 * and no clock (fake-caller.ts); an hour passes where a limit is to be over.
 */
import { describe, expect, test } from '@jest/globals';
import type { Route, ServedCall } from '#shared/rpc/server/call.ts';
import { CODE, FLAG, FRAME, STREAM_MAX } from '#shared/rpc/server/frames.ts';
import type { ServerLimits } from '#shared/rpc/server/limits.ts';
import { GrpcServer } from '#shared/rpc/server/server.ts';
import { until } from '../../../support/until.ts';
import { FakeCaller, makeHub, turn } from '../../../support/fake-caller.ts';
import type { FakeHub } from '../../../support/fake-caller.ts';
import { call, field, frame, RawClient, request } from '../../../support/raw-client.ts';
import { ECHO } from './routes.ts';

const HOUR = 3_600_000;
const NEVER: Partial<ServerLimits> = {
  firstRequestMsMax: Infinity,
  stallMsMax: Infinity,
  keepaliveMs: Infinity,
};

/** Calls of `/t/Wait` wait in `waiting` until somebody answers them. */
function methods() {
  const waiting: ServedCall[] = [];
  const routes = new Map<string, Route>([
    ['/t/Wait', { kind: 'single', handle: (_, each) => waiting.push(each) }],
    ['/t/Echo', ECHO],
  ]);
  return { waiting, routes };
}

const hubWith = (limits: Partial<ServerLimits>): FakeHub => makeHub(methods().routes, { ...NEVER, ...limits });

/** A ping of the server, answered. */
const answered = ({ payload }: { readonly payload: Buffer }): Buffer => frame(FRAME.ping, FLAG.ack, 0, payload);

const hello = Buffer.from('hello');

test('a caller that answers no ping is cut off, and one that does stays', async () => {
  const hub = hubWith({ keepaliveMs: 10_000, keepaliveAnswerMsMax: 5_000 });
  const [mute, alive] = [FakeCaller.greeted(hub), FakeCaller.greeted(hub)];
  for (const each of [mute, alive]) {
    each.tick(0);
    each.tick(10_000);
    expect(each.received(FRAME.ping)).toEqual([]);
    each.tick(HOUR);
    expect(each.received(FRAME.ping)).toHaveLength(1);
    each.tick(HOUR + 5_000);
  }
  alive.send(answered(alive.received(FRAME.ping)[0]!));
  for (const each of [mute, alive]) each.tick(2 * HOUR);
  await turn();
  expect([...hub.open]).toEqual([alive.connection]);
});

test('a caller that takes nothing of what waits for it is cut off, and one that takes a little stays', async () => {
  const hub = hubWith({ stallMsMax: 20_000 });
  const [stalled, slow, idle] = [FakeCaller.greeted(hub), FakeCaller.greeted(hub), FakeCaller.greeted(hub)];
  for (const each of [stalled, slow]) {
    each.socket.isTaking = false;
    for (let i = 0; i < 5; i++) each.send(call(2 * i + 1, '/t/Echo'), request(2 * i + 1, hello));
  }
  for (let i = 0; i < 4; i++) {
    for (const each of [stalled, slow, idle]) each.tick(i * 20_000);
    slow.socket.takeOne();
  }
  await turn();
  expect([...hub.open]).toEqual([slow.connection, idle.connection]);
});

describe('an answer that waits', () => {
  const ask = (caller: FakeCaller): void => {
    caller.send(call(1, '/t/Wait'), request(1, hello));
  };

  test('for a caller with a window of zero is given up after a time, and one that is taken slowly is not', async () => {
    const { waiting, routes } = methods();
    const hub = makeHub(routes, { ...NEVER, stallMsMax: 20_000 });
    const [stalled, slow] = [FakeCaller.greeted(hub), FakeCaller.greeted(hub)];
    const noWindow = frame(FRAME.settings, 0, 0, Buffer.from([0, 4, 0, 0, 0, 0]));
    for (const each of [stalled, slow]) {
      each.send(noWindow);
      ask(each);
    }
    for (const each of waiting) each.respond(hello);
    for (let i = 0; i < 4; i++) {
      for (const each of [stalled, slow]) each.tick(i * 20_000);
      slow.send(frame(FRAME.window, 0, 1, Buffer.from([0, 0, 0, 1])));
    }
    await turn();
    expect([stalled, slow].map(({ connection }) => connection.calls.size)).toEqual([0, 1]);
    expect(new Set(hub.refusals)).toEqual(new Set(['stall.time']));
  });
});

test('a connection without calls is ended after its time, one with a call is not', async () => {
  const { waiting, routes } = methods();
  const hub = makeHub(routes, { ...NEVER, idleMsMax: 60_000 });
  const [idle, busy] = [FakeCaller.greeted(hub), FakeCaller.greeted(hub)];
  busy.send(call(1, '/t/Wait'), request(1, hello));
  for (const each of [idle, busy]) {
    each.tick(60_000);
    expect(each.received(FRAME.goAway)).toEqual([]);
    each.tick(HOUR);
  }
  expect(idle.received(FRAME.goAway)).toHaveLength(1);
  expect(busy.received(FRAME.goAway)).toEqual([]);
  waiting[0]?.respond(hello);
  busy.tick(HOUR + 60_000);
  expect(busy.received(FRAME.goAway)).toEqual([]);
  busy.tick(2 * HOUR);
  expect(busy.received(FRAME.goAway)).toHaveLength(1);
});

test('a connection whose calls are all short is not idle', () => {
  const caller = FakeCaller.greeted(hubWith({ idleMsMax: 60_000 }));
  for (let i = 0; i < 10; i++) {
    caller.send(call(2 * i + 1, '/t/Echo'), request(2 * i + 1, hello));
    caller.tick(i * 30_000);
  }
  expect(caller.received(FRAME.goAway)).toEqual([]);
});

const goAways = (caller: FakeCaller | RawClient): number[] =>
  caller.frames.filter(({ type }) => type === FRAME.goAway).map(({ payload }) => payload.readUInt32BE(0));

test('an old connection ends in order: calls that began before its caller knew are answered, later ones refused', async () => {
  const { waiting, routes } = methods();
  const caller = FakeCaller.greeted(makeHub(routes, { ...NEVER, ageMsMax: 60_000 }));
  caller.send(call(1, '/t/Wait'), request(1, hello));
  caller.tick(60_000);
  expect(goAways(caller)).toEqual([]);
  caller.tick(HOUR);
  expect(goAways(caller)).toEqual([STREAM_MAX]);
  // Sent before the warning came.
  caller.send(call(3, '/t/Wait'), request(3, hello));
  caller.send(answered(caller.received(FRAME.ping)[0]!));
  expect(goAways(caller)).toEqual([STREAM_MAX, 3]);
  caller.send(call(5, '/t/Wait'), request(5, hello));
  expect(caller.received(FRAME.reset).map(({ stream, payload }) => [stream, payload.readUInt32BE(0)])).toEqual([
    [5, CODE.refused],
  ]);
  for (const each of waiting) each.respond(hello);
  await turn();
  expect(caller.received(FRAME.data).map(({ stream }) => stream)).toEqual([1, 3]);
  expect(caller.socket.writableFinished).toBe(true);
});

test('calls are still taken until the caller has heard that the connection ends, whatever else it answers', () => {
  const caller = FakeCaller.greeted(hubWith({ keepaliveMs: 10_000, ageMsMax: 2 * HOUR }));
  caller.tick(0);
  caller.tick(HOUR);
  const [asked] = caller.received(FRAME.ping);
  caller.connection.retire();
  caller.send(answered(asked!), call(1, '/t/Echo'), request(1, hello));
  expect(caller.received(FRAME.reset)).toEqual([]);
  expect(caller.received(FRAME.data)).toHaveLength(1);
});

test('calls are still taken until the caller has heard that the connection ends, whenever that is looked at', () => {
  const caller = FakeCaller.greeted(hubWith({}));
  caller.tick(10_000);
  caller.connection.retire();
  caller.tick(10_001);
  caller.send(call(1, '/t/Echo'), request(1, hello));
  expect(caller.received(FRAME.data)).toHaveLength(1);
});

test('a caller that ends its side gets the answers under way, and then the connection ends', async () => {
  const { waiting, routes } = methods();
  const hub = makeHub(routes, NEVER);
  const caller = FakeCaller.greeted(hub);
  caller.send(call(1, '/t/Wait'), request(1, hello));
  caller.socket.push(null);
  await turn();
  waiting[0]?.respond(hello);
  await turn();
  expect(caller.received(FRAME.data)).toHaveLength(1);
  expect(hub.open.size).toBe(0);
});

test('a request that its caller can never complete ends with the side of the caller', async () => {
  const hub = hubWith({});
  const caller = FakeCaller.greeted(hub);
  caller.send(call(1, '/t/Wait'));
  caller.socket.push(null);
  await turn();
  expect(hub.open.size).toBe(0);
});

test('a call that is refused is not served, even if its refusal must wait', () => {
  const { waiting, routes } = methods();
  const caller = FakeCaller.greeted(makeHub(routes, { ...NEVER, queueBytesMax: 20_000 }));
  caller.socket.isTaking = false;
  caller.send(
    call(1, '/t/Echo'),
    request(1, Buffer.alloc(16_000)),
    call(3, '/t/Echo'),
    request(3, Buffer.alloc(16_000)),
  );
  caller.send(call(5, '/t/Wait', field('grpc-timeout', 'soon')), request(5, hello));
  expect(waiting).toEqual([]);
});

test('headers of an answer fit into the frames that every client takes', () => {
  const routes = new Map<string, Route>([
    [
      '/t/Fields',
      {
        kind: 'single',
        handle: (_, each) => {
          each.end({ code: 3, message: '', fields: [['x', 'a'.repeat(20_000)]] });
        },
      },
    ],
  ]);
  const caller = FakeCaller.greeted(makeHub(routes, NEVER));
  caller.send(call(1, '/t/Fields'), request(1, hello));
  expect(Math.max(...caller.frames.map(({ payload }) => payload.length))).toBeLessThanOrEqual(16_384);
  expect(caller.received(FRAME.continuation)).toHaveLength(1);
});

test('a caller whose answers waited is read again, however few may wait', async () => {
  const caller = FakeCaller.greeted(makeHub(methods().routes, { ...NEVER, queueBytesMax: 1_000 }));
  await turn();
  caller.socket.isTaking = false;
  caller.send(call(1, '/t/Echo'), request(1, Buffer.alloc(2_000)));
  caller.socket.takeOne();
  await turn();
  expect(caller.socket.isPaused()).toBe(false);
});

test('a server that closes tells a client of grpc-js only after its calls, which the next ping would end', async () => {
  const { waiting, routes } = methods();
  const server = new GrpcServer({ routes });
  const busy = new RawClient(await server.listen('127.0.0.1', 0));
  busy.send(call(1, '/t/Wait', field('user-agent', 'grpc-node-js/1.14.0')), request(1, hello));
  await until(() => waiting.length === 1);
  const closed = server.close(HOUR);
  waiting[0]?.respond(hello);
  busy.send(answered(await busy.next(FRAME.ping)));
  await closed;
  const types = busy.frames.map(({ type }) => type);
  expect(types.indexOf(FRAME.goAway)).toBeGreaterThan(types.lastIndexOf(FRAME.headers));
  expect(types).toContain(FRAME.headers);
});

test('a server that closes answers the calls under way, and takes no more', async () => {
  const { waiting, routes } = methods();
  const server = new GrpcServer({ routes });
  const port = await server.listen('127.0.0.1', 0);
  const [busy, idle] = [new RawClient(port), new RawClient(port)];
  busy.send(call(1, '/t/Wait'), request(1, hello));
  await until(() => waiting.length === 1);
  await idle.next(FRAME.settings);
  const closed = server.close(HOUR);
  for (const each of [busy, idle]) each.send(answered(await each.next(FRAME.ping)));
  await until(() => idle.isClosed && goAways(busy).length === 2);
  expect([goAways(idle), goAways(busy)]).toEqual([
    [STREAM_MAX, 0],
    [STREAM_MAX, 1],
  ]);
  busy.send(call(3, '/t/Wait'), request(3, hello));
  await busy.next(FRAME.reset, ({ stream }) => stream === 3);
  const late = new RawClient(port);
  await until(() => late.isClosed);
  expect(late.frames).toEqual([]);
  waiting[0]?.respond(hello);
  await closed;
  await until(() => busy.isClosed);
  expect(busy.frames.filter(({ type }) => type === FRAME.data).map(({ stream }) => stream)).toEqual([1]);
});

test('a server that closes cuts off what is not answered after its grace', async () => {
  const { waiting, routes } = methods();
  const server = new GrpcServer({ routes });
  const client = new RawClient(await server.listen('127.0.0.1', 0));
  client.send(call(1, '/t/Wait'), request(1, hello));
  await until(() => waiting.length === 1);
  let isCancelled = false;
  waiting[0]!.onCancelled = () => (isCancelled = true);
  await server.close(0);
  await until(() => client.isClosed);
  expect([isCancelled, server.connections]).toEqual([true, 0]);
});

test('a stream that its caller does not read holds up no other call', async () => {
  const { routes } = methods();
  const flood: Route = {
    kind: 'stream',
    open: (each) => {
      each.write(Buffer.alloc(1_000_000));
      return { onMessage: () => undefined, onEnd: () => undefined };
    },
  };
  const caller = FakeCaller.greeted(makeHub(routes.set('/t/Flood', flood), { ...NEVER, queueBytesMax: 100_000 }));
  const window = Buffer.from([0x40, 0, 0, 0]);
  caller.send(frame(FRAME.window, 0, 0, window), call(1, '/t/Flood'), call(3, '/t/Echo'), request(3, hello));
  await turn();
  expect(caller.received(FRAME.data).at(-1)?.stream).toBe(3);
});
