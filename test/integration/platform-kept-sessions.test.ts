/** Goal: the server of grpc-js ends the connections of known floods, and keeps the others. Method: raw frames on loopback, with a small limit. */
import { afterEach, expect, test } from '@jest/globals';
import { FLAG, FRAME } from '../../shared/grpc-server/frames.ts';
import { service } from '../../shared/platform/grpc/methods.ts';
import { serve } from '../../shared/platform/grpc/server.ts';
import type { ServeOptions } from '../../shared/platform/grpc/server.ts';
import { silentLog } from '../support/silent-log.ts';
import { until } from '../support/until.ts';
import { field, frame, headers, RawClient, request, uint32 } from '../unit/grpc-server/raw-client.ts';

const MIB = 1024 * 1024;
const same = (bytes: Buffer): Buffer => bytes;
const plain = { requestSerialize: same, requestDeserialize: same, responseSerialize: same, responseDeserialize: same };
const Bytes = {
  give: { path: '/test.Bytes/Give', requestStream: false, responseStream: false, ...plain },
  take: { path: '/test.Bytes/Take', requestStream: true, responseStream: true, ...plain },
  ignore: { path: '/test.Bytes/Ignore', requestStream: true, responseStream: true, ...plain },
} as const;

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function start(limits: NonNullable<ServeOptions['limits']>) {
  const said: string[] = [];
  const seen = { given: 0, taken: 0 };
  const server = await serve({
    address: '127.0.0.1:0',
    facing: 'roles',
    transport: 'grpc-js',
    limits,
    log: { ...silentLog, warn: (_fields: object, text: string) => void said.push(text) },
    services: [
      service(Bytes, {
        give: (size) => {
          seen.given++;
          return Buffer.alloc(size.readUInt32BE(0));
        },
        take: (stream) => void stream.on('data', () => seen.taken++),
        ignore: () => undefined,
      }),
    ],
  });
  cleanups.push(() => server.close(0));
  const connect = async (): Promise<RawClient> => {
    const client = new RawClient(server.port);
    cleanups.push(() => client.socket.destroy());
    // The server's windows hold from this answer on.
    await until(() => client.isClosed || client.frames.length > 0);
    client.send(frame(FRAME.settings, FLAG.ack, 0));
    return client;
  };
  return { connect, said, seen };
}

const times = (count: number, make: (stream: number) => Buffer): Buffer =>
  Buffer.concat(Array.from({ length: count }, (_, i) => make(2 * i + 1)));
/** Node wants an authority, which must come before the other fields. */
const open = (stream: number, path: string, ...more: Buffer[]): Buffer =>
  frame(
    FRAME.headers,
    FLAG.endHeaders,
    stream,
    Buffer.concat([field(':authority', 'localhost'), headers(path, ...more)]),
  );
const begin = (stream: number, length: number): Buffer =>
  frame(FRAME.data, 0, stream, Buffer.concat([Buffer.from([0]), uint32(length)]));
const pieces = (count: number, bytes: number): Buffer =>
  times(count, () => frame(FRAME.data, 0, 1, Buffer.alloc(bytes)));

/** Resolves when the server has handled all that was sent before. */
async function answers(client: RawClient): Promise<void> {
  client.send(open(9_999, Bytes.give.path), request(9_999, uint32(0)));
  await until(() => client.isClosed || client.frames.some(({ stream }) => stream === 9_999));
  expect(client.frames.find(({ stream }) => stream === 9_999)?.type).toBe(FRAME.headers);
  expect(client.frames.filter(({ type }) => type === FRAME.reset)).toEqual([]);
}

