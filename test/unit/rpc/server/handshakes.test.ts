/** Goal: a handshake that is too large ends before OpenSSL has it, and others are as ever. Method: real handshakes on loopback. */
import { once } from 'node:events';
import { get } from 'node:https';
import { connect as connectPlain } from 'node:net';
import type { AddressInfo } from 'node:net';
import { Duplex } from 'node:stream';
import { connect, createServer } from 'node:tls';
import type { ConnectionOptions } from 'node:tls';
import { afterEach, expect, test } from '@jest/globals';
import { FRAME } from '#shared/rpc/server/frames.ts';
import { CERTIFICATES_BYTES_MAX, FULL_HANDSHAKES } from '#shared/rpc/server/handshakes.ts';
import { GrpcServer } from '#shared/rpc/server/server.ts';
import { serveAdmin } from '#shared/rpc/admin.ts';
import { shakeHands } from '#shared/rpc/tls/handshake.ts';
import { Metrics } from '#shared/process/telemetry/metrics.ts';
import { silentLog } from '../../../support/silent-log.ts';
import { until } from '../../../support/until.ts';
import { makeCertificate, ODD_USAGE, padding } from '../../../support/localhost-certificate.ts';
import { call, RawClient, request } from '../../../support/raw-client.ts';
import { ECHO } from './routes.ts';

const [own, friend] = [makeCertificate(), makeCertificate()];
const tls = { ...own, ca: friend.cert, requestCert: true, rejectUnauthorized: false, minVersion: 'TLSv1.3' } as const;
const fitting = makeCertificate(padding(CERTIFICATES_BYTES_MAX - 1_000));
const tooLarge = makeCertificate(padding(CERTIFICATES_BYTES_MAX));
const towards = { host: '127.0.0.1', servername: 'localhost', ca: own.cert };

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function serve() {
  const refusals: string[] = [];
  /** The addresses of those whose handshakes have ended. */
  const greeted: (string | undefined)[] = [];
  const server = new GrpcServer({
    routes: new Map([['/t/Echo', ECHO]]),
    // A caller that offers another group first has to send a second hello.
    tls: { ...tls, ...FULL_HANDSHAKES, ecdhCurve: 'X25519' },
    limits: { firstRequestMsMax: 3_600_000 },
    identify: ({ remoteAddress }) => {
      greeted.push(remoteAddress);
    },
    onRefused: (peer, why) => refusals.push(`${peer} ${why}`),
  });
  const port = await server.listen('127.0.0.1', 0);
  cleanups.push(() => server.close(0));
  const open = (options: ConnectionOptions): RawClient => {
    const socket = connect({ ...towards, port, ALPNProtocols: ['h2'], ...options });
    cleanups.push(() => socket.destroy());
    return new RawClient(socket);
  };
  return { port, open, refusals, greeted };
}

async function isHeard(client: RawClient): Promise<boolean> {
  await until(() => client.isClosed || client.frames.length > 0);
  return client.frames.length > 0;
}

test('certificates that are too large end the connection before they are checked, and those that fit do not', async () => {
  const { open, refusals, greeted } = await serve();
  expect(await isHeard(open(tooLarge))).toBe(false);
  expect(greeted).toEqual([]);
  expect(refusals).toEqual([expect.stringMatching(/^127\.0\.0\.1:\d+ its certificates take more than 10240 bytes/)]);
  expect(await isHeard(open(fitting))).toBe(true);
});

test.each([
  ['one hello', 'X25519', 10_000],
  // Node sends a share of the first group only, which the server does not take.
  ['two hellos together', 'X448:X25519', 5_000],
])('the limit for hellos holds for %s', async (_, ecdhCurve, fittingBytes) => {
  const { open, refusals } = await serve();
  const hello = (bytes: number): ConnectionOptions => ({
    ecdhCurve,
    ALPNProtocols: ['h2', ...Array.from({ length: bytes / 100 }, () => 'x'.repeat(99))],
  });
  expect(await isHeard(open(hello(fittingBytes + 2_500)))).toBe(false);
  expect(refusals).toEqual([expect.stringContaining('its hello takes more than 12288 bytes')]);
  expect(await isHeard(open(hello(fittingBytes)))).toBe(true);
});

test('a caller survives an odd certificate that a server has added to its chain', async () => {
  const server = createServer({ ...tls, cert: own.cert + makeCertificate(ODD_USAGE).cert }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connectPlain((server.address() as AddressInfo).port, '127.0.0.1');
  cleanups.push(
    () => socket.destroy(),
    () => server.close(),
  );
  await once(socket, 'connect');
  const secured = await shakeHands(socket, { ca: own.cert, servername: 'localhost' });
  expect(secured.authorized).toBe(true);
});

test('the limit for certificates holds at the port for pages', async () => {
  const admin = await serveAdmin({
    address: { host: '127.0.0.1', port: 0 },
    metrics: new Metrics({ role: 'acceptor', id: 1 }),
    checks: {},
    status: () => ({}),
    eventLoop: { lagMs: 0 },
    log: silentLog,
    secured: { tls: () => tls, whyNot: () => undefined },
  });
  cleanups.push(() => admin.close());
  const codeOf = (shown: typeof own): Promise<number | undefined> =>
    new Promise((resolve) => {
      get(`https://${admin.address}/livez`, { ...towards, ...shown, agent: false }, (response) => {
        resolve(response.resume().statusCode);
      }).on('error', () => {
        resolve(undefined);
      });
    });
  expect([await codeOf(tooLarge), await codeOf(fitting)]).toEqual([undefined, 200]);
});

test('a request that comes with the end of the handshake does not count, and arrives whole', async () => {
  const client = (await serve()).open(fitting);
  const message = Buffer.alloc(15_000, 'some text');
  client.send(call(1, '/t/Echo'), request(1, message));
  expect((await client.next(FRAME.data)).payload.subarray(5)).toEqual(message);
});

test('a caller that leaves in the middle of its handshake is let go', async () => {
  const { port, open } = await serve();
  const raw = connectPlain(port, '127.0.0.1');
  // Its hello goes out, and it hears nothing.
  const deaf = new Duplex({ read: () => undefined, write: (chunk: Buffer, _, done) => raw.write(chunk, done) });
  open({ socket: deaf });
  await once(raw, 'data');
  raw.resume().end();
  await until(() => raw.closed);
});
