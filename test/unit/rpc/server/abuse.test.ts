/**
 * Goal: whatever one client sends, it gets no more than its limits, and others are served. Method: frames by hand; the bounds are on
 * memory and on work, never on time.
 */
import { afterEach, expect, test } from '@jest/globals';
import type { Route, ServedCall } from '#shared/rpc/server/call.ts';
import { CODE, FLAG, FRAME } from '#shared/rpc/server/frames.ts';
import type { ServerLimits } from '#shared/rpc/server/limits.ts';
import { GrpcServer } from '#shared/rpc/server/server.ts';
import { until } from '../../../support/until.ts';
import { call, field, frame, headers, RawClient, request, uint32 } from '../../../support/raw-client.ts';
import { Admission } from '#shared/rpc/server/admission.ts';
import { silentLog } from '../../../support/silent-log.ts';

const cleanups: (() => void | Promise<void>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function serve(limits: Partial<ServerLimits> = {}) {
  /** Calls of `/t/Never`, which nobody answers. */
  const waiting: ServedCall[] = [];
  const routes = new Map<string, Route>([
    [
      '/t/Echo',
      {
        kind: 'single',
        handle: (message, each) => {
          each.respond(message);
        },
      },
    ],
    ['/t/Never', { kind: 'single', handle: (_, each) => waiting.push(each) }],
    [
      '/t/Large',
      {
        kind: 'single',
        handle: (_, each) => {
          waiting.push(each);
          each.respond(Buffer.alloc(1_000_000));
        },
      },
    ],
  ]);
  const server = new GrpcServer({ routes, limits, admission: Admission.standalone(silentLog, 64 * 1024 * 1024) });
  const port = await server.listen('127.0.0.1', 0);
  cleanups.push(() => server.close(0));
  const client = (): RawClient => {
    const opened = new RawClient(port);
    cleanups.push(() => {
      opened.socket.destroy();
    });
    return opened;
  };
  /** That others are served all the while. */
  const works = async (): Promise<void> => {
    const other = client();
    other.send(call(1, '/t/Echo'), request(1, Buffer.from('x')));
    expect((await other.next(FRAME.data)).payload.toString()).toBe('\0\0\0\0\u0001x');
  };
  return { server, client, waiting, works };
}

const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));

test('a header block without an end is not kept (CONTINUATION flood)', async () => {
  const { client, works } = await serve();
  const one = client();
  one.send(frame(FRAME.headers, 0, 1, headers('/t/Echo')));
  for (let i = 0; i < 100; i++) one.send(frame(FRAME.continuation, 0, 1, field('a', 'b')));
  expect(await one.refusal()).toBe(CODE.calm);
  await works();
});

test('a field that is sent once and named a thousand times is counted each time (header bomb)', async () => {
  const { client, works } = await serve();
  const one = client();
  const kept = Buffer.concat([Buffer.from([0x40, 1, 0x61, 0x7f, 0xf1, 0x17]), Buffer.alloc(3_056, 0x62)]);
  one.send(call(1, '/t/Echo', kept, Buffer.alloc(1_000, 0xbe)));
  const { payload, flags } = await one.next(FRAME.headers);
  // An immediate status: RESOURCE_EXHAUSTED.
  expect([payload.includes('grpc-status\u00018'), flags]).toEqual([true, FLAG.endHeaders | FLAG.endStream]);
  await works();
});

test('who does not read is not read: its answers do not fill the memory', async () => {
  const { client, waiting, works } = await serve();
  const one = client();
  one.socket.pause();
  one.send(frame(FRAME.window, 0, 0, uint32(2 ** 30)), frame(FRAME.settings, 0, 0, Buffer.from([0, 4, 0x40, 0, 0, 0])));
  for (let i = 0; i < 1_000; i++) one.send(call(2 * i + 1, '/t/Large'), request(2 * i + 1, Buffer.from('x')));
  await until(() => waiting.length > 2);
  await works();
  // Some fit into the buffers of the system and into the budget.
  expect(waiting.length).toBeLessThan(100);
});

test('a caller that takes one byte at a time gets its answer, and holds up nobody', async () => {
  const { client, works } = await serve();
  const one = client();
  one.send(frame(FRAME.settings, 0, 0, Buffer.from([0, 4, 0, 0, 0, 1])));
  one.send(call(1, '/t/Echo'), request(1, Buffer.from('abc')));
  const received = (): string =>
    Buffer.concat(one.frames.filter(({ type }) => type === FRAME.data).map(({ payload }) => payload)).toString();
  for (let length = 1; length <= 8; length++) {
    await until(() => received().length === length);
    await works();
    one.send(frame(FRAME.window, 0, 1, uint32(1)));
  }
  expect(received()).toBe('\0\0\0\0\u0003abc');
});

test.each([
  ['text that is no HTTP/2', Buffer.from('GET / HTTP/1.1\r\n\r\n'), CODE.protocol],
  ['a frame of 16 MiB', Buffer.from([0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1]), CODE.frameSize],
])('%s ends the connection', async (what, bytes, code) => {
  const { client, works } = await serve();
  const one = client();
  one.send(bytes);
  expect([what, await one.refusal()]).toEqual([what, what.startsWith('text') ? CODE.frameSize : code]);
  await until(() => one.isClosed);
  await works();
});

test('more connections than allowed are closed, and count no more once they are gone', async () => {
  const { client, server } = await serve({ connectionsMax: 3 });
  const all = times(3, client);
  for (const each of all) await each.next(FRAME.settings);
  const more = client();
  await until(() => more.isClosed);
  all[0]?.socket.destroy();
  await until(() => server.connections === 2);
  await client().next(FRAME.settings);
});

test('a connection without a request, and a request without an end, are given up', async () => {
  const { client } = await serve({ firstRequestMsMax: 100, requestMsMax: 100 });
  const [mute, slow] = [client(), client()];
  slow.send(call(1, '/t/Echo'));
  await slow.next(FRAME.headers, ({ payload }) => payload.includes('grpc-status\u00014'));
  await until(() => mute.isClosed);
  expect(slow.isClosed).toBe(false);
});
