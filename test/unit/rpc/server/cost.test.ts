/**
 * Goal: what a caller sends costs the server little more memory and work than the caller itself spends. Method: frames by hand; memory is
 * measured after a collection of garbage, and work is counted, never timed.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterEach, expect, jest, test } from '@jest/globals';
import { Call } from '../../../../shared/rpc/server/call.ts';
import type { Route, ServedCall } from '../../../../shared/rpc/server/call.ts';
import { CODE, FLAG, FRAME } from '../../../../shared/rpc/server/frames.ts';
import { MessageReader } from '../../../../shared/rpc/server/message-reader.ts';
import { ResponseHeaders } from '../../../../shared/rpc/server/response-headers.ts';
import { FakeCaller, makeHub, turn } from './fake-caller.ts';
import { call, field, frame, request, uint32 } from './raw-client.ts';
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

test('calls that wait for others to take their answers keep nothing once they are reset', async () => {
  const hub = makeHub(routes);
  const caller = FakeCaller.greeted(hub);
  // An answer that the caller does not take, so that all later calls wait.
  caller.send(frame(FRAME.settings, 0, 0, callWindow(0)), call(1, '/t/Large'), request(1, Buffer.alloc(1)));
  const bytes = await kept(() => {
    for (let stream = 3; stream < 2_003; stream += 2)
      caller.send(
        call(stream, '/t/Large'),
        request(stream, Buffer.alloc(16_000)),
        frame(FRAME.reset, 0, stream, uint32(CODE.cancel)),
      );
  });
  expect([caller.connection.calls.size, hub.room.unfinishedBytes, hub.refusals]).toEqual([1, 0, []]);
  expect(bytes).toBeLessThan(4 * MIB);
});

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
  expect(bytes).toBeLessThan(10 * hub.room.unfinishedBytes);
});

test('answers that have left but for their last bytes still count with all the memory that they keep', async () => {
  const waiting: ServedCall[] = [];
  const hub = makeHub(new Map([['/t/Later', { kind: 'single', handle: (_, each) => waiting.push(each) }]]), {
    unfinishedBytesMax: 4 * MIB,
  });
  const caller = FakeCaller.greeted(hub);
  const answer = Buffer.alloc(MIB / 4);
  // The window leaves no room for the prefix of the message.
  caller.send(frame(FRAME.settings, 0, 0, callWindow(answer.length)), frame(FRAME.window, 0, 0, uint32(2 ** 30)));
  for (let stream = 1; stream < 200; stream += 2)
    caller.send(call(stream, '/t/Later'), request(stream, Buffer.alloc(1)));
  const bytes = await kept(() => {
    for (const each of waiting) {
      each.respond(answer);
      caller.socket.taken.length = 0;
    }
  });
  expect(bytes).toBeLessThan(4 * MIB);
  expect([caller.connection.calls.size, hub.room.answers.bytes]).toEqual([8, 8 * (answer.length + 5)]);
  caller.send(frame(FRAME.settings, 0, 0, callWindow(MIB)));
  expect([caller.connection.calls.size, hub.room.answers.bytes]).toEqual([0, 0]);
});

test.each([
  [MIB, 2],
  [1_000, 1],
])(
  'only unsent bytes hold back the next call: once %i bytes of 1.5 MiB have left, %i of two calls get served (R14)',
  (sent, served) => {
    const handled: ServedCall[] = [];
    const routes = new Map([
      ['/t/Later', { kind: 'single', handle: (_: Buffer, each: ServedCall) => handled.push(each) }] as const,
    ]);
    const caller = FakeCaller.greeted(makeHub(routes, { queueBytesMax: MIB }));
    caller.send(frame(FRAME.settings, 0, 0, callWindow(sent)), frame(FRAME.window, 0, 0, uint32(2 ** 30)));
    caller.send(call(1, '/t/Later'), request(1, Buffer.alloc(1)));
    handled[0]?.respond(Buffer.alloc(1.5 * MIB));
    caller.send(frame(FRAME.window, 0, 0, uint32(1)));
    caller.send(call(3, '/t/Later'), request(3, Buffer.alloc(1)));
    expect(handled).toHaveLength(served);
  },
);

const BEGUN = Buffer.concat([Buffer.from([0]), uint32(4 * MIB)]);

test.each([2_048, 16_384])('frames of %i bytes keep nothing that came with them or between them', async (length) => {
  const hub = makeHub(routes);
  const caller = FakeCaller.greeted(hub);
  caller.send(call(1, '/t/Unknown'));
  const dropped = frame(FRAME.data, 0, 1, Buffer.alloc(16_300));
  const bytes = await kept(() => {
    for (let stream = 3; stream < 19; stream += 2) {
      caller.send(call(stream, '/t/Large'), frame(FRAME.data, 0, stream, BEGUN));
      for (let sent = 0; sent < MIB / 2; sent += length) {
        caller.send(frame(FRAME.data, 0, stream, Buffer.alloc(length)), dropped, dropped, dropped);
        // As other calls use Node's pool meanwhile.
        for (let i = 0; i < 4; i++) Buffer.allocUnsafe(2_000);
      }
    }
  });
  expect([hub.refusals, hub.room.unfinishedBytes]).toEqual([[], 4 * MIB + 8 * BEGUN.length]);
  expect(bytes).toBeLessThan(2 * hub.room.unfinishedBytes);
});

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

test('the first byte of a message does not keep the message that came before it', async () => {
  const route: Route = { kind: 'stream', open: () => ({ onMessage: () => undefined, onEnd: () => undefined }) };
  const caller = FakeCaller.greeted(makeHub(new Map([['/t/Open', route]])));
  const data = Buffer.concat([Buffer.from([0]), uint32(16_000), Buffer.alloc(16_001)]);
  const bytes = await kept(() => {
    for (let stream = 1; stream < 2_000; stream += 2)
      caller.send(call(stream, '/t/Open'), frame(FRAME.data, 0, stream, data));
  });
  expect(caller.connection.calls.size).toBe(1_000);
  expect(bytes).toBeLessThan(8 * MIB);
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

/** A reader that got these messages in frames of 16 KiB. Only the first frame was looked at. */
function readerOf(...messages: readonly Buffer[]): MessageReader {
  const reader = new MessageReader(4 * MIB);
  const bytes = Buffer.concat(messages.flatMap((each) => [Buffer.from([0]), uint32(each.length), each]));
  for (let at = 0; at < bytes.length; at += 16_384) {
    reader.push(bytes.subarray(at, at + 16_384));
    if (at === 0) reader.next();
  }
  return reader;
}

