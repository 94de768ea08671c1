/** Goal: callers that do not read their streams hold a bounded part of the memory, and those that read go on. */
import { EventEmitter } from 'node:events';
import { afterEach, expect, jest, test } from '@jest/globals';
import { Metadata } from '@grpc/grpc-js';
import type { ServerDuplexStream } from '@grpc/grpc-js';
import { Shares } from '../../../../shared/base/shares.ts';
import { InvariantError } from '../../../../shared/base/assert.ts';
import { SynodError } from '../../../../shared/base/errors.ts';
import { Backlog } from '../../../../shared/rpc/server/backlog.ts';
import type { Route } from '../../../../shared/rpc/server/call.ts';
import { FLAG, FRAME } from '../../../../shared/rpc/server/frames.ts';
import { GaveWay } from '../../../../shared/rpc/server/limits.ts';
import { Services } from '../../../../shared/rpc/server/grpc-js.ts';
import { Guard } from '../../../../shared/rpc/guard.ts';
import { StreamWriter } from '../../../../shared/rpc/stream-writer.ts';
import { statusOf } from '../../../../shared/wire/status.ts';
import { silentLog } from '../../../support/silent-log.ts';
import { until } from '../../../support/until.ts';
import { FakeCaller, makeHub, turn } from './fake-caller.ts';
import type { FakeHub } from './fake-caller.ts';
import { call, frame, uint32 } from './raw-client.ts';

type Stream = ServerDuplexStream<Buffer, Buffer>;

const TAKES_NOTHING = frame(FRAME.settings, 0, 0, Buffer.from([0, 4, 0, 0, 0, 0]));
const same = (bytes: Buffer): Buffer => bytes;
const METHOD = {
  path: '/t/Talk',
  requestStream: true,
  responseStream: true,
  requestSerialize: same,
  requestDeserialize: same,
  responseSerialize: same,
  responseDeserialize: same,
};

/** So many streams, whose caller takes nothing until it says so. */
function open(
  count: number,
  {
    bytesMax = 30_000,
    isMember = false,
    name = 'reader',
    memberLimits = {},
    path = METHOD.path,
    work = (): Promise<void> | undefined => undefined,
  } = {},
): { backlog: Backlog; caller: FakeCaller; streams: Stream[]; hub: FakeHub } {
  const backlog = new Backlog();
  const services = new Services({ backlog, trustedBacklog: new Backlog(), bytesMax });
  const streams: Stream[] = [];
  const guard = new Guard({
    toStatus: statusOf,
    callsMax: 100,
    streamsMax: 100,
    requestMemory: new Shares(Infinity),
    deadlineMs: 1,
    streamAgeMsMax: undefined,
    log: silentLog,
    onInvariant: () => undefined,
    isMember: () => isMember,
    memberLimits,
    onRefused: (refusal) => hub.refused(refusal),
  });
  services.addService(
    { talk: { ...METHOD, path } },
    {
      talk: guard.bidi((stream: Stream) => {
        streams.push(stream);
        return work();
      }),
    },
  );
  const hub: FakeHub = makeHub(services.routes);
  const caller = FakeCaller.greeted(hub, name);
  caller.send(TAKES_NOTHING, ...Array.from({ length: count }, (_, at) => call(2 * at + 1, path)));
  return { backlog, caller, streams, hub };
}

test.each([
  ['streams with one unread message each end once there is no room', {}, [0, 1, 5]],
  ['control: they stay without a limit', { bytesMax: Infinity }, [0, 1, 2, 3, 4, 5]],
  ['so do those of members', { isMember: true }, [0, 1, 5]],
])('%s', async (_, options, left) => {
  const { streams } = open(6, options);
  for (const stream of streams) stream.write(Buffer.alloc(10_000));
  // None closes while a handler writes.
  expect(streams.some(({ destroyed }) => destroyed)).toBe(false);
  await turn();
  expect(streams.flatMap(({ destroyed }, at) => (destroyed ? [] : [at]))).toEqual(left);
});

test.each([
  ['a caller that spreads its unread messages over many streams loses one of them', 'greedy', 4],
  ['control: among the streams of one caller, the one that holds most ends', 'reader', 5],
])('%s', async (_, name, ended) => {
  const { streams, hub } = open(5, { name });
  FakeCaller.greeted(hub, 'reader').send(TAKES_NOTHING, call(1, METHOD.path));
  streams.forEach((stream, at) => stream.write(Buffer.alloc(at < 5 ? 4_000 : 8_000)));
  streams[5]!.write(Buffer.alloc(1));
  await turn();
  expect(streams.flatMap(({ destroyed }, at) => (destroyed ? [at] : []))).toEqual([ended]);
});

