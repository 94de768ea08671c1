/** Goal: without TLS a member neither listens nor calls beyond loopback, and has a secret. Method: settings, and a socket that is never connected. */
import { Socket } from 'node:net';
import { credentials } from '@grpc/grpc-js';
import { expect, test } from '@jest/globals';
import { learnerSettings } from '../../../services/learner/config.ts';
import { GuardedCredentials } from '#shared/rpc/guarded-credentials.ts';
import { createMembership } from '#shared/rpc/create-membership.ts';
import type { Membership } from '#shared/rpc/membership.ts';
import { StoreListeners } from '#shared/rpc/store-listeners.ts';
import { Metrics } from '#shared/process/telemetry/metrics.ts';
import { SECRET } from '../../support/secret.ts';
import { silentLog } from '../../support/silent-log.ts';

const LOCAL = {
  ...{ cluster: 'c', id: '1', data: 'unused', secret: SECRET, listen: '127.0.0.1:7301' },
  ...{ acceptors: '1-3=127.0.0.*:7101', proposers: '1=localhost:7201', learners: '1=[::1]:7301' },
};
const FAR_STORE = { 'etcd.listen': '192.0.2.1:2379' };

function membershipWith(changes: Record<string, string | undefined>): Membership {
  const self = { cluster: 'c', configuration: '', role: 'learner', id: 1, incarnation: undefined } as const;
  const metrics = new Metrics({ role: 'learner', id: 1, isEmbedded: true });
  return createMembership(learnerSettings.parse({ ...LOCAL, ...changes }), self, metrics, silentLog, () => undefined);
}

function doorsWith(changes: Record<string, string>): StoreListeners {
  return new StoreListeners(
    learnerSettings.parse({ ...LOCAL, ...changes }),
    membershipWith({}),
    silentLog,
    () => undefined,
  );
}

test.each([
  [{ secret: undefined }, 'has no credential'],
  [{ listen: '0.0.0.0:7301' }, 'listen is 0.0.0.0:7301'],
  [{ listen: 'learner.test:7301', 'etcd.insecure': 'true' }, 'listen is learner.test:7301'],
  [{ http: '[::]:8301' }, 'http is [::]:8301'],
  [{ proposers: '1=192.0.2.1:7201' }, 'proposers has 192.0.2.1:7201'],
])('with %j it does not start, and says what to do', (changes, why) => {
  const refusal = { code: 'FAILED_PRECONDITION', message: expect.stringContaining(`${why}. Run synodctl init`) };
  expect(() => membershipWith(changes)).toThrow(expect.objectContaining(refusal));
});

test.each([
  [FAR_STORE, 'etcd.listen has 192.0.2.1:2379, which is beyond loopback'],
  [{ 'etcd.listen': '127.0.0.1:2379,http://192.0.2.1:2379' }, 'etcd.listen has 192.0.2.1:2379'],
  [{ 'etcd.listen': '127.0.0.1:2379', 'etcd.metrics.listen': 'http://0.0.0.0:2381' }, 'etcd.metrics.listen has'],
  [{ 'etcd.listen': 'https://127.0.0.1:2379' }, 'has no certificate'],
  [{ 'etcd.listen': 'unix://etcd.sock' }, 'must be HOST:PORT'],
  [{ 'etcd.cert': 'a', 'etcd.key': 'b' }, 'etcd.cert needs etcd.ca'],
  [{ 'etcd.ca': 'a' }, 'etcd.ca needs etcd.cert'],
  [{ 'etcd.ciphers': 'TLS_RSA_WITH_RC4_128_SHA' }, 'must be names of suites'],
])('stores are not served with %j', (changes, why) => {
  expect(() => doorsWith(changes)).toThrow(why);
});

test('with etcd.insecure, a store is served beyond loopback without TLS', () => {
  expect(doorsWith({ ...FAR_STORE, 'etcd.insecure': 'true' }).schemeAt({ scheme: undefined })).toBe('http');
});

test('it starts on loopback, and calls only loopback', () => {
  expect(membershipWith({}).towards('acceptor', 1).isLoopbackOnly).toBe(true);
});

test.each([`${SECRET},${SECRET}`, 'anybody', 'with spaces in the secret'])('%j is no secret', (secret) => {
  expect(() => membershipWith({ secret })).toThrow('must be one secret');
});

test('a name that leads to another machine is sent nothing', async () => {
  const guarded = new GuardedCredentials(credentials.createInsecure(), { isLoopbackOnly: true });
  const connect = (remoteAddress: string): Promise<unknown> =>
    guarded
      ._createSecureConnector({ path: 'acceptor.test:7101' }, {})
      .connect(Object.defineProperty(new Socket(), 'remoteAddress', { value: remoteAddress }));
  await expect(connect('192.0.2.1')).rejects.toThrow('192.0.2.1 is beyond loopback');
  await expect(connect('127.0.0.2')).resolves.toMatchObject({ secure: false });
});
