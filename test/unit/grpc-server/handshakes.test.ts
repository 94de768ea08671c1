/** Goal: the certificates and records of a stranger cost little, and the handshakes of others are as ever. Method: real handshakes on loopback. */
import { createCipheriv, createHmac, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { createServer as createHttpsServer, get } from 'node:https';
import { connect as connectPlain } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { connect, createServer, rootCertificates } from 'node:tls';
import type { ConnectionOptions, Server, TLSSocket } from 'node:tls';
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { messageOf } from '../../../shared/base/errors.ts';
import { CERTIFICATES_BYTES_MAX } from '../../../shared/grpc-server/flight.ts';
import { FRAME, PREFACE } from '../../../shared/grpc-server/frames.ts';
import { REST_MS_MAX } from '../../../shared/grpc-server/long-chains.ts';
import { CHEAP_HELLOS, KEY_UPDATES_MAX } from '../../../shared/grpc-server/handshakes.ts';
import { boundParsing, boundRecords } from '../../../shared/grpc-server/pieces.ts';
import { GrpcServer } from '../../../shared/grpc-server/server.ts';
import { isUsual } from '../../../shared/grpc-server/usual.ts';
import { serveAdmin } from '../../../shared/platform/admin/http.ts';
import { shakeHands } from '../../../shared/platform/tls/handshake.ts';
import { Metrics } from '../../../shared/platform/telemetry/metrics.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';
import { certificateWith, distributionPoint, makeCertificate, ODD_USAGE, padding, rsaKey } from './certificate.ts';
import { call, frame, RawClient, request } from './raw-client.ts';
import { ECHO } from './routes.ts';

const [own, friend] = [makeCertificate(), makeCertificate()];
const tls = { ...own, ca: friend.cert, requestCert: true, rejectUnauthorized: false, minVersion: 'TLSv1.3' } as const;
const fitting = makeCertificate(padding(CERTIFICATES_BYTES_MAX - 1_000));
const tooLarge = makeCertificate(padding(CERTIFICATES_BYTES_MAX));
const towards = { host: '127.0.0.1', servername: 'localhost', ca: own.cert };

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  jest.restoreAllMocks();
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** `refused`: an address whose certificates are refused after the handshake. */
async function serve(refused?: string) {
  const refusals: string[] = [];
  /** The addresses of those whose handshakes have ended. */
  const greeted: (string | undefined)[] = [];
  const server = new GrpcServer({
    routes: new Map([['/t/Echo', ECHO]]),
    tls: { ...tls, ...CHEAP_HELLOS },
    limits: { firstRequestMsMax: 3_600_000 },
    identify: ({ remoteAddress }) => {
      greeted.push(remoteAddress);
      if (remoteAddress === refused) throw new Error('it is revoked');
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

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(() => server.close());
  return (server.address() as AddressInfo).port;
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

/** A chain that ends in a certificate with this key. */
const withKey = (pair: typeof own, curve: Parameters<typeof certificateWith>[0]): typeof own => ({
  key: pair.key,
  cert: pair.cert + certificateWith(curve).cert,
});
const ODD_CURVES = [{ namedCurve: 'P-256', paramEncoding: 'explicit' }, { namedCurve: 'P-224' }] as const;

test.each(['TLS_AES_128_GCM_SHA256', 'TLS_AES_256_GCM_SHA384', 'TLS_CHACHA20_POLY1305_SHA256'])(
  'with %s, a chain with a key on an odd curve never reaches OpenSSL',
  async (ciphers) => {
    const { open, refusals, greeted } = await serve();
    for (const curve of ODD_CURVES) expect(await isHeard(open({ ...withKey(friend, curve), ciphers }))).toBe(false);
    expect(greeted).toEqual([]);
    expect(refusals).toEqual(ODD_CURVES.map(() => expect.stringContaining('must be in DER, with a key of')));
    expect(await isHeard(open({ ...withKey(friend, { namedCurve: 'P-521' }), ciphers }))).toBe(true);
  },
);

test('a distribution point that is relative to the issuer never reaches OpenSSL, and one with a full name does', async () => {
  const { open, refusals } = await serve();
  expect(await isHeard(open(makeCertificate(distributionPoint('relative'))))).toBe(false);
  expect(refusals).toEqual([expect.stringContaining('full names in its CRL distribution points')]);
  expect(await isHeard(open(makeCertificate(distributionPoint('full'))))).toBe(true);
});

test('a key of RSA with a large exponent never reaches OpenSSL, and one with a small one does', async () => {
  const { open, refusals } = await serve();
  const withExponent = (bytes: number): typeof own => ({
    key: friend.key,
    cert: friend.cert + certificateWith({ namedCurve: 'P-256' }, [], rsaKey(bytes)).cert,
  });
  expect([await isHeard(open(withExponent(6))), await isHeard(open(withExponent(5)))]).toEqual([false, true]);
  expect(refusals).toEqual([expect.stringContaining('an exponent of up to 5 bytes')]);
});

test('more than ten certificates are refused, also behind a valid one', async () => {
  const { open, refusals } = await serve();
  const chainOf = (count: number): typeof own => ({ key: friend.key, cert: friend.cert + own.cert.repeat(count - 1) });
  expect([await isHeard(open(chainOf(11))), await isHeard(open(chainOf(10)))]).toEqual([false, true]);
  expect(refusals).toEqual([expect.stringContaining('more than 10 certificates')]);
});

test('the public authorities that Node knows count as usual', () => {
  expect(rootCertificates.filter((pem) => !isUsual(new X509Certificate(pem).raw))).toEqual([]);
});

test.each([
  ['a key on an odd curve is refused', withKey(own, ODD_CURVES[0]).cert, /with a key of/],
  ['too long a chain is refused', own.cert + tooLarge.cert, /take more than 10240 bytes/],
  ['an added certificate that would end Node 20 is not converted', own.cert + makeCertificate(ODD_USAGE).cert, /^$/],
  ['a usual chain is taken (control)', withKey(own, { namedCurve: 'P-384' }).cert, /^$/],
])('of a server, %s', async (_, cert, why) => {
  // It names many authorities, so its part takes several reads.
  const server = createServer({ ...tls, cert, ca: [...rootCertificates] }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connectPlain((server.address() as AddressInfo).port, '127.0.0.1');
  cleanups.push(
    () => socket.destroy(),
    () => server.close(),
  );
  await once(socket, 'connect');
  let hasIssuer: boolean | undefined;
  const checkServerIdentity = (_host: string, shown: object): undefined =>
    void (hasIssuer = 'issuerCertificate' in shown);
  const error = await shakeHands(socket, { ca: own.cert, checkServerIdentity }).then(() => '', messageOf);
  expect([error, hasIssuer]).toEqual([expect.stringMatching(why), error === '' ? false : undefined]);
});

test('the limit for certificates holds at the port for pages', async () => {
  const admin = await serveAdmin({
    address: { host: '127.0.0.1', port: 0 },
    metrics: new Metrics({ role: 'acceptor', id: 1 }),
    checks: {},
    status: () => ({}),
    eventLoop: { lagMs: 0 },
    log: silentLog,
    secured: { tls: () => tls, callerOf: () => undefined, whyNot: () => undefined },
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

/** HKDF-Expand-Label of RFC 8446, section 7.1. */
function expand(secret: Buffer, label: string, bytes: number): Buffer {
  const info = Buffer.concat([Buffer.of(0, bytes, 6 + label.length), Buffer.from(`tls13 ${label}`), Buffer.of(0, 1)]);
  return createHmac('sha256', secret).update(info).digest().subarray(0, bytes);
}

/** Node has no call that sends a KeyUpdate. This caller makes its records itself after its handshake. */
async function updater({ port, greeted }: { port: number; greeted: unknown[] }, localAddress = '127.0.0.1') {
  const raw = connectPlain({ port, host: '127.0.0.1', localAddress }).on('error', () => undefined);
  cleanups.push(() => raw.destroy());
  const between = new Duplex({ read: () => undefined, write: (chunk: Buffer, _, done) => raw.write(chunk, done) });
  raw.on('data', (chunk: Buffer) => between.push(chunk));
  const before = greeted.length;
  const socket = connect({ ...towards, socket: between, ciphers: 'TLS_AES_128_GCM_SHA256' });
  socket.on('error', () => undefined).resume();
  let secret: Buffer = Buffer.alloc(0);
  socket.on('keylog', (line: Buffer) => {
    const [label, , hex = ''] = line.toString().trim().split(' ');
    if (label === 'CLIENT_TRAFFIC_SECRET_0') secret = Buffer.from(hex, 'hex');
  });
  await until(() => greeted.length > before);
  const seal = (content: Buffer, number = 0): Buffer => {
    const head = Buffer.of(23, 3, 3, (content.length + 16) >> 8, (content.length + 16) & 255);
    const nonce = expand(secret, 'iv', 12);
    nonce.writeUInt16BE(nonce.readUInt16BE(10) ^ number, 10);
    const cipher = createCipheriv('aes-128-gcm', expand(secret, 'key', 16), nonce).setAAD(head);
    return Buffer.concat([head, cipher.update(content), cipher.final(), cipher.getAuthTag()]);
  };
  const update = (count: number): void => {
    const records = Array.from({ length: count }, () => {
      const record = seal(Buffer.of(24, 0, 0, 1, 0, 22));
      secret = expand(secret, 'traffic upd', 32);
      return record;
    });
    raw.write(Buffer.concat(records));
  };
  return { raw, port: raw.localPort, update, seal };
}

/** The next part of a handshake seems to take an hour. */
function makeCostly(): void {
  const cpuUsage = jest.spyOn(process, 'cpuUsage').mockReturnValue({ user: 0, system: 0 });
  cpuUsage.mockReturnValueOnce({ user: 0, system: 0 }).mockReturnValueOnce({ user: 3_600e6, system: 0 });
}

// Only Linux has all of 127.0.0.0/8 by default.
(process.platform === 'linux' ? test : test.skip).each([
  { which: 'is not valid', shown: fitting, refused: undefined },
  { which: 'is valid but refused', shown: friend, refused: '127.0.0.2' },
])(
  'after a costly handshake with a certificate that $which, its address waits, and others do not',
  async ({ shown, refused }) => {
    const { port, open, greeted } = await serve(refused);
    const from = (localAddress: string): Socket => connectPlain({ port, host: '127.0.0.1', localAddress });
    makeCostly();
    await isHeard(open({ ...shown, socket: from('127.0.0.2') }));
    await once(open({ ...shown, socket: from('127.0.0.2') }).socket, 'secureConnect');
    for (let i = 0; i < 5; i++) expect(await isHeard(open(friend))).toBe(true);
    expect(greeted.filter((address) => address === '127.0.0.2')).toHaveLength(1);
  },
);

test('a valid certificate makes nobody wait (control)', async () => {
  const { open } = await serve();
  makeCostly();
  for (let i = 0; i < 2; i++) expect(await isHeard(open(friend))).toBe(true);
});

(process.platform === 'linux' ? describe : describe.skip)('long chains', () => {
  const [usual, long] = [2, 3].map((more) => ({ key: friend.key, cert: friend.cert + own.cert.repeat(more) }));

  /** Nothing costs time, and a rest after a costly chain lasts until the test ends it. */
  async function serveChains() {
    const served = await serve();
    const cpuUsage = jest.spyOn(process, 'cpuUsage').mockReturnValue({ user: 0, system: 0 });
    // It is heard once the rest of an earlier test is over.
    await isHeard(served.open(long!));
    // So no pause between two looks at a socket grows to that of a rest.
    jest.spyOn(performance, 'now').mockReturnValue(performance.now());
    const rests: (() => void)[] = [];
    const real = setTimeout;
    jest.spyOn(globalThis, 'setTimeout').mockImplementation((work: () => void, ms) => {
      if (ms !== REST_MS_MAX) return real(work, ms);
      rests.push(work);
      return real(() => undefined);
    });
    const endRest = (): void => rests.shift()?.();
    cleanups.push(() => {
      cpuUsage.mockReturnValue({ user: 0, system: 0 });
      endRest();
    });
    /** Resolves when the server has looked at what this caller shows. */
    const show = async (host: number, shown: ConnectionOptions): Promise<void> => {
      const socket = connectPlain({ port: served.port, host: '127.0.0.1', localAddress: `127.0.0.${String(host)}` });
      const looks = cpuUsage.mock.calls.length;
      served.open({ ...shown, socket });
      await until(() => cpuUsage.mock.calls.length > looks);
    };
    const heard = (): number[] => served.greeted.slice(1).map((address) => Number(address?.split('.')[3]));
    return { show, heard, endRest };
  }

  test('of all addresses take turns after a costly one of a stranger, and short ones do not wait', async () => {
    const { show, heard, endRest } = await serveChains();
    makeCostly();
    await show(2, fitting);
    await show(3, fitting);
    await show(4, long!);
    await show(5, {});
    await show(6, usual!);
    expect(heard()).toEqual([2, 5, 6]);
    makeCostly();
    endRest();
    expect(heard()).toEqual([2, 5, 6, 3]);
    endRest();
    expect(heard()).toEqual([2, 5, 6, 3, 4]);
  });

  test('of one address get one turn, however many of them wait', async () => {
    const { show, heard, endRest } = await serveChains();
    makeCostly();
    for (const host of [2, 3, 3, 3]) await show(host, fitting);
    await show(4, long!);
    makeCostly();
    endRest();
    endRest();
    expect(heard()).toEqual([2, 3, 4]);
  });

  test('of one address get one turn, also if its own wait ends before the next turn', async () => {
    const { show, heard, endRest } = await serveChains();
    makeCostly();
    for (const host of [2, 3, 3, 3]) await show(host, fitting);
    await show(4, long!);
    const timers = jest.mocked(setTimeout).mockClear();
    makeCostly();
    endRest();
    for (const [endWait, ms = 0] of timers.mock.calls) if (ms > REST_MS_MAX) endWait();
    endRest();
    expect(heard()).toEqual([2, 3, 4]);
  });

  test('that are valid make nobody wait (control)', async () => {
    const { show, heard } = await serveChains();
    makeCostly();
    for (const host of [2, 3]) await show(host, long!);
    expect(heard()).toEqual([2, 3]);
  });

  test('of a server that is a stranger count too', async () => {
    const { show, heard, endRest } = await serveChains();
    const socket = connectPlain(await portOf(createServer(fitting)), '127.0.0.1');
    await once(socket, 'connect');
    makeCostly();
    await expect(shakeHands(socket, { ca: own.cert })).rejects.toThrow('self-signed');
    await show(2, long!);
    expect(heard()).toEqual([]);
    endRest();
    expect(heard()).toEqual([2]);
  });
});

test('a caller that renews its keys without end is cut off, and one that does so a few times is not', async () => {
  const served = await serve();
  const [few, many] = [await updater(served), await updater(served)];
  few.update(KEY_UPDATES_MAX);
  many.update(10 * KEY_UPDATES_MAX);
  await until(() => many.raw.closed);
  const why = `127.0.0.1:${String(many.port)} it renewed its keys (KeyUpdate) more than 10 times in 10 s`;
  expect(served.refusals).toEqual([expect.stringContaining(why)]);
  expect(few.raw.closed).toBe(false);
});

(process.platform === 'linux' ? test : test.skip)('its address then waits, and others do not', async () => {
  const served = await serve();
  const { port, open, greeted } = served;
  const many = await updater(served, '127.0.0.2');
  // The wait does not end within this test.
  const real = setTimeout;
  jest
    .spyOn(globalThis, 'setTimeout')
    .mockImplementation((work, ms = 0) => real(work, ms > 300 ? 3_600_000 : ms).unref());
  many.update(KEY_UPDATES_MAX + 1);
  await until(() => many.raw.closed);
  const socket = connectPlain({ port, host: '127.0.0.1', localAddress: '127.0.0.2' });
  await once(open({ socket }).socket, 'secureConnect');
  for (let i = 0; i < 5; i++) expect(await isHeard(open(friend))).toBe(true);
  expect(greeted.filter((address) => address === '127.0.0.2')).toHaveLength(1);
});

describe('small records', () => {
  const TEXT = Buffer.from(Array.from({ length: 2_000 }, (_, i) => String(i % 7)).join(''));

  /** Sends each byte as a record, and all records with one write. */
  async function sendBytewise(port: number, bytes: Buffer): Promise<TLSSocket> {
    const { socket, raw } = await corked(port, bytes);
    raw.end();
    return socket;
  }

  /** The records wait in `raw`. */
  async function corked(port: number, bytes: Buffer): Promise<{ socket: TLSSocket; raw: Socket }> {
    const raw = connectPlain(port, '127.0.0.1').on('error', () => undefined);
    cleanups.push(() => raw.destroy());
    const write = (chunk: Buffer, _: unknown, done: () => void): void => {
      raw.write(chunk);
      done();
    };
    const between = new Duplex({ read: () => undefined, write });
    raw.on('data', (chunk: Buffer) => between.push(chunk));
    const socket = connect({ ...towards, socket: between }).on('error', () => undefined);
    await once(socket, 'session');
    raw.cork();
    for (const byte of bytes) await new Promise((resolve) => socket.write(Buffer.of(byte), resolve));
    return { socket, raw };
  }

  /** How many sockets are read in the first turn in which any is. */
  async function readInFirstTurn(sockets: readonly TLSSocket[]): Promise<number> {
    const begun = (): number => sockets.filter(({ bytesRead }) => bytesRead > 0).length;
    while (begun() === 0) await nextTurn();
    return begun();
  }

  /** The pieces in which a server gets the text. The test reads none until more than 100 bytes have arrived. */
  async function piecesAt(server: Server): Promise<Buffer[]> {
    const accepted = once(server, 'secureConnection') as Promise<[TLSSocket]>;
    await sendBytewise(await portOf(server), TEXT);
    const [socket] = await accepted;
    await until(() => socket.readableLength > 100);
    const pieces: Buffer[] = [];
    await once(
      socket.on('data', (piece: Buffer) => pieces.push(piece)),
      'end',
    );
    expect(Buffer.concat(pieces)).toEqual(TEXT);
    return pieces;
  }

  test('are joined, and arrive whole and in order before the end', async () => {
    const server = createServer(own);
    boundRecords(server);
    expect((await piecesAt(server)).length).toBeLessThan(TEXT.length / 4);
  });

  test('are a buffer each in Node (control)', async () => {
    expect(await piecesAt(createServer(own))).toHaveLength(TEXT.length);
  });

  test('of many connections at once are read in several turns, and all of them arrive', async () => {
    const server = createServer(own);
    boundRecords(server);
    const sockets: TLSSocket[] = [];
    server.on('secureConnection', (socket: TLSSocket) => sockets.push(socket));
    const port = await portOf(server);
    const callers = await Promise.all(Array.from({ length: 12 }, () => corked(port, TEXT)));
    const texts = sockets.map((socket) => buffer(socket));
    for (const { raw } of callers) raw.end();
    expect(await readInFirstTurn(sockets)).toBeLessThan(7);
    expect(await Promise.all(texts)).toEqual(callers.map(() => TEXT));
  });

  test.each([
    ['that have no content count too, although Node does not tell of them', 0, true],
    ['of 300 bytes do not count, and make nobody wait (control)', 300, false],
  ])('%s', async (_, betweenBytes, someWait) => {
    const server = createServer({ ...own, minVersion: 'TLSv1.3' });
    boundRecords(server);
    const sockets: TLSSocket[] = [];
    server.on('secureConnection', (socket: TLSSocket) => sockets.push(socket.resume()));
    const port = await portOf(server);
    const sending: (() => void)[] = [];
    for (let i = 0; i < 12; i++) {
      const { raw, seal } = await updater({ port, greeted: sockets });
      // The last byte of a record's content says that it is data.
      const content = (at: number): Buffer => Buffer.alloc((at % 30 === 0 ? 300 : betweenBytes) + 1, 23);
      const records = Array.from({ length: someWait ? 901 : 91 }, (_, at) => seal(content(at), at));
      sending.push(() => raw.end(Buffer.concat(records)));
    }
    for (const send of sending) send();
    expect((await readInFirstTurn(sockets)) < 7).toBe(someWait);
    await until(() => sockets.every(({ readableEnded }) => readableEnded));
  });

  test.each([
    ['that renew keys count too, so that connections do not all bring a read full of them in one turn', 600, true],
    ['that renew keys a few times make nobody wait (control)', KEY_UPDATES_MAX, false],
  ])('%s', async (_, count, someWait) => {
    const server = createServer({ ...own, minVersion: 'TLSv1.3' });
    boundRecords(server);
    const sockets: TLSSocket[] = [];
    server.on('secureConnection', (socket: TLSSocket) => sockets.push(socket.resume()));
    const port = await portOf(server);
    const callers = [];
    for (let i = 0; i < 6; i++) callers.push(await updater({ port, greeted: sockets }));
    const updated = new Set<TLSSocket>();
    for (const socket of sockets) socket.on('keylog', () => updated.add(socket));
    for (const { update } of callers) update(count);
    while (updated.size === 0) await nextTurn();
    expect(updated.size).toBe(someWait ? 1 : 6);
    await until(() => updated.size === 6);
  });

  test('do not gather in a socket that is paused', async () => {
    const server = createServer(own);
    boundRecords(server);
    const accepted = once(server, 'secureConnection') as Promise<[TLSSocket]>;
    const { socket, raw } = await corked(await portOf(server), Buffer.alloc(0));
    const [paused] = await accepted;
    raw.setNoDelay().uncork();
    for (const byte of TEXT) {
      await new Promise((resolve) => socket.write(Buffer.of(byte), resolve));
      await nextTurn();
    }
    expect(paused.readableLength).toBeLessThan(TEXT.length / 2);
    raw.end();
    expect(await buffer(paused)).toEqual(TEXT);
  });

  test('are joined for the parser of HTTP/1, too', async () => {
    const pieces: Buffer[] = [];
    const server = createHttpsServer(own, (incoming) => incoming.on('data', (piece: Buffer) => pieces.push(piece)));
    boundParsing(server);
    const head = `POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${TEXT.length}\r\n\r\n`;
    await sendBytewise(await portOf(server), Buffer.concat([Buffer.from(head), TEXT]));
    await until(() => Buffer.concat(pieces).equals(TEXT));
    expect(pieces.length).toBeLessThan(TEXT.length / 4);
  });

  test('are joined at the port for gRPC, which answers the call in them', async () => {
    let pieces = 0;
    const identify = (socket: TLSSocket): unknown => socket.on('data', () => pieces++);
    const server = new GrpcServer({ routes: new Map([['/t/Echo', ECHO]]), tls, identify });
    const port = await server.listen('127.0.0.1', 0);
    cleanups.push(() => server.close(0));
    const hello = Buffer.concat([PREFACE, frame(FRAME.settings, 0, 0)]);
    const socket = await sendBytewise(port, Buffer.concat([hello, call(1, '/t/Echo'), request(1, TEXT)]));
    const answer: Buffer[] = [];
    socket.on('data', (piece: Buffer) => answer.push(piece));
    await until(() => Buffer.concat(answer).includes(TEXT));
    expect(pieces).toBeLessThan(TEXT.length / 4);
  });
});
