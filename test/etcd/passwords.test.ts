/** Passwords are kept and checked as in etcd, so that users can move between the two. */
import { scryptSync } from 'node:crypto';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { AuthService as Auth } from '#shared/wire/gen-store/etcd/rpc.ts';
import { MemoryCall } from '../support/calls.ts';
import { Peer } from '../support/etcd-peer.ts';
import { LocalStore } from '../support/local-store.ts';

/** From the tests of golang.org/x/crypto/bcrypt, which etcd uses. */
const OF_GO = { password: 'allmine', hash: '$2a$10$XajjQvNhvvRt5GSeFk1xFeyqRrsxkhBkUiQeg0dt.wU1qD4aFDcga' };

let store: LocalStore;
let client: Peer;
beforeEach(async () => {
  store = await LocalStore.start();
  client = new Peer(store.address);
  await client.call(Auth.userAdd, { name: 'root', password: 'secret', hashedPassword: '' });
  await client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
  await client.call(Auth.authEnable, {});
  ({ token: client.token } = (await client.call(Auth.authenticate, { name: 'root', password: 'secret' })) as Peer);
});
afterEach(async () => {
  client.close();
  await store.stop();
});

const ann = (password: string, hash = ''): object => ({ name: 'ann', password, hashedPassword: btoa(hash) });
const kept = (name: string): string => Buffer.from(store.node.state.live.users.user(name)!.password).toString();
const logsIn = async (password: string): Promise<boolean> =>
  'token' in ((await client.call(Auth.authenticate, { name: 'ann', password })) as object);

/** Past the checks of the API, as a restore or an earlier release has put it there. */
async function plant(hashedPassword: string): Promise<void> {
  const root = new MemoryCall({ caller: { role: 'client', id: undefined, name: 'client root' } });
  const value = { name: 'ann', password: '', hashedPassword, options: undefined };
  await store.served.change(root, { $case: 'userAdd', value });
}

test('a new password is kept as etcd keeps it, with a salt of its own', async () => {
  await client.call(Auth.userAdd, ann('secret'));
  expect(kept('ann')).toMatch(/^\$2a\$10\$[./A-Za-z0-9]{53}$/);
  expect(kept('ann')).not.toBe(kept('root'));
  expect([await logsIn('secret'), await logsIn('secret\0more'), await logsIn('')]).toEqual([true, false, false]);
});

test.each(['$2a', '$2b', '$2y'])('a hash of the version %s is taken in place of a password', async (version) => {
  const hash = version + OF_GO.hash.slice(3);
  await client.call(Auth.userAdd, ann('', hash));
  expect(kept('ann')).toBe(hash);
  expect([await logsIn(OF_GO.password), await logsIn(''), await logsIn(hash)]).toEqual([true, false, false]);
});

test('a password is changed by a hash, unless the request also has the password', async () => {
  await client.call(Auth.userAdd, ann('first'));
  await client.call(Auth.userChangePassword, ann('', OF_GO.hash));
  expect([await logsIn(OF_GO.password), await logsIn('first')]).toEqual([true, false]);
  await client.call(Auth.userChangePassword, ann('third', OF_GO.hash));
  expect([await logsIn(OF_GO.password), await logsIn('third')]).toEqual([false, true]);
});

test('a hash that is damaged, or has an absurd cost, is refused and never computed', async () => {
  const costing = (cost: string): string => OF_GO.hash.replace('$10$', `$${cost}$`);
  await plant(costing('31'));
  expect(await logsIn(OF_GO.password)).toBe(false);
  for (const hash of [costing('15'), costing('03'), OF_GO.hash.slice(0, -1), 'scrypt.a.b'])
    expect(await client.call(Auth.userChangePassword, ann('', hash))).toEqual({
      code: 3,
      text: expect.stringContaining('a cost from 4 to 14'),
    });
  expect(kept('ann')).toBe(costing('31'));
});

test('a new password has at most 72 bytes, and a login looks at no more', async () => {
  const longest = 'é'.repeat(36);
  expect(await client.call(Auth.userAdd, ann(`${longest}x`))).toEqual({
    code: 2,
    text: 'bcrypt: password length exceeds 72 bytes',
  });
  await client.call(Auth.userAdd, ann(longest));
  // At 256 bytes the length overflows in the first implementation of this version.
  expect([await logsIn(longest), await logsIn(longest + 'x'.repeat(184))]).toEqual([true, true]);
  expect(await logsIn(`${longest.slice(0, -1)}è`)).toBe(false);
});

test('a password of an earlier release is still checked, in its whole length', async () => {
  const [password, salt] = ['x'.repeat(100), Buffer.alloc(16, 7)];
  await plant(`scrypt.${salt.toString('base64url')}.${scryptSync(password, salt, 32).toString('base64url')}`);
  expect([await logsIn(password), await logsIn(password.slice(1))]).toEqual([true, false]);
});
