/** Goal: the system keeps nothing for a caller that was cut off because it does not read. Method: real sockets, and time that the test says. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { connect as connectTls, createServer as createTlsServer } from 'node:tls';
import { afterEach, describe, expect, test } from '@jest/globals';
import { Connection } from '#shared/rpc/server/connection.ts';
import { PREFACE } from '#shared/rpc/server/frames.ts';
import { reset } from '#shared/rpc/server/socket.ts';
import { until } from '../../support/until.ts';
import { makeCertificate } from '../../support/localhost-certificate.ts';
import { makeHub } from '../../support/fake-caller.ts';

const certificate = makeCertificate();
/** More than the system takes for a caller. */
const MUCH = Buffer.alloc(20_000_000);

const cleanups: (() => unknown)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

/** The server's end of a connection whose caller sends this, and reads nothing. */
async function accepted(isTls: boolean, said: Buffer | string): Promise<Socket> {
  const server = isTls ? createTlsServer(certificate) : createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const to = { port: (server.address() as AddressInfo).port, host: '127.0.0.1' };
  const caller = isTls ? connectTls({ ...to, servername: 'localhost', ca: certificate.cert }) : connect(to);
  cleanups.push(() => [caller.destroy(), server.close()]);
  caller.on('error', () => undefined).pause();
  caller.write(said);
  const [socket] = (await once(server, isTls ? 'secureConnection' : 'connection')) as [Socket];
  return socket.on('error', () => undefined);
}

/** Whether the system still has the socket once `end` has closed it. */
async function isKeptAfter(socket: Socket, end: () => void): Promise<boolean> {
  const [own, other] = [socket.localPort, socket.remotePort].map((port) => port!.toString(16).padStart(4, '0'));
  const isKept = (): boolean => new RegExp(`:${own} \\w+:${other} `, 'i').test(readFileSync('/proc/net/tcp', 'utf8'));
  expect(isKept()).toBe(true);
  const closed = new Promise((resolve) => socket.once('close', resolve));
  end();
  await closed;
  return isKept();
}

const onLinux = process.platform === 'linux' ? describe : describe.skip;

onLinux.each([
  ['without', false],
  ['with', true],
])('%s TLS', (_, isTls) => {
  test.each([
    ['takes nothing', { keepaliveMs: Infinity }],
    ['answers no ping', { stallMsMax: Infinity }],
  ])('the connection of a caller that %s is reset', async (_, limits) => {
    const socket = await accepted(isTls, PREFACE);
    const connection = new Connection(socket, !isTls, makeHub(new Map(), { firstRequestMsMax: Infinity, ...limits }));
    await until(() => socket.bytesRead > 0 && socket.writableLength === 0);
    socket.write('stallMsMax' in limits ? MUCH.subarray(0, 500_000) : MUCH);
    const end = (): void => {
      for (let i = 0; i < 5; i++) connection.tick(performance.now() + i * 60_000);
    };
    expect(await isKeptAfter(socket, end)).toBe(false);
  });

  test('a connection whose shutdown has just begun is closed all the same', async () => {
    const socket = await accepted(isTls, PREFACE);
    const end = (): void => {
      socket.end();
      process.nextTick(reset, socket);
    };
    await isKeptAfter(socket, end);
    expect(socket.destroyed).toBe(true);
  });

  test('one that is only closed is kept (control)', async () => {
    const socket = await accepted(isTls, PREFACE);
    await once(socket, 'data');
    socket.write(MUCH);
    expect(await isKeptAfter(socket, () => socket.destroy())).toBe(true);
  });
});
