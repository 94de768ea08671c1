/**
 * Goal: what a caller sends costs the server little more memory and work than the caller itself spends. Method: frames by hand; memory is
 * measured after a collection of garbage, and work is counted, never timed.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterEach, expect, jest, test } from '@jest/globals';
import { Call } from '#shared/rpc/server/call.ts';
import type { Route, ServedCall } from '#shared/rpc/server/call.ts';
import { CODE, FLAG, FRAME } from '#shared/rpc/server/frames.ts';
import { ResponseHeaders } from '#shared/rpc/server/response-headers.ts';
import { FakeCaller, makeHub, turn } from '../../../support/fake-caller.ts';
import { call, field, frame, request, uint32 } from '../../../support/raw-client.ts';
import { ECHO, ECHOES } from './routes.ts';

const MIB = 1024 * 1024;

afterEach(() => {
  jest.restoreAllMocks();
});

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

/** Bytes that are in use after `run` and were not before. */
async function kept(run: () => void): Promise<number> {
  const used = async (): Promise<number> => {
    // Buffers are given back after the collection that found them.
    for (let i = 0; i < 3; i++) {
      collect();
      await turn();
    }
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return heapUsed + arrayBuffers;
  };
  const before = await used();
  run();
  return (await used()) - before;
}

const routes = new Map<string, Route>([
  [
    '/t/Large',
    {
      kind: 'single',
      handle: (_, each) => {
        each.respond(Buffer.alloc(2 * MIB));
      },
    },
  ],
]);

/** Windows of calls from now on. */
const callWindow = (bytes: number): Buffer => Buffer.concat([Buffer.from([0, 4]), uint32(bytes)]);

test('a message that comes byte by byte takes as much memory as is counted for it, or little more', async () => {
  const hub = makeHub(routes);
  const caller = FakeCaller.greeted(hub);
  caller.send(call(1, '/t/Large'), frame(FRAME.data, 0, 1, Buffer.concat([Buffer.from([0]), uint32(4 * MIB)])));
  const one = frame(FRAME.data, 0, 1, Buffer.alloc(1));
  const bytes = await kept(() => {
    // So many that what the engine itself keeps meanwhile, up to 1 MB, does not count.
    for (let i = 0; i < 200; i++) caller.send(Buffer.concat(new Array<Buffer>(1_000).fill(one)));
  });
  expect(hub.refusals).toEqual([]);
  expect(bytes).toBeLessThan(hub.admission.memory.requests.used);
});

const BEGUN = Buffer.concat([Buffer.from([0]), uint32(4 * MIB)]);

test('small messages that wait for their caller keep no pool alive', async () => {
  const streams: ServedCall[] = [];
  const caller = FakeCaller.greeted(
    makeHub(new Map([['/t/Kept', { kind: 'single', handle: (_, each) => streams.push(each) }]])),
  );
  caller.send(frame(FRAME.settings, 0, 0, callWindow(0)), call(1, '/t/Kept'), request(1, Buffer.alloc(1)));
  const bytes = await kept(() => {
    for (let i = 0; i < 4_000; i++) {
      streams[0]!.write(Buffer.alloc(1));
      // As other calls use Node's pool meanwhile.
      Buffer.allocUnsafe(4_000);
    }
  });
  expect(caller.connection.calls.size).toBe(1);
  expect(bytes).toBeLessThan(4 * MIB);
});

test('a stream that is reset keeps no half message, although its handler keeps the stream', async () => {
  const streams: unknown[] = [];
  const route: Route = {
    kind: 'stream',
    open: (each) => {
      streams.push(each);
      return { onMessage: () => undefined, onEnd: () => undefined };
    },
  };
  const caller = FakeCaller.greeted(makeHub(new Map([['/t/Kept', route]])));
  const bytes = await kept(() => {
    for (let stream = 1; stream < 2_000; stream += 2)
      caller.send(
        call(stream, '/t/Kept'),
        frame(FRAME.data, 0, stream, Buffer.concat([BEGUN, Buffer.alloc(16_000)])),
        frame(FRAME.reset, 0, stream, uint32(CODE.cancel)),
      );
  });
  expect(streams).toHaveLength(1_000);
  expect(bytes).toBeLessThan(8 * MIB);
});

/** Opens calls most of whose answers wait for a window, and returns how often the server looks at one of them because of `bytes`. */
function looks(calls: number, bytes: Buffer): number {
  const caller = FakeCaller.greeted(makeHub(new Map([['/t/Echo', ECHO]]), { queueBytesMax: Infinity }));
  for (let i = 0; i < calls; i++) caller.send(call(2 * i + 1, '/t/Echo'), request(2 * i + 1, Buffer.alloc(10_000)));
  const seen = jest.spyOn(Call.prototype, 'hasWaiting', 'get');
  caller.send(bytes);
  return seen.mock.calls.length;
}

test('a window that grows by one byte lets one call send, and the server looks at few others', () => {
  expect(looks(100, frame(FRAME.window, 0, 0, uint32(1)))).toBeLessThan(10);
});

