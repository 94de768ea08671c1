/** Goal: a revoked certificate is of no use, in either direction, also on connections that are open. Method: two members, and their files. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls, createServer } from 'node:tls';
import type { TLSSocket } from 'node:tls';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { issue, makeAuthority } from '#shared/ops/cert/authority.ts';
import type { Pair } from '#shared/ops/cert/authority.ts';
import { messageOf } from '#shared/base/errors.ts';
import { Channel } from '#shared/rpc/link/channel.ts';
import { serve } from '#shared/rpc/serve.ts';
import { SPIFFE_IDS } from '#shared/rpc/tls/identity.ts';
import { MEMBERS_PORT, TlsMembership } from '#shared/rpc/tls/membership.ts';
import { revokedIn } from '#shared/rpc/tls/revoked.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { silentLog } from '../support/silent-log.ts';
import { until } from '../support/until.ts';
import { CLUSTER, headerOf } from './roles.ts';

let authority: Pair;
let folder: string;
const closing: (() => unknown)[] = [];
beforeEach(async () => {
  authority = await makeAuthority({ cluster: CLUSTER });
  folder = mkdtempSync(join(tmpdir(), 'synod-revoked-'));
});
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
  rmSync(folder, { recursive: true });
});

async function acceptor(id: number) {
  const name = `acceptor/${id}`;
  const pair = await issue(authority, { cluster: CLUSTER, name, hosts: ['localhost'] });
  const write = (end: string, text: string): string => {
    writeFileSync(join(folder, `${id}.${end}`), text);
    return join(folder, `${id}.${end}`);
  };
  const ca = write('ca', authority.certificate);
  let renewals = 0;
  const membership = new TlsMembership(
    {
      ...{ 'tls.ca': ca, 'tls.cert': write('crt', pair.certificate), 'tls.key': write('key', pair.key) },
      ...{ 'tls.clients.ca': undefined, 'tls.clients': 'anybody', 'tls.id': SPIFFE_IDS },
    },
    { self: headerOf(name), log: silentLog, onRenewed: () => renewals++ },
  );
  closing.push(() => membership.close());
  const revoke = async (what: string): Promise<void> => {
    const before = renewals;
    appendFileSync(ca, `Revoked: ${what}\n`);
    await membership.certificates.reread();
    await until(() => renewals > before);
  };
  return { membership, revoke, serial: new X509Certificate(pair.certificate).serialNumber };
}

/** Acceptor 2 calls acceptor 1, which has no such method: UNIMPLEMENTED says that the call has arrived. */
async function twoAcceptors() {
  const [server, caller] = [await acceptor(1), await acceptor(2)];
  const port = server.membership.ports({ host: '127.0.0.1', port: 0 }).find(({ facing }) => facing === 'roles');
  const served = await serve({ address: '', facing: 'roles', ...port, services: [], log: silentLog });
  closing.push(() => served.close(0));
  const address = served.address.replace(/\d+$/, (number) => String(Number(number) - MEMBERS_PORT));
  const dial = () => {
    const connection = new Channel(address, caller.membership.towards('acceptor', 1));
    closing.push(() => connection.close());
    const call = () =>
      connection
        .unary(AcceptorServiceService.status, { header: undefined }, { timeoutMs: 300_000 })
        .catch((error: unknown) => `${(error as { code: string }).code} ${messageOf(error)}`);
    return { connection, call };
  };
  return { server, caller, dial };
}

test.each([
  ['server', 'id'],
  ['server', 'serial number'],
  ['caller', 'id'],
  ['caller', 'serial number'],
] as const)(
  'a %s that revokes the other side by its %s closes the connection, and takes no new one',
  async (side, by) => {
    const { server, caller, dial } = await twoAcceptors();
    const [own, other, id] = side === 'server' ? [server, caller, 2] : [caller, server, 1];
    const open = dial();
    expect(await open.call()).toMatch(/^UNIMPLEMENTED/);
    // The control: the certificates of others.
    await own.revoke(by === 'id' ? `spiffe://${CLUSTER}/acceptor/${id}0` : `serial ${other.serial}0`);
    expect([open.connection.isUp, await open.call()]).toEqual([true, expect.stringMatching(/^UNIMPLEMENTED/)]);
    await own.revoke(by === 'id' ? `spiffe://${CLUSTER}/acceptor/${id}` : `serial 00:${other.serial.toLowerCase()}`);
    await until(() => !open.connection.isUp);
    expect(await dial().call()).toMatch(side === 'caller' ? /^UNAVAILABLE.*is revoked/ : /^UNAVAILABLE/);
  },
);

test('a revocation holds although the new files cannot be used', async () => {
  const { membership } = await acceptor(1);
  const { certificates } = membership;
  rmSync(join(folder, '1.key'));
  await certificates.reread();
  expect(certificates.isOwnRevoked).toBe(false);
  appendFileSync(join(folder, '1.ca'), `Revoked: nonsense\nRevoked: spiffe://${CLUSTER}/acceptor/1\n`);
  await certificates.reread();
  await until(() => certificates.isOwnRevoked);
});

test('a revoked client is told why, and does not count as one without a certificate', async () => {
  const { membership, revoke } = await acceptor(1);
  const { pages } = membership;
  const server = createServer(pages.tls()).listen(0, '127.0.0.1');
  closing.push(() => server.close());
  await once(server, 'listening');
  const { certificate: cert, key } = await issue(authority, { cluster: CLUSTER, name: 'client/app' });
  const whyNot = async (): Promise<string | undefined> => {
    const { port } = server.address() as AddressInfo;
    const client = connectTls({ host: '127.0.0.1', port, cert, key, rejectUnauthorized: false });
    closing.push(() => client.destroy());
    client.on('error', () => undefined);
    const [socket] = (await once(server, 'secureConnection')) as [TLSSocket];
    return pages.whyNot(socket.on('error', () => undefined));
  };
  expect(await whyNot()).toBeUndefined();
  await revoke(`spiffe://${CLUSTER}/client/app`);
  expect(await whyNot()).toBe('its certificate, of client app, is revoked');
});

test.each([
  'Revoked: acceptor/3',
  'revoked: serial 0A',
  'Revoke spiffe://a/acceptor/3',
  'Revoked: serial 0A-----BEGIN',
])('the line "%s" is refused, and not skipped', (line) => {
  expect(() => revokedIn(`# Ours\n${line}\n`, 'ca.crt')).toThrow(/^line 2 of ca.crt is malformed/);
  expect(revokedIn('# Ours\r\nRevoked: serial 0A\r\n', 'ca.crt')).toEqual(['Revoked: serial A']);
});

test.each(['latin1', 'utf8'] as const)(
  'a line after a byte order mark counts, in a file that is read as %s',
  (encoding) => {
    const text = Buffer.from('\uFEFFRevoked: serial 0A\r\n').toString(encoding);
    expect(revokedIn(text, 'ca.crt')).toEqual(['Revoked: serial A']);
  },
);
