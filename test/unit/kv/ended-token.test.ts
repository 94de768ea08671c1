/**
 * Goal: a request has no effect once the token that it came with has ended. Method: a store on a log in memory, where one request is held
 * between its check and the log. Also: unauthenticated clients cost little.
 */
import { afterEach, expect, jest, test } from '@jest/globals';
import { hashToken } from '../../../services/learner/etcd/logins.ts';
import type { Change } from '#shared/kv/command.ts';
import { leaseService } from '../../../services/learner/etcd/lease.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { servedStore, StoreLog } from '../../support/store-log.ts';
import type { Call } from '#shared/wire/calls.ts';

const add = (name: string, hashedPassword: string): Change => ({
  $case: 'userAdd',
  value: { name, hashedPassword, password: '', options: undefined },
});
const makeRoot = (user: string): Change => ({ $case: 'userGrantRole', value: { user, role: 'root' } });
const ENABLE: Change = { $case: 'authEnable', value: {} };
const newPassword = (name: string): Change => ({
  $case: 'userChangePassword',
  value: { name, hashedPassword: 'new', password: '' },
});
const BEGINNING = [add('root', 'r'), makeRoot('root'), add('ann', 'a'), makeRoot('ann'), ENABLE];
const DELETE: Change = { $case: 'userDelete', value: { name: 'ann' } };
const OLD = 'revision of auth store is old';

let stop = (): void => undefined;
afterEach(() => {
  stop();
});

/** Ann asks for something, and root's changes reach the log after her request was checked, and before it. */
async function overtaken(request: Change, changes: readonly Change[], by = 'token'): Promise<unknown> {
  const { node } = await new StoreLog(new ManualClock()).join(1);
  stop = node.stop.bind(node);
  node.start();
  const submit = node.submit.bind(node);
  const asRoot = async (all: readonly Change[]): Promise<void> => {
    for (const each of all)
      await submit({ user: 'root', authRevision: BigInt(node.state.live.users.revision), request: each });
  };
  await asRoot([...BEGINNING, { $case: 'leaseGrant', value: { ID: 1n, TTL: 60n } }]);
  const [token, loginRevision] = ['random.0', BigInt(node.state.live.users.revision)];
  await submit({ user: 'ann', loginRevision, request: { $case: 'login', value: hashToken(token) } });
  node.submit = async (...checked) => {
    await asRoot(changes);
    return submit(...checked);
  };
  const store = servedStore(node);
  const call = {
    timeoutMs: 1_000,
    source: 'ann',
    caller: { name: 'client ann' },
    metadata: () => (by === 'token' ? token : undefined),
  } as unknown as Call;
  return store.change(call, request);
}

test.each<[string, Change[], string]>([
  ['its user got another password', [newPassword('ann')], OLD],
  ['its user was deleted', [DELETE], 'user name not found'],
  ['its user was deleted and made again', [DELETE, add('ann', 'b'), makeRoot('ann')], OLD],
  ['users were switched off and on', [{ $case: 'authDisable', value: {} }, ENABLE], OLD],
  ['its user lost the role', [{ $case: 'userRevokeRole', value: { name: 'ann', role: 'root' } }], 'permission denied'],
])('a request to manage users is refused if meanwhile %s', async (_, changes, reason) => {
  await expect(overtaken(add('eve', 'e'), changes)).rejects.toThrow(reason);
});

test.each<Change>([
  { $case: 'leaseRevoke', value: { ID: 1n } },
  { $case: 'compaction', value: { revision: 1n, physical: false } },
  { $case: 'authDisable', value: {} },
])('a token that ended meanwhile allows nothing else either (%#)', async (request) => {
  await expect(overtaken(request, [newPassword('ann')])).rejects.toThrow(OLD);
  await expect(overtaken(request, [])).resolves.toHaveProperty('revision');
});

test.each<[string, Change[], string]>([
  ['other users were changed', [add('bob', 'b'), newPassword('root')], 'token'],
  ['users were switched off', [newPassword('ann'), { $case: 'authDisable', value: {} }], 'token'],
  ['a user who shows a certificate got another password', [newPassword('ann')], 'certificate'],
])('control: it takes effect if meanwhile %s', async (_, changes, by) => {
  await expect(overtaken(add('eve', 'e'), changes, by)).resolves.toHaveProperty('revision');
});

test.each([
  ['an unauthenticated client that asks for all leases is refused before they are read (R14)', undefined, 0],
  ['a user has them read (control)', { name: 'client ann' }, 1],
])('%s', async (_, caller, reads) => {
  const { node } = await new StoreLog(new ManualClock()).join(1);
  stop = node.stop.bind(node);
  for (const request of BEGINNING) await node.submit({ request });
  const store = servedStore(node);
  const seen = jest.spyOn(node.state.live.leases, 'all');
  const { leaseLeases } = leaseService(store).handlers as { leaseLeases: (...given: unknown[]) => Promise<unknown> };
  const [{ status }] = await Promise.allSettled([
    leaseLeases({}, { timeoutMs: 1_000, source: 'a', caller, metadata: () => undefined }),
  ]);
  expect([status, seen.mock.calls.length]).toEqual([reads === 0 ? 'rejected' : 'fulfilled', reads]);
  seen.mockRestore();
});
