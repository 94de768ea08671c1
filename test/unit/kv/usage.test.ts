/** Goal: leases, users and roles cannot grow without end. Method: a store in memory that is filled up to its limits. */
import { expect, test } from '@jest/globals';
import { LEASES_MAX } from '#shared/kv/leases.ts';
import { KIND } from '#shared/kv/rows.ts';
import { USERS_BYTES_MAX } from '#shared/kv/users.ts';
import { requestOf, TestStore, utf8 } from '../../support/store.ts';

const FULL = 'too many users, roles and permissions';
const RIGHTS = [
  requestOf('userAdd', { name: 'ann' }),
  requestOf('roleAdd', { name: 'r' }),
  requestOf('userGrantRole', { user: 'ann', role: 'r' }),
  requestOf('roleGrantPermission', { name: 'r', perm: { key: utf8('k') } }),
];

/** Adds the largest user that fits, and returns the length of its password. */
function fillUsers(store: TestStore): number {
  for (let length = USERS_BYTES_MAX - 128; ; length -= 16) {
    const requests = [requestOf('userAdd', { name: 'large', hashedPassword: 'x'.repeat(length) })];
    if (store.apply({ requests })[0]!.error === '') return length;
    store.log.length = 0;
  }
}

test('a lease beyond the limit is refused, until another is revoked or over', () => {
  const store = new TestStore();
  for (let id = 1n; id <= LEASES_MAX; id++) store.state.live.leases.add({ id, ttl: 100, deadline: 100_000 });
  expect(() => store.grant(-1, 1)).toThrow('too many leases');
  store.run({ $case: 'leaseRevoke', value: { ID: 1n } });
  store.grant(-1, 1);
  expect(() => store.grant(-2, 1)).toThrow('too many leases');
  store.advance(1_000);
  store.advance(1_000);
  store.grant(-2, 1);
});

test.each([0, 1, 2, 3])('change %i of users and roles is refused at the limit, and changes nothing', (at) => {
  const [store, twin] = [new TestStore(), new TestStore()];
  for (const each of [store, twin]) {
    each.apply({ requests: RIGHTS.slice(0, at) });
    fillUsers(each);
  }
  expect(store.apply({ requests: [RIGHTS[at]!] })).toMatchObject([{ error: FULL }]);
  expect(store.rows.saved.equals(twin.rows.saved)).toBe(true);
  store.restart();
  expect(store.apply({ requests: [RIGHTS[at]!] })).toMatchObject([{ error: FULL }]);
});

test('users and roles that are deleted give all their room back', () => {
  const store = new TestStore();
  expect(store.apply({ requests: RIGHTS }).map(({ error }) => error)).toEqual(['', '', '', '']);
  store.run({ $case: 'roleDelete', value: { role: 'r' } });
  store.run({ $case: 'userDelete', value: { name: 'ann' } });
  expect([store.rows.count(KIND.user), store.rows.count(KIND.role)]).toEqual([0, 0]);
  expect(fillUsers(store)).toBe(fillUsers(new TestStore()));
});
