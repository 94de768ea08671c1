/** Goal: no connection keeps the server to itself, however much one read brings. Method: each call takes a millisecond of a clock that the test moves. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { Route } from '#shared/rpc/server/call.ts';
import { FRAME } from '#shared/rpc/server/frames.ts';
import { until } from '../../../support/until.ts';
import { FakeCaller, makeHub, turn } from '../../../support/fake-caller.ts';
import type { FakeHub } from '../../../support/fake-caller.ts';
import { call, request } from '../../../support/raw-client.ts';
import { Admission } from '#shared/rpc/server/admission.ts';
import { silentLog } from '../../../support/silent-log.ts';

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
  hub = { ...makeHub(routes), admission: Admission.standalone(silentLog) };
});
afterEach(() => {
  jest.restoreAllMocks();
});

const calls = (count: number, text: string, ...fields: Buffer[]): Buffer[] =>
  Array.from({ length: count }, (_, i) => [
    call(2 * i + 1, '/t/Slow', ...fields),
    request(2 * i + 1, Buffer.from(text)),
  ]).flat();

test('many calls are read over several ticks, and another caller is served in between', async () => {
  const [greedy, other] = [FakeCaller.greeted(hub), FakeCaller.greeted(hub)];
  greedy.send(...calls(200, 'greedy'));
  expect([served.length, greedy.socket.isPaused()]).toEqual([10, true]);
  other.send(...calls(1, 'other'));
  await turn();
  expect([served.length, served.indexOf('other')]).toEqual([20, 11]);
  await until(() => served.length === 201);
  expect([greedy.received(FRAME.data).length, greedy.socket.isPaused()]).toEqual([200, false]);
});

test('a caller that ends its side while its calls wait for the scheduler gets all answers', async () => {
  const caller = FakeCaller.greeted(hub);
  await turn();
  caller.socket.pause();
  caller.socket.push(Buffer.concat(calls(200, 'x')));
  caller.socket.push(null);
  caller.socket.resume();
  await until(() => caller.socket.writableEnded);
  expect(caller.received(FRAME.data)).toHaveLength(200);
});

test('what waits for the scheduler is dropped with its connection', async () => {
  const caller = FakeCaller.greeted(hub);
  caller.send(...calls(200, 'x'));
  caller.socket.destroy();
  await turn();
  await turn();
  expect(served).toHaveLength(10);
});

test('a member does not wait for clients', async () => {
  const [client, member] = [FakeCaller.greeted(hub), FakeCaller.greeted({ ...hub, isMember: () => true })];
  member.send(...calls(1, 'hello'));
  client.send(...calls(30, 'client'));
  member.send(...calls(4, 'member').slice(2));
  await until(() => served.length === 34);
  expect(served.slice(10, 13)).toEqual(['member', 'member', 'member']);
});
