/**
 * Goal: an ordinary mistake in the settings of a store's port gives no caller more rights. Method: a learner's
 * certificates, and a socket that is never connected.
 */
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TLSSocket } from 'node:tls';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { learnerSettings } from '../../../services/learner/config.ts';
import { StoreListeners } from '#shared/rpc/store-listeners.ts';
import { TlsMembership } from '#shared/rpc/tls/membership.ts';
import { KVService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { STORE_RIGHTS } from '#shared/wire/store-rights.ts';
import { authorityOf, rightPair } from '../../support/certificates.ts';
import { silentLog } from '../../support/silent-log.ts';

const folder = mkdtempSync(join(tmpdir(), 'synod-store-listeners-'));
const [ca, cert, key] = [join(folder, 'ca'), join(folder, 'cert'), join(folder, 'key')];
const SETTINGS = {
  ...{ cluster: 'c', id: '1', data: 'unused', listen: '127.0.0.1:7301' },
  ...{ acceptors: '1-3=127.0.0.*:7101', proposers: '1=localhost:7201', learners: '1=[::1]:7301' },
  ...{ 'tls.ca': ca, 'tls.cert': cert, 'tls.key': key },
};
const authority = authorityOf('c');
let membership: TlsMembership;

beforeAll(async () => {
  const own = await rightPair(await authority, 'c', 'learner/1');
  writeFileSync(ca, (await authority).certificate);
  writeFileSync(cert, own.certificate);
  writeFileSync(key, own.key);
  const self = { cluster: 'c', configuration: '', role: 'learner', id: 1, incarnation: undefined } as const;
  membership = new TlsMembership(learnerSettings.parse(SETTINGS), { self, log: silentLog, onRenewed: () => undefined });
});

afterAll(() => {
  membership.close();
  rmSync(folder, { recursive: true });
});

function doorsWith(changes: Record<string, string>): StoreListeners {
  return new StoreListeners(learnerSettings.parse({ ...SETTINGS, ...changes }), membership, silentLog, () => undefined);
}

test('etcd.insecure for the metrics does not open a store whose address has no scheme', () => {
  const metrics = { 'etcd.metrics.listen': 'http://0.0.0.0:2381', 'etcd.insecure': 'true' };
  expect(() => doorsWith({ ...metrics, 'etcd.listen': '192.0.2.1:2379' })).toThrow('write https:// before it');
  for (const scheme of ['http', 'https'])
    expect(() => doorsWith({ ...metrics, 'etcd.listen': `${scheme}://192.0.2.1:2379` })).not.toThrow();
});

test("with the cluster's authority as etcd.ca, its readers still cannot write", async () => {
  const doors = doorsWith({ 'etcd.cert': cert, 'etcd.key': key, 'etcd.ca': ca });
  const door = doors.at({ host: '127.0.0.1', port: 2379, scheme: undefined });
  const roleAt = async (name: string, { path }: { path: string }): Promise<string | undefined> => {
    const shown = new X509Certificate((await rightPair(await authority, 'c', name)).certificate).toLegacyObject();
    const socket = Object.assign(new Socket(), { authorized: true, getPeerCertificate: () => shown });
    const identity = door.port.secured?.identify(socket as unknown as TLSSocket);
    return door.admit({ path, identity, peer: '', metadata: () => undefined }, STORE_RIGHTS)?.role;
  };
  await expect(roleAt('reader/ann', KVService.range)).resolves.toBe('reader');
  await expect(roleAt('reader/ann', KVService.put)).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
  await expect(roleAt('operator/ann', KVService.put)).resolves.toBe('client');
  doors.close();
});
