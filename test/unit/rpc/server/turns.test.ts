/** Goal: no connection keeps the server to itself, however much one read brings. Method: each call takes a millisecond of a clock that the test moves. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { Route } from '../../../../shared/rpc/server/call.ts';
import { FRAME } from '../../../../shared/rpc/server/frames.ts';
import { GrpcServer } from '../../../../shared/rpc/server/server.ts';
import { Turns } from '../../../../shared/rpc/server/turns.ts';
import { until } from '../../../support/until.ts';
import { FakeCaller, makeHub, turn } from './fake-caller.ts';
import type { FakeHub } from './fake-caller.ts';
import { call, field, frame, RawClient, request, uint32 } from './raw-client.ts';

let now: number;
/** The requests, in the order in which they were served. */
let served: string[];
let hub: FakeHub;

const slow: Route = {
  kind: 'single',
  handle: (message, each) => {
    now++;
    served.push(message.toString());
    each.respond(message);
  },
};
const routes = new Map([['/t/Slow', slow]]);

beforeEach(() => {
  [now, served] = [0, []];
  jest.spyOn(performance, 'now').mockImplementation(() => now);
  const turns = new Turns();
  hub = {
    ...makeHub(routes),
    callerOf: (identity) => identity as string | undefined,
    inTurn: ({ name, peer }, work) => turns.do(name ?? peer, work),
  };
});
afterEach(() => {
  jest.restoreAllMocks();
});

const calls = (count: number, text: string, ...fields: Buffer[]): Buffer[] =>
  Array.from({ length: count }, (_, i) => [
    call(2 * i + 1, '/t/Slow', ...fields),
    request(2 * i + 1, Buffer.from(text)),
  ]).flat();

test('a flood of calls is read over several turns, and another caller is served in between', async () => {
  const [greedy, other] = [FakeCaller.greeted(hub), FakeCaller.greeted(hub)];
  greedy.send(...calls(200, 'greedy'));
  expect([served.length, greedy.socket.isPaused()]).toEqual([20, true]);
  other.send(...calls(1, 'other'));
  await turn();
  expect([served.length, served.indexOf('other')]).toEqual([40, 21]);
  await until(() => served.length === 201);
  expect([greedy.received(FRAME.data).length, greedy.socket.isPaused()]).toEqual([200, false]);
});

test.each([
  ['14 connections under one name get one turn before another caller', () => 'greedy', 1],
  ['14 callers get one each', (i: number) => `caller ${i}`, 14],
])('%s', async (_, nameOf, before) => {
  const greedy = Array.from({ length: 14 }, (_each, i) => FakeCaller.greeted(hub, nameOf(i)));
  const other = FakeCaller.greeted(hub, 'other');
  for (const each of greedy) each.send(...calls(30, 'greedy'));
  other.send(...calls(1, 'other'));
  await until(() => served.length === 14 * 30 + 1);
  expect(served.indexOf('other')).toBe(20 + before);
});

test('a caller that ends its side while its calls wait for their turns gets all answers', async () => {
  const caller = FakeCaller.greeted(hub);
  await turn();
  caller.socket.pause();
  caller.socket.push(Buffer.concat(calls(200, 'x')));
  caller.socket.push(null);
  caller.socket.resume();
  await until(() => caller.socket.writableEnded);
  expect(caller.received(FRAME.data)).toHaveLength(200);
});

test('what waits for its turn is dropped with its connection', async () => {
  const caller = FakeCaller.greeted(hub);
  caller.send(...calls(200, 'x'));
  caller.socket.destroy();
  await turn();
  await turn();
  expect(served).toHaveLength(20);
});

test('a trusted caller has a larger part of a turn, but not all of it', async () => {
  const server = new GrpcServer({
    routes,
    hasPlace: (by) => 'headers' in by && by.headers.metadata.some(({ name }) => name === 'secret'),
  });
  const port = await server.listen('127.0.0.1', 0);
  /** How many calls of one read are served before anything else happens. */
  const atOnce = async (all: number, ...fields: Buffer[]): Promise<number> => {
    const client = new RawClient(port);
    const [head, body, ...rest] = calls(all + 1, 'x', ...fields);
    client.send(head!, body!);
    await client.next(FRAME.data);
    served = [];
    client.send(...rest);
    while (served.length === 0) await turn();
    const count = served.length;
    await until(() => served.length === all);
    client.socket.destroy();
    return count;
  };
  const counts = [await atOnce(100, field('secret', 'x')), await atOnce(100), await atOnce(300, field('secret', 'x'))];
  await server.close(0);
  expect([counts[0], counts[1]! < 100, counts[2]! < 300]).toEqual([100, true, true]);
});

test('the requests of a trusted caller are the last to give way', () => {
  const small = { ...makeHub(routes, { unfinishedBytesMax: 10_000 }), admit: () => small.open.size === 1 };
  const half = (bytes: number): FakeCaller => {
    const caller = FakeCaller.greeted(small);
    caller.send(
      call(1, '/t/Slow'),
      frame(FRAME.data, 0, 1, Buffer.concat([Buffer.of(0), uint32(20_000), Buffer.alloc(bytes)])),
    );
    return caller;
  };
  expect([half(8_000), half(3_000)].map(({ connection }) => connection.calls.size)).toEqual([1, 0]);
});