const fields = Array.from({ length: 100 }, (_, i) => field(`x-${String(i)}`, 'x'.repeat(100)));
const FLOODS: readonly (readonly [string, Buffer])[] = [
  ['calls without a request', times(500, (stream) => open(stream, Bytes.give.path))],
  ['a few calls with many header fields', times(40, (stream) => open(stream, Bytes.give.path, ...fields))],
  ['a large unfinished request', Buffer.concat([open(1, Bytes.give.path), begin(1, 3 * MIB), pieces(128, 16_384)])],
  ['a request in pieces of one byte', Buffer.concat([open(1, Bytes.give.path), begin(1, MIB), pieces(5_000, 1)])],
  ['messages that the role does not read', Buffer.concat([open(1, Bytes.ignore.path), pieces(5_000, 5)])],
  ['thousands of empty messages in one piece', Buffer.concat([open(1, Bytes.give.path), pieces(1, 16_380)])],
  [
    'a whole request in a call that stays open',
    Buffer.concat([
      open(1, Bytes.give.path),
      begin(1, 600_000),
      pieces(40, 15_000),
      open(3, Bytes.give.path),
      begin(3, MIB),
      times(40, () => frame(FRAME.data, 0, 3, Buffer.alloc(15_000))),
    ]),
  ],
  ['an answer that is not read', Buffer.concat([open(1, Bytes.give.path), request(1, uint32(2 * MIB))])],
];

test.each(FLOODS)('a connection is ended for %s, and a modest one stays', async (_, flood) => {
  const { connect, said, seen } = await start({ 'requests.size.max': MIB });
  const [modest, greedy] = [await connect(), await connect()];
  modest.send(open(1, Bytes.take.path), begin(1, 1), pieces(1, 1));
  await until(() => seen.taken === 1);
  greedy.send(flood);
  await until(() => greedy.isClosed);
  expect(said).toContain('a connection was refused or ended: requests.size.max');
  await answers(modest);
});

test.each(FLOODS)('control: within the limit, a connection stays with %s', async (_, flood) => {
  const client = await (await start({ 'requests.size.max': 16 * MIB })).connect();
  client.send(flood);
  await answers(client);
});

test('messages that were read, and calls that have ended, no longer count', async () => {
  const { connect, seen } = await start({ 'requests.size.max': MIB });
  const client = await connect();
  client.send(open(1, Bytes.take.path));
  for (let i = 1; i <= 200; i++) {
    const stream = 2 * i + 1;
    client.send(begin(1, 16_384), pieces(1, 16_384), open(stream, Bytes.give.path), request(stream, uint32(0)));
    await until(() => client.isClosed || (seen.taken === i && seen.given === i));
  }
  expect(client.isClosed).toBe(false);
  await answers(client);
});

test.each([
  ['a caller that reads nothing from its socket loses it, with the answers that wait there', 8 * MIB, true],
  ['control: within the limit, it gets them later', 128 * MIB, false],
])('%s', async (_, limit, isEnded) => {
  const { connect, said, seen } = await start({ 'requests.size.max': limit });
  const client = await connect();
  let received = 0;
  client.socket
    .removeAllListeners('data')
    .on('data', (bytes: Buffer) => (received += bytes.length))
    .pause();
  const window = uint32(1024 * MIB);
  client.send(
    frame(FRAME.settings, 0, 0, Buffer.concat([Buffer.from([0, 4]), window])),
    frame(FRAME.window, 0, 0, window),
  );
  client.send(times(16, (stream) => Buffer.concat([open(stream, Bytes.give.path), request(stream, uint32(3 * MIB))])));
  await until(() => (isEnded ? said.some((text) => text.includes('requests.size.max')) : seen.given === 16));
  if (!isEnded) client.socket.resume();
  await until(() => {
    // Without reading, only a write shows that the other end is gone.
    client.send(frame(FRAME.window, 0, 0, uint32(1)));
    return client.isClosed || received > 48 * MIB;
  });
  expect(client.isClosed).toBe(isEnded);
});

test('a connection beyond connections.max is closed, and those before it stay', async () => {
  const { connect } = await start({ 'connections.max': 2 });
  const first = [await connect(), await connect()];
  expect((await connect()).isClosed).toBe(true);
  for (const each of first) await answers(each);
});
