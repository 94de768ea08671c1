/** What `make.ts` writes to the stores. Where versions of commands differ, the requests are such that the difference shows in the keys. */
import { ALL_KEYS, base64 } from './gateway.ts';
import type { Gateway } from './gateway.ts';

const TEN_YEARS = 315_360_000;
/** Reading all of them is more work than an ordinary command has to spare. */
const MANY = 1_500;
const TXN_OPS = 100;

const under = (prefix: string): object => ({ key: base64(`${prefix}/`), range_end: base64(`${prefix}0`) });
const putOp = (key: string, value: string, lease?: string): object => ({
  request_put: { key: base64(key), value: base64(value), lease },
});

async function putMany(store: Gateway, prefix: string): Promise<void> {
  for (let first = 0; first < MANY; first += TXN_OPS) {
    const success = Array.from({ length: TXN_OPS }, (_, at) => putOp(`${prefix}/${first + at}`, String(first + at)));
    await store.call('kv/txn', { success });
  }
}

/** Keys with history, two leases, and the users root and ann, who may use `ann/`. Login stays off. */
export async function furnish(store: Gateway): Promise<void> {
  for (const value of ['hello', 'Grüße 世界']) await store.put('greeting', value);
  await store.put('empty', '');
  await store.call('kv/put', { key: 'AP/+', value: 'AP/+Cg==' });
  await store.put('gone', 'soon');
  await store.call('kv/deleterange', { key: base64('gone') });
  for (const ID of ['1', '2']) await store.call('lease/grant', { ID, TTL: TEN_YEARS });
  await store.put('ann/leased', 'yes', '1');
  await store.call('auth/role/add', { name: 'writers' });
  await store.call('auth/role/grant', { name: 'writers', perm: { permType: 'READWRITE', ...under('ann') } });
  await store.call('auth/role/grant', { name: 'writers', perm: { permType: 'READ', ...under('many') } });
  for (const [name, role] of Object.entries({ root: 'root', ann: 'writers' })) {
    await store.call('auth/user/add', { name, password: `${name}pw` });
    await store.call('auth/user/grant', { user: name, role });
  }
}

export async function fill(store: Gateway): Promise<void> {
  for (const prefix of ['many', 'doomed']) await putMany(store, prefix);
  await store.call('kv/compaction', { revision: 3 });
}

/**
 * Transactions that read ever more, up to beyond the budget of a command. One that is put off is in the log twice, so a build that counts
 * work differently applies it twice, or not at all.
 */
async function climb(store: Gateway, key: string, step: number, lease?: string): Promise<void> {
  for (let limit = step; limit <= MANY; limit += step)
    await store.call('kv/txn', {
      success: [{ request_range: { ...under('many'), limit } }, putOp(key, String(limit), lease)],
    });
}

/** For the seconds in which a learner writes version 1, which has no budget. */
export async function writeUnlimited(store: Gateway): Promise<void> {
  await climb(store, 'unlimited', MANY);
  for (const ID of ['3', '4']) await store.call('lease/grant', { ID, TTL: TEN_YEARS });
  for (const ID of ['3', '4']) await store.put(`leased/${ID}`, 'yes', ID);
  await store.call('lease/revoke', { ID: '4' });
}

/** Needs versions 3 to 6 and 8. Switches login on. */
export async function writeVersioned(store: Gateway): Promise<void> {
  // 3: budgets, and the clock that ends leases.
  await store.call('lease/grant', { ID: '5', TTL: 3 });
  await store.put('expires', 'soon', '5');
  await climb(store, 'limited', 10);
  await store.call('kv/deleterange', under('doomed'));
  await store.call('lease/keepalive', { ID: '1' });
  // 4 and 5: members. A learner would take over one on its own host.
  const add = (host: string): Promise<{ member: { ID: string } }> =>
    store.call('cluster/member/add', { peerURLs: [`http://${host}.invalid:2380`], isLearner: true });
  const [kept, removed] = [await add('kept'), await add('removed')];
  await store.call('cluster/member/update', { ID: kept.member.ID, peerURLs: ['http://moved.invalid:2380'] });
  await store.call('cluster/member/remove', { ID: removed.member.ID });
  // 6: long keys, and a transaction that reads the past after a change.
  for (const end of ['kept', 'deleted']) await store.put(`${'long'.repeat(100)}/${end}`, end);
  await store.call('kv/deleterange', { key: base64(`${'long'.repeat(100)}/deleted`) });
  await store.call('kv/txn', {
    success: [putOp('greeting', 'hallo'), { request_range: { ...ALL_KEYS, revision: 4 } }],
  });
  // 8: costly requests of a user who is not root, with a lease.
  await store.call('auth/enable');
  await climb(await store.as('ann', 'annpw'), 'ann/searches', 100, '1');
}
