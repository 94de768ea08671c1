/** Goal: leases, users and roles cannot grow without end, and commands of version 1 keep their meaning. */
import { expect, test } from '@jest/globals';
import { KIND, rowKeys } from '../../../shared/kv/rows.ts';
import { count, USAGE_MAX, usageOf } from '../../../shared/kv/usage.ts';
import { Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { TestStore, utf8 } from '../../support/store.ts';

const YEAR = 365n * 86_400n;
const grant = (ID: bigint, TTL = YEAR): Request =>
  Request.fromPartial({ request: { $case: 'leaseGrant', value: { ID, TTL } } });
const RENEW = Request.fromPartial({ request: { $case: 'leaseKeepAlive', value: { ID: 1n } } });
const REVOKE = Request.fromPartial({ request: { $case: 'leaseRevoke', value: { ID: 1n } } });
const RIGHTS = [
  Request.fromPartial({ request: { $case: 'userAdd', value: { name: 'ann' } } }),
  Request.fromPartial({ request: { $case: 'roleAdd', value: { name: 'r' } } }),
  Request.fromPartial({ request: { $case: 'userGrantRole', value: { user: 'ann', role: 'r' } } }),
  Request.fromPartial({ request: { $case: 'roleGrantPermission', value: { name: 'r', perm: { key: utf8('k') } } } }),
];

test('a lease beyond the limit is refused, until another is revoked or over', () => {
  const store = new TestStore();
  store.grant(1, 100);
  count(store.rows, 'leases', USAGE_MAX.leases - 1);
  expect(() => store.grant(2, 1)).toThrow('too many leases');
  store.apply({ requests: [REVOKE] });
  store.grant(2, 1);
  expect(() => store.grant(3, 1)).toThrow('too many leases');
  store.advance(1_000);
  store.advance(1_000);
  store.grant(3, 1);
  expect(store.rows.count(KIND.lease)).toBe(1);
});

test.each([0, 1, 2, 3])('change %i of users and roles is refused at the limit, and changes nothing', (at) => {
  const [store, twin] = [new TestStore(), new TestStore()];
  for (const each of [store, twin]) {
    each.apply({ requests: RIGHTS.slice(0, at) });
    count(each.rows, 'rights', USAGE_MAX.rights - usageOf(each.rows)!.rights);
  }
  expect(store.apply({ requests: [RIGHTS[at]!] })).toMatchObject([{ error: 'too many users, roles and permissions' }]);
  expect(store.rows.equals(twin.rows)).toBe(true);
});

test('users and roles that are deleted give all their room back', () => {
  const store = new TestStore();
  expect(store.apply({ requests: RIGHTS }).map(({ error }) => error)).toEqual(['', '', '', '']);
  store.run({ $case: 'roleDelete', value: { role: 'r' } });
  store.run({ $case: 'userDelete', value: { name: 'ann' } });
  expect(usageOf(store.rows)).toEqual({ leases: 0, rights: 0 });
});

test('the first command of version 2 counts what those of version 1 have left', () => {
  const [older, newer] = [new TestStore(), new TestStore()];
  const requests = [...RIGHTS, grant(1n), grant(2n)];
  older.apply({ version: 1, requests });
  expect(older.rows.get(rowKeys.usage)).toBeUndefined();
  older.apply({ version: 2 });
  newer.apply({ version: 2, requests });
  expect(usageOf(older.rows)).toEqual(usageOf(newer.rows));
  // A learner may not have heard yet that all others know version 2.
  older.apply({ version: 1, requests: [REVOKE] });
  expect(usageOf(older.rows)?.leases).toBe(1);
});

test.each([
  ['a long lease that was renewed and revoked leaves no row', 2, 0],
  ['control: with version 1 it leaves one', 1, 1],
])('%s', (_, version, left) => {
  const store = new TestStore();
  store.apply({ version, requests: [grant(1n)] });
  store.apply({ version, elapsedMs: 500n, requests: [RENEW] });
  store.apply({ version, requests: [RENEW, REVOKE] });
  expect(store.rows.count(KIND.due)).toBe(left);
});

test('a long lease that was renewed ends at its new deadline', () => {
  const store = new TestStore();
  const advanceTo = (seconds: number): void => {
    while (store.head.clock < seconds * 1_000) store.advance(seconds * 1_000 - store.head.clock);
  };
  store.grant(1, 1_000);
  advanceTo(500);
  store.apply({ clock: 500_000n, elapsedMs: 1_000n, requests: [RENEW] });
  advanceTo(1_500);
  expect(store.rows.count(KIND.lease)).toBe(1);
  advanceTo(1_501);
  expect([store.rows.count(KIND.lease), store.rows.count(KIND.due)]).toEqual([0, 0]);
});
