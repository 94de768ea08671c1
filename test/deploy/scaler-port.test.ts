/** Goal: only an acceptor asks whether it may stop, and it believes only an operator. Method: port and hook, on loopback. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { IncomingMessage, Server } from 'node:http';
import { request } from 'node:https';
import { connect } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { issue } from '../../services/cli/cert/authority.ts';
import type { Pair } from '../../services/cli/cert/authority.ts';
import { PAUSE_MS, towardsOperator, waitToStop } from '../../services/scaler/hook.ts';
import { serverOf } from '../../services/scaler/port.ts';
import type { ScalerTls } from '../../services/scaler/port.ts';
import { Identities } from '../../shared/rpc/tls/identity.ts';
import { authorityOf, rightPair, WRONG } from '../hostile/certificates.ts';
import { ManualClock } from '../support/manual-clock.ts';
import { silentLog } from '../support/silent-log.ts';
import { until } from '../support/until.ts';

const CLUSTER = 'test';
const identities = new Identities(CLUSTER);
const dir = mkdtempSync(join(tmpdir(), 'synod-scaler-'));
let authority: Pair;
let server: Server | undefined;
let files = 0;

beforeAll(async () => {
  authority = await authorityOf(CLUSTER);
});
afterEach(() => server?.close().closeAllConnections());
afterAll(() => rmSync(dir, { recursive: true }));

const right = (name: string): Promise<Pair> => rightPair(authority, CLUSTER, name);

function fileOf(content: string): string {
  const file = join(dir, String(files++));
  writeFileSync(file, content);
  return file;
}

/** `revoked`: the path of an id. */
function filesOf({ certificate, key }: Pair, revoked = 'client/old'): ScalerTls['files'] {
  const ca = `${authority.certificate}\nRevoked: spiffe://${CLUSTER}/${revoked}\n`;
  return { cert: fileOf(certificate), key: fileOf(key), ca: fileOf(ca) };
}

/** A scaler that lets everybody go, once `decided` resolves. */
async function scalerWith(own: ScalerTls['files'], decided?: Promise<unknown>) {
  const asked: number[] = [];
  const mayStop = async (id: number) => {
    asked.push(id);
    await decided;
    return { kind: 'go' } as const;
  };
  server = serverOf({ trouble: undefined, mayStop }, { files: own, identities }, silentLog);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { asked, port: (server.address() as AddressInfo).port };
}

/** The hook of acceptor 1, whose pauses pass at once. */
function hook(port: number, own: ScalerTls['files']): Promise<string | undefined> {
  class HastyClock extends ManualClock {
    override after(ms: number, callback: () => void): () => void {
      if (ms === PAUSE_MS) setImmediate(() => this.advance(ms));
      return super.after(ms, callback);
    }
  }
  const secure = towardsOperator(own, identities);
  return waitToStop({ host: '127.0.0.1', port: String(port), id: '1', secure }, new HastyClock());
}

async function ask(port: number, path: string, pair?: Pair, more = {}): Promise<string> {
  const tls = { cert: pair?.certificate, key: pair?.key, rejectUnauthorized: false, ...more };
  const sent = request({ host: '127.0.0.1', port, path, method: 'POST', agent: false, ...tls });
  const [response] = (await once(sent.end(), 'response')) as [IncomingMessage];
  return `${String(response.statusCode)} ${(await text(response)).trim()}`;
}

test.each(['acceptor', 'acceptor/1'])('the hook of acceptor 1 is let go with the certificate of %s', async (name) => {
  const { port, asked } = await scalerWith(filesOf(await right('operator/scaler')));
  expect([await hook(port, filesOf(await right(name))), asked]).toEqual([undefined, [1]]);
});

test("the hook believes a scaler of the clients' own authority", async () => {
  const people = await authorityOf(CLUSTER);
  const { port } = await scalerWith(filesOf(await rightPair(people, CLUSTER, 'operator/scaler')));
  const own = filesOf(await right('acceptor'));
  expect(await hook(port, { ...own, clientsCa: fileOf(people.certificate) })).toBeUndefined();
  // The control.
  expect(await hook(port, own)).toMatch(/^the scaler does not answer: .*unable to verify/);
});

test('the hook tries again if its files cannot be used', async () => {
  const { port } = await scalerWith(filesOf(await right('operator/scaler')));
  const pair = await right('acceptor');
  const own = filesOf({ ...pair, key: (await right('acceptor')).key });
  const answer = hook(port, own);
  // The first question fails before the second connects.
  let connections = 0;
  server?.on('connection', () => {
    if (++connections === 2) writeFileSync(own.key!, pair.key);
  });
  expect([await answer, connections > 1]).toEqual([undefined, true]);
});

