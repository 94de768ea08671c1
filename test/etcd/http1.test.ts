/** Goal: callers by HTTP/1 that do not finish their requests or take their answers leave others their room. Method: real sockets, and time that the test says. */
import { connect, createServer } from 'node:net';
import type { AddressInfo, Server, Socket } from 'node:net';
import type { ServerResponse } from 'node:http';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { HttpCall } from '../../services/learner/etcd/http-call.ts';
import { Budget } from '../../shared/rpc/server/budget.ts';
import { relieveMemory, Room } from '../../shared/rpc/server/relief.ts';
import { Http1, Unread } from '../../shared/rpc/http1.ts';
import { until } from '../support/until.ts';

/** More than the system takes for a caller. */
const ANSWER_BYTES = 20_000_000;

let http1: Http1;
let common: Room;
let server: Server;
let unread: Unread;
const answers: ServerResponse[] = [];
const callers: Socket[] = [];
/** Those for which connections were ended. */
const limits: string[] = [];

beforeEach(async () => {
  common = new Room();
  http1 = new Http1(
    (request, response, _identity, room) => {
      unread = room;
      answers.push(response);
      if (request.url !== '/endless') response.end(Buffer.alloc(ANSWER_BYTES / answers.length));
    },
    { requestMsMax: 60_000, stallMsMax: 20_000, answerBytesMax: 100 },
    common,
  );
  http1.onEnded = (limit) => limits.push(limit);
  server = createServer((socket) => {
    http1.take(socket, undefined);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
});
afterEach(() => {
  jest.restoreAllMocks();
  for (const socket of callers.splice(0)) socket.destroy();
  answers.length = 0;
  limits.length = 0;
  http1.close();
  server.close();
});

/** Asks and takes nothing. */
async function ask(): Promise<Socket> {
  const before = answers.length;
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined);
  callers.push(socket.pause());
  socket.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n');
  await until(() => answers.length > before && (answers.at(-1)?.socket?.writableLength ?? 0) > 0);
  return socket;
}

const areOpen = (): boolean[] => answers.map(({ destroyed, socket }) => !destroyed && socket?.destroyed === false);

test('a full memory costs the connection with the largest unread answer, and not the other one', async () => {
  const said: string[] = [];
  http1.onEnded = (limit, _, why) => said.push(`${limit}: ${why}`);
  await ask();
  await ask();
  relieveMemory([...common.loads()], ANSWER_BYTES, 'full');
  expect(areOpen()).toEqual([false, true]);
  expect(said).toEqual([expect.stringMatching(/^memory: full, and this caller holds 30000\d+ bytes/)]);
  await until(() => common.http1Loads.size === 1);
});

test('a caller that takes nothing of its answer is cut off after a time', async () => {
  await ask();
  const now = performance.now();
  http1.look(now);
  http1.look(now + 19_000);
  expect(areOpen()).toEqual([true]);
  http1.look(now + 21_000);
  expect([areOpen(), limits]).toEqual([[false], ['stall.time']]);
});

test('while there is no room for the answers of others, who has let most of them wait for long makes some', async () => {
  await ask();
  expect(unread.hold(60)).toBeUndefined();
  await ask();
  const now = performance.now();
  http1.look(now);
  expect(unread.hold(60)).toBeUndefined();
  http1.look(now + 11_000);
  expect(areOpen()).toEqual([true, true]);
  expect(new Unread(100, common, 'a third').hold(1)).toMatch(/^120 bytes of answers wait here to be taken/);
  http1.look(now + 11_000);
  expect([areOpen(), limits]).toEqual([[false, true], ['requests.size.max']]);
});

test('a caller that is refused for its own half loses its own connection, and not a larger one of another caller', async () => {
  await ask();
  expect(unread.hold(40)).toBeUndefined();
  await ask();
  const now = performance.now();
  http1.look(now);
  expect(unread.hold(90)).toBeUndefined();
  http1.look(now + 11_000);
  expect(areOpen()).toEqual([true, true]);
  expect(unread.hold(20)).toMatch(
    /^90 bytes of answers wait here for this caller.* is 100, of which one caller gets half$/,
  );
  http1.look(now + 11_000);
  expect(areOpen()).toEqual([true, false]);
  unread.release(90);
  expect(unread.hold(20)).toBeUndefined();
});

test.each([
  ['respond', 'end', '"longer"'],
  ['write', 'write', '{"result":"longer"}\n'],
] as const)(
  'JSON from %s waits outside the heap, in memory of its own, and counts with 2 KiB more',
  async (how, sends, json) => {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined);
    callers.push(socket);
    socket.write('GET /endless HTTP/1.1\r\nhost: x\r\n\r\n');
    await until(() => answers.length > 0);
    const response = answers[0]!;
    const [sent, hold, release] = [
      jest.spyOn(response, sends),
      jest.spyOn(unread, 'hold'),
      jest.spyOn(unread, 'release'),
    ];
    const method = { path: '', read: () => Buffer.of(), write: () => [Buffer.from('"longer"')] };
    new HttpCall(response.req, response, { method, identity: undefined, isStream: how === 'write', unread })[how](
      Buffer.of(1),
    );
    expect(sent.mock.calls[0]?.[0]).toEqual(Buffer.from(json));
    expect((sent.mock.calls[0]?.[0] as Buffer).buffer.byteLength).toBe(json.length);
    expect(hold).toHaveBeenLastCalledWith(json.length + 2_048);
    await until(() => release.mock.calls.length > 0);
    expect(release.mock.calls).toEqual([[json.length + 2_048]]);
  },
);

