/**
 * Goal: a call ends once for its handler and for its caller, and neither hears what is not so; what it used is free again. Method: callers
 * without a network (fake-caller.ts) that take no answers, or leave.
 */
import { expect, test } from '@jest/globals';
import type { Route, ServedCall } from '#shared/rpc/server/call.ts';
import { CODE, FLAG, FRAME } from '#shared/rpc/server/frames.ts';
import { framed } from '#shared/rpc/server/output.ts';
import { RecentStreams } from '#shared/rpc/server/recent-streams.ts';
import { FakeCaller, makeHub, turn } from '../../../support/fake-caller.ts';
import type { FakeHub } from '../../../support/fake-caller.ts';
import { call, frame, uint32 } from '../../../support/raw-client.ts';

/** The setting that a caller takes nothing of a new call until it says so. */
const NOTHING = frame(FRAME.settings, 0, 0, Buffer.from([0, 4, 0, 0, 0, 0]));

interface Served {
  readonly hub: FakeHub;
  readonly caller: FakeCaller;
  /** Calls of `/t/Stream`, and what they heard. */
  readonly calls: ServedCall[];
  readonly heard: string[];
}

function serve(limits = {}): Served {
  const calls: ServedCall[] = [];
  const heard: string[] = [];
  const stream: Route = {
    kind: 'stream',
    open: (each) => {
      calls.push(each);
      each.onCancelled = () => heard.push('cancelled');
      each.onEnded = () => heard.push('ended');
      return { onMessage: ({ length }) => void heard.push(String(length)), onEnd: () => undefined };
    },
  };
  const one: Route = { kind: 'single', handle: (_, each) => calls.push(each) };
  const routes = new Map<string, Route>([
    ['/t/Stream', stream],
    ['/t/One', one],
  ]);
  const hub = makeHub(routes, limits);
  return { hub, caller: FakeCaller.greeted(hub), calls, heard };
}

test('a handler hears that a caller left that had not taken the last answer', () => {
  const { caller, calls, heard } = serve();
  caller.send(NOTHING, call(1, '/t/Stream'));
  calls[0]?.write(Buffer.from('x'));
  calls[0]?.end();
  expect(heard).toEqual([]);
  caller.send(frame(FRAME.reset, 0, 1, uint32(CODE.cancel)));
  expect(heard).toEqual(['cancelled']);
});

test('a call that fails before its answers have left does not end as if it had succeeded', async () => {
  const { caller, calls } = serve();
  caller.send(NOTHING, call(1, '/t/Stream'));
  calls[0]?.write(Buffer.from('x'));
  calls[0]?.end();
  calls[0]?.fail({ code: 14, message: 'stopping' });
  await turn();
  expect(caller.received(FRAME.data)).toEqual([]);
  expect(caller.received(FRAME.headers).at(-1)?.payload.includes('grpc-status\u000214')).toBe(true);
});

test('messages in several frames leave nothing behind in the budget', () => {
  const { hub, caller, heard } = serve();
  caller.send(call(1, '/t/Stream'));
  const message = framed(Buffer.alloc(20_000));
  for (let i = 0; i < 10; i++) {
    caller.send(
      frame(FRAME.data, 0, 1, message.subarray(0, 16_000)),
      frame(FRAME.data, 0, 1, message.subarray(16_000)),
    );
    expect([heard.length, hub.admission.memory.requests.used]).toEqual([i + 1, 0]);
  }
});

test('a refusal of what cannot be a request says that it had no effect', async () => {
  const { hub } = serve();
  const caller = FakeCaller.greeted({
    ...hub,
    errorFields: (_, isHandled) => (isHandled ? [] : [['outcome', 'none']]),
  });
  const compressed = framed(Buffer.from('x'));
  compressed[0] = 1;
  caller.send(call(1, '/t/One'), frame(FRAME.data, FLAG.endStream, 1, compressed));
  await turn();
  expect(caller.received(FRAME.headers)[0]?.payload.includes('outcome\u0004none')).toBe(true);
});

test('a connection remembers only its last streams that it has reset, until their callers have ended them', () => {
  const recent = new RecentStreams(3);
  expect(recent.has(1)).toBe(false);
  for (const stream of [1, 3, 5, 7]) recent.add(stream);
  for (const stream of [5, 9]) recent.delete(stream);
  expect([1, 3, 5, 7].filter((stream) => recent.has(stream))).toEqual([3, 7]);
});
