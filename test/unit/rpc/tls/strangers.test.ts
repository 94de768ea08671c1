/**
 * Goal: Node never converts a certificate that no authority has signed, because that can lose memory. Method: a server
 * with the options of a member, and real handshakes on loopback.
 */
import { X509Certificate, createPrivateKey } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, createServer } from 'node:tls';
import type { ConnectionOptions, TLSSocket } from 'node:tls';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { issue, makeAuthority } from '#shared/ops/cert/authority.ts';
import type { Pair } from '#shared/ops/cert/authority.ts';
import { makePair } from '#shared/ops/cert/x509.ts';
import { TlsMembership } from '#shared/rpc/tls/membership.ts';
import type { TlsConfig } from '#shared/rpc/tls/membership.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { silentLog } from '../../../support/silent-log.ts';
import { makeCertificate, ODD_USAGE } from '../../../support/localhost-certificate.ts';

const cluster = 'shop';
let authority: Pair;
let folder: string;
const warnings: object[] = [];
const file = (name: string): string => join(folder, name);

beforeAll(async () => {
  authority = await makeAuthority({ cluster });
  folder = mkdtempSync(join(tmpdir(), 'synod-tls-'));
  const own = await issue(authority, { cluster, name: 'acceptor/1' });
  writeFileSync(file('ca'), authority.certificate);
  writeFileSync(file('cert'), own.certificate);
  writeFileSync(file('key'), own.key);
});
afterAll(() => {
  rmSync(folder, { recursive: true });
});

/** What a member makes of each caller, and whether Node converted its certificate. Later ones offer the session of the first, in vain. */
async function visit(callers: readonly ConnectionOptions[], settings: Partial<TlsConfig> = {}) {
  const membership = new TlsMembership(
    {
      ...{ 'tls.ca': file('ca'), 'tls.cert': file('cert'), 'tls.key': file('key'), 'tls.clients.ca': undefined },
      ...{ 'tls.clients': 'certificate', 'tls.id': 'spiffe://{cluster}/{role}/{id}', ...settings },
    },
    {
      self: { cluster, role: 'acceptor', id: 1 } as Header,
      log: { ...silentLog, warn: (fields, text) => void warnings.push({ ...fields, text }) },
      onRenewed: () => undefined,
    },
  );
  const { pages } = membership;
  const server = createServer(pages.tls()).listen(0, '127.0.0.1').unref();
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const seen = [];
  let session: Buffer | undefined;
  for (const caller of callers) {
    const client = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, session, ...caller }).resume();
    const ticket = session === undefined ? (once(client, 'session') as Promise<[Buffer]>) : [session];
    const [socket] = (await once(server, 'secureConnection')) as [TLSSocket];
    const spies = [jest.spyOn(socket, 'getPeerCertificate'), jest.spyOn(socket, 'getPeerX509Certificate')];
    expect(socket.isSessionReused()).toBe(false);
    const verdict = pages.whyNot(socket) ?? 'known';
    seen.push({ verdict, isConverted: spies.some(({ mock }) => mock.calls.length > 0) });
    [session] = await ticket;
    client.destroy();
    socket.destroy();
  }
  server.close();
  membership.close();
  return seen;
}

test.each(['certificate', 'anybody'] as const)(
  'with tls.clients %s, the certificate of a stranger is refused unread',
  async (clients) => {
    const refused = { verdict: expect.stringMatching(/^its certificate is not valid here/), isConverted: false };
    expect(await visit([makeCertificate(ODD_USAGE)], { 'tls.clients': clients })).toEqual([refused]);
  },
);

test('a certificate of the authority is read (control), and its session ticket does not stand in for it', async () => {
  const { certificate: cert, key } = await issue(authority, { cluster, name: 'client/app' });
  const known = { verdict: 'known', isConverted: true };
  expect(await visit([{ cert, key }, {}])).toMatchObject([known, { verdict: 'it showed no certificate' }]);
});

test('a caller without a certificate is known as such, also if it offers a session ticket', async () => {
  const none = { verdict: 'it showed no certificate' };
  expect(await visit([{}, {}])).toMatchObject([none, none]);
  const anybody = { verdict: 'known' };
  expect(await visit([{}, {}], { 'tls.clients': 'anybody' })).toMatchObject([anybody, anybody]);
});

test('a member logs a certificate that it refuses, but not a caller without one', async () => {
  const { certificate: cert, key } = await issue(await makeAuthority({ cluster }), { cluster, name: 'client/app' });
  warnings.length = 0;
  const member = await issue(authority, { cluster, name: 'learner/1' });
  await visit([{}, { cert, key }, { cert: member.certificate, key: member.key }]);
  const [peer, has] = [expect.stringMatching(/^127\.0\.0\.1:/), (text: string) => expect.stringContaining(text)];
  expect(warnings).toEqual([
    { peer, why: has('its authority is not trusted here'), text: has('that is not valid') },
    { peer, why: has('is of learner 1'), text: has('of a trusted authority') },
  ]);
});

test('a certificate of an authority whose root is missing is not taken for none', async () => {
  const signer = { certificate: new X509Certificate(authority.certificate), key: createPrivateKey(authority.key) };
  const [from, until] = [new Date(Date.now() - 60_000), new Date(Date.now() + 86_400_000)];
  const content = { subject: [cluster, 'between'], uri: 'spiffe://shop', hosts: [], from, until } as const;
  const between = await makePair({ ...content, use: 'authority' }, signer);
  writeFileSync(file('between'), between.certificate);
  const { certificate: cert, key } = await issue(between, { cluster, name: 'client/app' });
  expect(await visit([{ cert, key }], { 'tls.clients.ca': file('between'), 'tls.clients': 'anybody' })).toMatchObject([
    { verdict: 'its certificate is not valid here: UNABLE_TO_GET_ISSUER_CERT' },
  ]);
});