test('a frame with many settings does not make the server look at all calls for each', () => {
  const settings = Array.from({ length: 200 }, (_, i) => callWindow(100_000 + i));
  expect(looks(100, frame(FRAME.settings, 0, 0, Buffer.concat(settings)))).toBeLessThan(10 * 100);
});

const echoes = new Map([
  ['/t/Echo', ECHO],
  ['/t/Echoes', ECHOES],
]);

/** A caller that takes nothing, and for which so much waits that not even a status can be sent. */
function clogged(hub: ReturnType<typeof makeHub>): FakeCaller {
  const caller = FakeCaller.greeted(hub);
  caller.socket.isTaking = false;
  caller.send(frame(FRAME.settings, 0, 0, callWindow(2 ** 30)), frame(FRAME.window, 0, 0, uint32(2 ** 30)));
  caller.send(call(1, '/t/Large'), request(1, Buffer.alloc(1)));
  return caller;
}

test('small frames that wait for their caller take little more memory than they have bytes', async () => {
  const caller = FakeCaller.greeted(makeHub(routes));
  caller.socket.isTaking = false;
  const bytes = await kept(() => {
    for (let i = 0; i < 2_000; i++) caller.send(frame(FRAME.ping, 0, 0, Buffer.alloc(8)));
  });
  expect(bytes).toBeLessThan(4 * MIB);
  caller.socket.isTaking = true;
  caller.socket.takeOne();
  await turn();
  expect(caller.received(FRAME.ping)).toHaveLength(2_000);
});

test('what waits in all sockets together has a limit, and callers that read go on', async () => {
  const hub = makeHub(routes, {}, 16 * MIB);
  const calls: ServedCall[] = [];
  const kept = new Map<string, Route>([['/t/Large', { kind: 'single', handle: (_, each) => calls.push(each) }]]);
  const callers = Array.from({ length: 20 }, () => clogged({ ...hub, routes: kept }));
  for (const each of calls) for (let i = 0; i < 128; i++) each.write(Buffer.alloc(16_384 - 5));
  expect(callers.reduce((sum, { socket }) => sum + socket.writableLength, 0)).toBeLessThan(5 * MIB);
  const last = callers.at(-1)!;
  last.socket.isTaking = true;
  last.socket.takeOne();
  await turn();
  expect(last.received(FRAME.data).reduce((sum, { payload }) => sum + payload.length, 0)).toBe(2 * MIB);
  for (const { socket } of callers) socket.destroy();
  await turn();
  expect(hub.admission.memory.answers.used).toBe(0);
});

test('each value in a binary field counts as a field', () => {
  const hub = makeHub(echoes);
  const caller = FakeCaller.greeted(hub);
  caller.send(call(1, '/t/Echo', field('x-bin', 'YQ,YQ'), field('x', ','.repeat(120))), request(1, Buffer.alloc(1)));
  expect([caller.received(FRAME.data).length, hub.refusals]).toEqual([1, []]);
  caller.send(call(3, '/t/Echo', field('x-bin', ','.repeat(120))), request(3, Buffer.alloc(1)));
  expect([caller.received(FRAME.data).length, hub.refusals]).toEqual([1, ['headers.max']]);
});

test.each([':path', 'grpc-encoding'])('a refusal repeats little of a long %s', (name) => {
  // 4,000 characters, each of which takes six in a status.
  const long = Buffer.concat([field(name, '').subarray(0, -1), Buffer.of(0x7f, 0xa1, 0x1e), Buffer.alloc(4_000, 0xe4)]);
  const fields = name === ':path' ? [long] : [field(':path', '/t/Echo'), long];
  const block = Buffer.concat([Buffer.of(0x83, 0x86), ...fields, field('content-type', 'application/grpc')]);
  const caller = FakeCaller.greeted(makeHub(echoes));
  caller.send(frame(FRAME.headers, FLAG.endHeaders, 1, block));
  const status = caller.received(FRAME.headers)[0]?.payload.toString('latin1');
  expect(status).toContain('%C3%A4');
  expect(status?.length).toBeLessThan(1_000);
});

test.each([' seat', 'seat ', `${'x'.repeat(8_187)}seat and more`])(
  'a status is sent without spaces at its ends (%#)',
  (message) => {
    const block = Buffer.from(new ResponseHeaders().end({ code: 3, message }, false)).toString('latin1');
    expect(block).toMatch(/[^ ]seat$/);
  },
);

test.each(['a', '%', 'ä', '€', '😀'])('a long status of %s is cut between two characters', (character) => {
  for (const lead of ['', 'x', 'xx', 'xxxx', 'xxxxxxx']) {
    const message = lead + character.repeat(10_000);
    const block = Buffer.from(new ResponseHeaders().end({ code: 3, message }, false)).toString('latin1');
    // Three bytes say how long the text is.
    const sent = block.slice(block.indexOf('grpc-message') + 'grpc-message'.length + 3);
    expect(message.startsWith(decodeURIComponent(sent))).toBe(true);
    expect([sent.length > 8_180, sent.length <= 8_192]).toEqual([true, true]);
  }
});