test('a large message waits in a few blocks, and not in a buffer for each frame', () => {
  const message = Buffer.alloc(4_000_000, 'a text of 19 bytes.');
  const reader = readerOf(message);
  const copies = jest.spyOn(Buffer.prototype as Buffer, 'copy');
  expect(message.equals(reader.next() as Buffer)).toBe(true);
  expect(copies.mock.calls.length).toBeLessThan(32);
});

test('control: small messages that wait behind a large one keep no block', () => {
  const reader = readerOf(Buffer.alloc(300_000), ...new Array<Buffer>(600).fill(Buffer.alloc(1_000)));
  expect(reader.next()).toHaveLength(300_000);
  const sizes = Array.from({ length: 600 }, () => (reader.next() as Buffer).buffer.byteLength);
  expect(Math.max(...sizes)).toBeLessThanOrEqual(16_384);
});

test('half requests of a caller that takes no answers give way to others, too', () => {
  const hub = makeHub(routes, { unfinishedBytesMax: 10_000 });
  const half = (stream: number, bytes: number): Buffer =>
    Buffer.concat([
      call(stream, '/t/Large'),
      frame(FRAME.data, 0, stream, Buffer.concat([Buffer.from([0]), uint32(MIB), Buffer.alloc(bytes)])),
    ]);
  const mute = FakeCaller.greeted(hub);
  mute.socket.isTaking = false;
  mute.send(frame(FRAME.settings, 0, 0, callWindow(2 ** 30)), frame(FRAME.window, 0, 0, uint32(2 ** 30)));
  mute.send(call(1, '/t/Large'), request(1, Buffer.alloc(1)), half(3, 9_000));
  FakeCaller.greeted(hub).send(half(1, 5_000));
  expect([hub.room.unfinishedBytes, hub.refusals]).toEqual([5_005, ['requests.size.max']]);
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

/** Headers of 10 KB. */
const LARGE = Array.from({ length: 80 }, () => field('x-large', 'x'.repeat(100)));
const echoes = new Map([
  ['/t/Echo', ECHO],
  ['/t/Echoes', ECHOES],
]);

test.each(['/t/Echo', '/t/Echoes'])(
  'calls of %s still count while their answers wait, and give way to others',
  (path) => {
    const hub = makeHub(echoes, { unfinishedBytesMax: MIB });
    const greedy = FakeCaller.greeted(hub);
    greedy.send(frame(FRAME.settings, 0, 0, callWindow(0)));
    for (let stream = 1; stream < 400; stream += 2)
      greedy.send(call(stream, path, ...LARGE), request(stream, Buffer.alloc(1)));
    expect(greedy.connection.calls.size).toBeLessThan(25);
    const other = FakeCaller.greeted(hub);
    other.send(call(1, '/t/Echo', ...LARGE), request(1, Buffer.alloc(1)));
    expect(other.received(FRAME.data)).toHaveLength(1);
    greedy.send(frame(FRAME.settings, 0, 0, callWindow(100)));
    expect([greedy.connection.calls.size, hub.room.unfinishedBytes, hub.room.answers.bytes]).toEqual([0, 0, 0]);
  },
);

/** A caller that takes nothing, and for which so much waits that not even a status can be sent. */
function clogged(hub: ReturnType<typeof makeHub>): FakeCaller {
  const caller = FakeCaller.greeted(hub);
  caller.socket.isTaking = false;
  caller.send(frame(FRAME.settings, 0, 0, callWindow(2 ** 30)), frame(FRAME.window, 0, 0, uint32(2 ** 30)));
  caller.send(call(1, '/t/Large'), request(1, Buffer.alloc(1)));
  return caller;
}

test('refused calls count while their statuses wait', () => {
  const caller = clogged(makeHub(routes, { unfinishedBytesMax: MIB }));
  caller.send(...Array.from({ length: 200 }, (_, i) => call(2 * i + 3, '/t/Unknown', ...LARGE)));
  expect(caller.connection.calls.size).toBeLessThan(25);
});

test('a call that was served and then gives way is not told that it had no effect', async () => {
  const hub = makeHub(new Map([...routes, ...echoes]), { unfinishedBytesMax: 10_000 });
  const caller = clogged(hub);
  caller.send(call(3, '/t/Echoes', ...LARGE), request(3, Buffer.alloc(1)));
  caller.socket.isTaking = true;
  caller.socket.takeOne();
  await turn();
  expect(caller.received(FRAME.reset).map(({ stream, payload }) => [stream, payload.readUInt32BE(0)])).toEqual([
    [3, CODE.calm],
  ]);
});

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
  const hub = makeHub(routes, { unfinishedBytesMax: 2 * MIB });
  // Messages of streams, since whole answers have a limit of their own.
  const stream: Route = { kind: 'single', handle: (_, each) => each.write(Buffer.alloc(2 * MIB)) };
  const callers = Array.from({ length: 20 }, () => clogged({ ...hub, routes: new Map([['/t/Large', stream]]) }));
  expect(callers.reduce((sum, { socket }) => sum + socket.writableLength, 0)).toBeLessThan(5 * MIB);
  const last = callers.at(-1)!;
  last.socket.isTaking = true;
  last.socket.takeOne();
  await turn();
  expect(last.received(FRAME.data).reduce((sum, { payload }) => sum + payload.length, 0)).toBe(2 * MIB + 5);
  for (const { socket } of callers) socket.destroy();
  await turn();
  expect(hub.room.socketBytes).toBe(0);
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