test.each([
  ['a stream whose handler gives way to others is counted under its limit', new GaveWay('snapshots.max', 'go'), 1],
  ['control: one that fails otherwise is not', new SynodError('UNAVAILABLE', 'go'), 0],
])('%s', async (_, error, count) => {
  const { streams, hub } = open(1, { work: () => Promise.reject(error) });
  await turn();
  expect([streams[0]!.destroyed, hub.refusals.filter((each) => each === 'snapshots.max').length]).toEqual([
    true,
    count,
  ]);
});

test('empty messages take room, too', async () => {
  const { streams, backlog } = open(1);
  for (let i = 0; i < 100; i++) streams[0]!.write(Buffer.alloc(0));
  await turn();
  expect([streams[0]!.destroyed, backlog.bytes]).toEqual([true, 0]);
});

test('a message that is larger than the limit is sent while other streams go on', () => {
  const { streams, backlog, caller } = open(2);
  caller.send(frame(FRAME.window, 0, 3, uint32(100)));
  streams[0]!.write(Buffer.alloc(40_000));
  streams[1]!.write(Buffer.alloc(1));
  caller.send(frame(FRAME.window, 0, 1, uint32(50_000)));
  expect([streams.some(({ writableEnded }) => writableEnded), backlog.bytes]).toEqual([false, 0]);
});

test('a caller that leaves gives its room back', () => {
  const { streams, backlog, caller } = open(1);
  streams[0]!.write(Buffer.alloc(1));
  expect(backlog.bytes).toBeGreaterThan(0);
  caller.send(frame(FRAME.reset, 0, 1, uint32(8)));
  expect(backlog.bytes).toBe(0);
});

test.each([
  ['a stream that is stuck ends before one that holds more', 11_000, 'small'],
  ['control: the one that holds most ends while none is stuck', 9_000, 'large'],
])('%s', (_, now, expected) => {
  const backlog = new Backlog();
  const ended: string[] = [];
  const holder = { name: undefined, address: '192.0.2.1' };
  const large = { holder, shed: () => ended.push('large') };
  backlog.add({ holder, shed: () => ended.push('small') }, 10_000, 0);
  backlog.add(large, 20_000, now);
  backlog.relieve(large, 30_000, now);
  expect(ended).toEqual([expected]);
});

test.each([
  ['the answer to a member may wait although those to others fill the room', true, []],
  ['control: that to a client may not', false, ['requests.size.max']],
])('%s', (_, isMember, refusals) => {
  const route: Route = { kind: 'single', handle: (_request, served) => served.respond(Buffer.alloc(10_000)) };
  const hub = makeHub(new Map([[METHOD.path, route]]), { unfinishedBytesMax: 20_000 });
  for (const isTrusted of [false, false, isMember])
    FakeCaller.greeted({ ...hub, admit: () => isTrusted }).send(
      TAKES_NOTHING,
      call(1, METHOD.path),
      frame(FRAME.data, FLAG.endStream, 1, Buffer.alloc(5)),
    );
  expect(hub.refusals).toEqual(refusals);
});

test.each([
  ['has failed', 1, false],
  ['was given up', 0, true],
])('no status is made for a stream that %s, but a broken invariant is still reported', (_, statuses, isGivenUp) => {
  const [toStatus, onInvariant] = [jest.fn(statusOf), jest.fn()];
  const limits = {
    callsMax: 10,
    streamsMax: 10,
    requestMemory: new Shares(1_000),
    deadlineMs: 1_000,
    streamAgeMsMax: undefined,
  };
  const guard = new Guard({ ...limits, toStatus, onInvariant, log: silentLog });
  const stream = Object.assign(new EventEmitter(), {
    metadata: new Metadata(),
    getPath: () => '/a/b',
    getPeer: () => 'peer',
    getDeadline: () => Infinity,
    sendMetadata: () => undefined,
  });
  let fail: (error: unknown) => void = () => undefined;
  guard.bidi((_stream, call) => {
    ({ fail } = call);
  })(stream as unknown as ServerDuplexStream<unknown, unknown>);
  if (isGivenUp) stream.emit('cancelled');
  for (let i = 0; i < 3; i++) fail(new SynodError('UNAVAILABLE', 'no quorum'));
  expect(toStatus).toHaveBeenCalledTimes(statuses);
  fail(new InvariantError('broken'));
  expect(onInvariant).toHaveBeenCalledTimes(1);
});

afterEach(() => {
  jest.useRealTimers();
});