test('a stream whose message has no room ends, but not within the write', async () => {
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined);
  callers.push(socket);
  socket.write('GET /endless HTTP/1.1\r\nhost: x\r\n\r\n');
  await until(() => answers.length === 1);
  const response = answers[0]!;
  jest.spyOn(unread, 'hold').mockReturnValue('no room');
  const call = new HttpCall(response.req, response, {
    method: {} as never,
    identity: undefined,
    isStream: true,
    unread,
  });
  const onEnded = (call.onEnded = jest.fn());
  call.write(Buffer.of(1));
  expect([response.statusCode, onEnded.mock.calls.length]).toEqual([503, 0]);
  await until(() => onEnded.mock.calls.length === 1);
});

test('a request that cannot arrive, because it waits behind an answer without an end, is cut off after a time', async () => {
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined);
  callers.push(socket);
  socket.write('GET /endless HTTP/1.1\r\nhost: x\r\n\r\n');
  socket.write(`POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 500000\r\n\r\n${' '.repeat(500_000)}`);
  await until(() => answers[0]?.socket?.isPaused() === true);
  const now = performance.now();
  http1.look(now);
  http1.look(now + 59_000);
  expect(areOpen()).toEqual([true]);
  http1.look(now + 61_000);
  expect([areOpen(), limits]).toEqual([[false], ['request.time']]);
});

test('what comes at once is parsed over several turns, and nothing of it is lost', async () => {
  // Each look at the clock takes a millisecond.
  let now = performance.now();
  jest.spyOn(performance, 'now').mockImplementation(() => now++);
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined);
  callers.push(socket);
  socket.write('POST /endless HTTP/1.1\r\nhost: x\r\ncontent-length: 300000\r\n\r\n');
  await until(() => answers.length === 1);
  const body = Buffer.from(Array.from({ length: 300_000 }, (_, i) => i % 251));
  const pieces: Buffer[] = [];
  const request = answers[0]!.req.on('data', (piece: Buffer) => pieces.push(piece));
  socket.write(body);
  let most = 0;
  while (!request.complete) {
    const before = pieces.length;
    await new Promise((resolve) => setImmediate(resolve));
    most = Math.max(most, Buffer.concat(pieces.slice(before)).length);
  }
  expect(most).toBeLessThan(65_000);
  expect(Buffer.concat(pieces).equals(body)).toBe(true);
});

const FIELDS = 'abcde:fghij\r\n'.repeat(1_000);
const WAITING = `GET /endless HTTP/1.1\r\nhost: x\r\n${'abcde:fghij\r\n'.repeat(30)}\r\n`;

test.each([
  ['unfinished heads', `GET / HTTP/1.1\r\n${FIELDS}`, true],
  [
    'unfinished trailers',
    `POST /endless HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n0\r\n${FIELDS}`,
    true,
  ],
  ['requests that wait', WAITING.repeat(9), true],
  ['one ordinary request each (control)', WAITING, false],
])('connections share one limit on their memory: %s', async (_, sent, areEnded) => {
  const room = Object.assign(new Room(), { http1Connections: new Budget(500_000) });
  const counted = jest.spyOn(room.http1Connections, 'hold');
  http1 = new Http1(() => undefined, { requestMsMax: 60_000, stallMsMax: 20_000, answerBytesMax: 100 }, room);
  http1.onEnded = (limit) => limits.push(limit);
  for (let i = 0; i < 10; i++) {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined);
    callers.push(socket.resume());
    socket.write(sent);
  }
  if (areEnded) await until(() => callers.some(({ closed }) => closed));
  else await until(() => counted.mock.calls.length === 20);
  const open = callers.filter(({ closed }) => !closed).length;
  expect(open).toBeGreaterThanOrEqual(areEnded ? 1 : 10);
  expect([...new Set(limits)]).toEqual(areEnded ? ['http1.headers.size.max'] : []);
});
