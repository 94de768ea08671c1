/** Goal: without TLS a member neither listens nor calls beyond loopback, and has a secret. Method: settings, and a socket that is never connected. */
import { Socket } from 'node:net';
import { credentials } from '@grpc/grpc-js';
import { expect, test } from '@jest/globals';
import { learnerSettings } from '../../../services/learner/config.ts';
import { GuardedCredentials } from '../../../shared/rpc/guarded-credentials.ts';
import { membershipOf } from '../../../shared/rpc/membership-of.ts';
import type { Membership } from '../../../shared/rpc/membership.ts';
import { Metrics } from '../../../shared/process/telemetry/metrics.ts';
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
  return membershipOf(learnerSettings.parse({ ...LOCAL, ...changes }), self, metrics, silentLog, () => undefined);
}

test.each([
  [{ secret: undefined }, 'has no credential'],
  [{ listen: '0.0.0.0:7301' }, 'listen is 0.0.0.0:7301'],
  [{ listen: 'learner.test:7301', 'etcd.insecure': 'true' }, 'listen is learner.test:7301'],
  [{ http: '[::]:8301' }, 'http is [::]:8301'],
  [FAR_STORE, 'etcd.listen is 192.0.2.1:2379 without etcd.insecure'],
  [{ proposers: '1=192.0.2.1:7201' }, 'proposers has 192.0.2.1:7201'],
])('with %j it does not start, and says what to do', (changes, why) => {
  const refusal = { code: 'FAILED_PRECONDITION', message: expect.stringContaining(`${why}. Run synodctl init`) };
  expect(() => membershipWith(changes)).toThrow(expect.objectContaining(refusal));
});

test.each([{}, { ...FAR_STORE, 'etcd.insecure': 'true' }])('with %j it starts, and calls only loopback', (changes) => {
  expect(membershipWith(changes).towards('acceptor', 1).isLoopbackOnly).toBe(true);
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