test.each([
  ['a stream is not read while its client leaves 4,000 answers unread, and goes on once it reads', false, 4_001],
  ['control: that of a member is', true, 5_000],
])('%s', async (_, isMember, taken) => {
  const { streams, caller } = open(1, { bytesMax: Infinity, isMember });
  const stream = streams[0]!;
  let count = 0;
  stream.on('data', (message: Buffer) => {
    count++;
    stream.write(message);
  });
  caller.send(...Array.from({ length: 5_000 }, () => frame(FRAME.data, 0, 1, Buffer.alloc(5))));
  await until(() => count >= taken);
  for (let turns = 0; turns < 10; turns++) await turn();
  expect(count).toBe(taken);
  caller.send(frame(FRAME.window, 0, 1, uint32(25_000)));
  await until(() => count === 5_000);
});

test('the unread messages of members are apart from those of clients', () => {
  const { streams, backlog } = open(1, { isMember: true });
  streams[0]!.write(Buffer.alloc(10_000));
  expect(backlog.bytes).toBe(0);
});

test.each([
  ['what waits in the queue behind the stream of a member counts as unread', false],
  ['control: it counts no more once it is read', true],
])('%s', async (_, reads) => {
  const { streams, caller } = open(1, { isMember: true });
  const writer = new StreamWriter<Buffer, Buffer>(streams[0]!, {
    frame: (all) => Buffer.concat(all),
    bytesOf: ({ length }) => length,
    queueBytesMax: Infinity,
    windowBytes: 1,
    onOverflow: () => undefined,
  });
  for (let i = 1; i <= 12; i++) {
    writer.write(Buffer.alloc(5_000));
    await turn();
    if (reads && i % 3 === 0) caller.send(frame(FRAME.window, 0, 1, uint32(15_015)));
  }
  expect(streams[0]!.destroyed).toBe(!reads);
});

test('the answers that wait for members have a limit over all their connections', () => {
  const route: Route = { kind: 'single', handle: (_request, served) => served.respond(Buffer.alloc(10_000)) };
  const hub = makeHub(new Map([[METHOD.path, route]]), { unfinishedBytesMax: 20_000 });
  for (let i = 0; i < 10; i++)
    FakeCaller.greeted({ ...hub, admit: () => true }, `member ${i}`).send(
      TAKES_NOTHING,
      call(1, METHOD.path),
      frame(FRAME.data, FLAG.endStream, 1, Buffer.alloc(5)),
    );
  expect(hub.room.answers.bytes).toBe(4 * 10_005);
});

test('a member gets half of the streams of members, and another when one has ended', () => {
  const { streams, hub, caller } = open(3, { isMember: true, memberLimits: { streams: 4 } });
  expect([streams.length, hub.refusals]).toEqual([2, ['members.streams.max']]);
  caller.send(frame(FRAME.reset, 0, 1, uint32(8)), call(7, METHOD.path), call(9, METHOD.path));
  expect(streams).toHaveLength(3);
});

test('the stream of a member ends if no hello comes, and stays after a late one', async () => {
  jest.useFakeTimers({ doNotFake: ['setImmediate', 'queueMicrotask', 'nextTick', 'performance'] });
  const { streams, hub, caller } = open(2, { path: '/synod.v1.AcceptorService/Session' });
  for (const stream of streams) stream.on('data', () => undefined);
  jest.advanceTimersByTime(9_000);
  caller.send(frame(FRAME.data, 0, 3, Buffer.alloc(5)));
  await turn();
  jest.advanceTimersByTime(60_000);
  await turn();
  expect([streams.map(({ destroyed }) => destroyed), hub.refusals]).toEqual([[true, false], ['members.hello.time']]);
});

test.each([
  [true, 'large'],
  [false, 'small'],
])('a stream whose own queue shrinks is not stuck (it shrinks: %s)', (shrinks, ended) => {
  const backlog = new Backlog();
  const shed: string[] = [];
  const streamOf = (name: string) => ({ holder: { name, address: '' }, shed: () => shed.push(name) });
  const [small, large] = [streamOf('small'), streamOf('large')];
  backlog.adjust(small, 10, 0);
  backlog.adjust(small, shrinks ? -1 : 1, 10_000);
  backlog.adjust(large, 100, 11_000);
  backlog.relieve(large, 105, 11_000);
  expect(shed).toEqual([ended]);
});

test('a handler that writes when its message has left does not hear of other streams meanwhile', () => {
  const { streams, caller } = open(5, { bytesMax: Infinity });
  const depths: number[] = [];
  let depth = 0;
  for (const stream of streams)
    stream.write(Buffer.alloc(1), () => {
      depths.push(++depth);
      stream.write(Buffer.alloc(100));
      depth--;
    });
  caller.send(frame(FRAME.settings, 0, 0, Buffer.from([0, 4, 0, 0, 0, 50])));
  expect(depths).toEqual([1, 1, 1, 1, 1]);
});
