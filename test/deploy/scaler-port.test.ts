/** Goal: only an acceptor asks whether it may stop, and it believes only an operator. Method: port and hook, on loopback. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { issue } from '#shared/ops/cert/authority.ts';
import type { Pair } from '#shared/ops/cert/authority.ts';
import { PAUSE_MS, operatorHandshake, waitToStop } from '../../services/scaler/hook.ts';
import { serverOf } from '../../services/scaler/server.ts';
import type { ScalerTls } from '../../services/scaler/server.ts';
import type { HttpServer } from '#shared/rpc/http.ts';
import { Identities } from '#shared/rpc/tls/identity.ts';
import { authorityOf, rightPair, WRONG } from '../support/certificates.ts';
import { ManualClock } from '../support/manual-clock.ts';
import { silentLog } from '../support/silent-log.ts';

const CLUSTER = 'test';
const identities = new Identities(CLUSTER);
const dir = mkdtempSync(join(tmpdir(), 'synod-scaler-'));
let authority: Pair;
let server: HttpServer | undefined;
let files = 0;

beforeAll(async () => {
  authority = await authorityOf(CLUSTER);
});
afterEach(() => server?.close());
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

/** A scaler that lets everybody go. */
async function scalerWith(own: ScalerTls['files']) {
  const asked: number[] = [];
  const mayStop = async (id: number) => {
    asked.push(id);
    return { kind: 'go' } as const;
  };
  server = serverOf({ trouble: undefined, mayStop }, { files: own, identities }, silentLog);
  await server.listen({ host: '127.0.0.1', port: 0 }, '--http');
  return { asked, port: server.port };
}

/** The hook of acceptor 1, whose pauses pass at once. */
function hook(port: number, own: ScalerTls['files'], onPause?: () => void): Promise<string | undefined> {
  class HastyClock extends ManualClock {
    override after(ms: number, callback: () => void): () => void {
      if (ms === PAUSE_MS)
        setImmediate(() => {
          onPause?.();
          this.advance(ms);
        });
      return super.after(ms, callback);
    }
  }
  const secure = operatorHandshake(own, identities);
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
  let pauses = 0;
  const answer = await hook(port, own, () => {
    pauses++;
    writeFileSync(own.key!, pair.key);
  });
  expect([answer, pauses]).toEqual([undefined, 1]);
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
  const server = createServer((_, response) => response.end('ok'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  expect(await hook(port, filesOf(await right('acceptor')))).toMatch('the scaler does not answer: ');
  server.close();
});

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