test('nobody but that acceptor is heard, and probes need no certificate', async () => {
  const { port, asked } = await scalerWith(filesOf(await right('operator/scaler'), 'acceptor'));
  const refusal = (pair?: Pair): Promise<string> => ask(port, '/may-stop/1', pair);
  expect(await refusal()).toBe('403 only acceptor 1 may ask this: it showed no certificate');
  for (const name of ['acceptor/2', 'proposer/1', 'learner/1', 'operator/ann', 'client/app', 'reader/grafana'])
    expect(await refusal(await right(name))).toMatch(new RegExp(`^403 .*is of ${name.replace('/', ' ')}$`));
  expect(await refusal(await right('acceptor'))).toMatch(/^403 .*all acceptors, and revoked$/);
  for (const { make, why } of Object.values(WRONG))
    expect(await refusal(await make(authority, CLUSTER, 'acceptor/1'))).toMatch(why);
  const own = await right('acceptor/1');
  await expect(ask(port, '/may-stop/1', own, { maxVersion: 'TLSv1.2' })).rejects.toThrow();
  expect([asked, await ask(port, '/livez'), await ask(port, '/readyz')]).toEqual([[], '200 ok', '200 ok']);
  // The control.
  expect([await refusal(own), asked]).toEqual(['200 ok', [1]]);
});

test.each([
  ['a member', 'learner/1', undefined, 'its certificate is of learner 1, no operator'],
  ['a revoked scaler', 'operator/scaler', 'operator/scaler', 'its certificate is revoked'],
])('the hook does not believe %s', async (_, name, revoked, why) => {
  const { port, asked } = await scalerWith(filesOf(await right(name)));
  expect(await hook(port, filesOf(await right('acceptor'), revoked))).toMatch(`the scaler does not answer: ${why}`);
  expect(asked).toEqual([]);
});

test('the hook does not believe a server without TLS', async () => {
  server = createServer((_, response) => response.end('ok'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  expect(await hook(port, filesOf(await right('acceptor')))).toMatch('the scaler does not answer: ');
});

test.each<readonly [string, boolean]>([
  ['a flood of strangers does not push out the question of an acceptor', false],
  // Only Linux has further loopback addresses by itself.
  ...(process.platform === 'linux' ? [['nor does that of another pod with the same certificate', true] as const] : []),
])('%s', async (_, isOfPod) => {
  let decide = (_value?: unknown): void => undefined;
  const decided = new Promise((resolve) => (decide = resolve));
  const { port, asked } = await scalerWith(filesOf(await right('operator/scaler')), decided);
  const pair = await right('acceptor');
  const flooder = isOfPod ? { localAddress: '127.0.0.2', cert: pair.certificate, key: pair.key } : {};
  const answer = ask(port, '/may-stop/1', pair).catch(() => 'pushed out');
  await until(() => asked.length === 1);
  // Each asks, so that it does not give way as an idle one, and stays.
  for (let i = 0; i < 70; i++) {
    const options = { host: '127.0.0.1', port, rejectUnauthorized: false, ...flooder };
    const socket = connectTls(options);
    socket.on('error', () => undefined).write('GET /livez HTTP/1.1\r\nhost: x\r\n\r\n');
    await once(socket, 'data');
  }
  decide();
  expect(await answer).toBe('200 ok');
});

// Only Linux has further loopback addresses by itself.
(process.platform === 'linux' ? test : test.skip)(
  'a certificate with most connections gives way before a probe, also to unfinished handshakes from ten addresses',
  async () => {
    const { port } = await scalerWith(filesOf(await right('operator/scaler')));
    const { certificate: cert, key } = await right('acceptor/1');
    const options = { host: '127.0.0.1', port, rejectUnauthorized: false };
    const alive = async (socket: Socket): Promise<boolean> => {
      socket.on('error', () => undefined).write('GET /livez HTTP/1.1\r\nhost: x\r\n\r\n');
      return new Promise((resolve) => socket.once('data', () => resolve(true)).once('close', () => resolve(false)));
    };
    server!.keepAliveTimeout = 0;
    const own: Socket[] = [];
    while (own.length < 60) {
      own.push(connectTls({ ...options, cert, key }));
      expect(await alive(own.at(-1)!)).toBe(true);
    }
    const accepted = async (localAddress: string): Promise<Socket> => {
      const socket = connect({ ...options, localAddress }).on('error', () => undefined);
      await Promise.all([once(server!, 'connection'), once(socket, 'connect')]);
      return socket;
    };
    const probe = await accepted('127.0.0.1');
    const others: Socket[] = [];
    for (let i = 2; i < 12; i++) others.push(await accepted(`127.0.0.${i}`));
    const isAlive = !probe.destroyed && (await alive(connectTls({ ...options, socket: probe })));
    for (const socket of others) socket.destroy();
    expect(isAlive).toBe(true);
    // 71 connections have come for 64 places.
    await until(() => own.filter(({ destroyed }) => destroyed).length === 7);
  },
);

test('the scaler does not start with a certificate that is only for clients', async () => {
  await expect(scalerWith(filesOf(await right('operator/ann')))).rejects.toThrow(
    'lacks the extended key usage serverAuth',
  );
});

test.each([
  ['the scaler warns that its certificate expires within 14 days', 13, 1],
  ['control: not earlier', 15, 0],
])('%s', async (_, days, count) => {
  const pair = await issue(authority, { cluster: CLUSTER, name: 'operator/scaler', days });
  const said: string[] = [];
  const log = { ...silentLog, warn: (_fields: object, text: string) => void said.push(text) };
  const mayStop = () => Promise.resolve({ kind: 'go' } as const);
  server = serverOf({ trouble: undefined, mayStop }, { files: filesOf(pair), identities }, log);
  expect(said).toEqual(Array(count).fill(expect.stringMatching(/^the scaler's certificate .* within 14 days/)));
});
