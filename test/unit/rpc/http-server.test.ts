/** Goal: a caller by HTTP/1 makes Node do little for the bytes that it sends. Method: real sockets; work is counted, never timed. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { Server, ServerResponse } from 'node:http';
import { connect } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { boundCallers } from '../../../shared/rpc/admin.ts';
import { BOUNDED, inOrder } from '../../../shared/rpc/http-server.ts';
import { testOfTwins, twinsAt } from '../../support/twins.ts';
import { until } from '../../support/until.ts';

let server: Server;
let caller: Socket;
let received: string;
/** Requests that Node has read, and the answers of those that reached the listener. */
let parsed: number;
let answers: ServerResponse[];

beforeEach(async () => {
  [received, parsed, answers] = ['', 0, []];
  class Counted extends BOUNDED.IncomingMessage {
    readonly number = ++parsed;
  }
  server = createServer(
    { ...BOUNDED, IncomingMessage: Counted },
    inOrder((request, response) => {
      answers.push(response);
      if (request.url === '/refused') response.end();
      else if (request.url === '/read') request.resume().on('end', () => response.end('all read'));
    }),
  );
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  caller = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined);
  caller.on('data', (bytes) => (received += bytes.toString()));
});
afterEach(() => {
  caller.destroy();
  server.close();
});

const GET = 'GET / HTTP/1.1\r\nhost: x\r\n\r\n';

test('a request is served once the one before it has its answer', async () => {
  caller.write(GET + GET);
  await until(() => parsed === 2);
  expect(answers).toHaveLength(1);
  answers[0]?.end('first');
  await until(() => answers.length === 2);
  answers[1]?.end('second');
  await until(() => received.includes('second'));
  expect(received).toContain('first');
});

test.each([
  ['plain requests', GET],
  ['requests without a host', 'GET / HTTP/1.1\r\n\r\n'],
  ['requests that expect something unknown', 'GET / HTTP/1.1\r\nhost: x\r\nexpect: x\r\n\r\n'],
])('a thousand %s at once end their connection, and few of them are read', async (_, request) => {
  caller.write(GET + request.repeat(1_000));
  await until(() => parsed > 10);
  expect(parsed).toBeLessThan(20);
  await until(() => caller.closed);
});

const withFields = (count: number): string => `GET / HTTP/1.1\r\nhost: x\r\n${'a: b\r\n'.repeat(count - 1)}\r\n`;

test('requests that wait with many header fields end their connection', async () => {
  caller.write(GET + withFields(200).repeat(2));
  await until(() => caller.closed);
});

test('many fields after a body end the connection', async () => {
  caller.write(`POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n0\r\n${'a: b\r\n'.repeat(9)}\r\n`);
  await until(() => caller.closed);
});

test.each([
  ['nothing (control)', ''],
  ['CONNECT', 'CONNECT a:1 HTTP/1.1\r\n\r\n'],
  ['an upgrade', 'GET / HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: a\r\n\r\n'],
])('a request whose connection is cut off ends, even if it is followed by %s', async (_, next) => {
  const closed = new Promise((resolve) => server.once('connection', (socket) => socket.once('close', resolve)));
  caller.write(
    `POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n0\r\n${'a: b\r\n'.repeat(9)}\r\n${next}`,
  );
  await closed;
  await nextTurn();
  expect(answers.map(({ req }) => req.destroyed)).toEqual([true]);
});

test('many fields after a body end the connection even if its reader has given the body up', async () => {
  caller.write('POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n1\r\nx\r\n');
  await until(() => answers.length === 1);
  const pieces = answers[0]!.req[Symbol.asyncIterator]();
  await pieces.next();
  await pieces.return?.();
  caller.write(`0\r\n${'a: b\r\n'.repeat(9)}\r\n`);
  await until(() => caller.closed);
});

test('the fields of a request no longer count once it has its answer (control)', async () => {
  for (let count = 1; count <= 5; count++) {
    caller.write(withFields(100));
    await until(() => answers.length === count);
    await once(answers.at(-1)!.end(), 'close');
  }
  expect(caller.closed).toBe(false);
});

/** A request whose body comes byte by byte, and one behind it. */
const crumbs = (path: string, count: number): string =>
  `POST ${path} HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n${'1\r\nx\r\n'.repeat(count)}0\r\n\r\n${GET}`;

test('a body may come in a thousand pieces', async () => {
  caller.write(crumbs('/read', 1_000));
  await until(() => answers.length === 2);
  expect(caller.closed).toBe(false);
});

test.each(['/read', '/refused'])('a body in very many tiny pieces ends its connection (%s)', async (path) => {
  const [head = '', ...rest] = crumbs(path, 50_000).split(/(?<=chunked\r\n\r\n)/);
  caller.write(head);
  await until(() => answers.length === 1 && (path === '/read' || received !== ''));
  caller.write(rest.join(''));
  await until(() => caller.closed || answers.length === 2);
  expect(answers).toHaveLength(1);
});

testOfTwins('two connections from one address and port count as two', async () => {
  const bounded = createServer();
  boundCallers(bounded, undefined, 2);
  const accepted: Socket[] = [];
  bounded.on('connection', (socket) => accepted.push(socket));
  await once(bounded.listen(0, '0.0.0.0'), 'listening');
  const { port } = bounded.address() as AddressInfo;
  const sockets = [...(await twinsAt(port)), connect(port, '127.0.0.1').on('error', () => undefined)];
  await until(() => accepted.length === 3);
  const ended = accepted.map(({ destroyed }) => destroyed);
  for (const socket of sockets) socket.destroy();
  bounded.close();
  expect(ended).toEqual([true, false, false]);
});
