/**
 * The requests that `make.ts` sends to the stores. They are chosen so that applying a command with the wrong version's
 * rules changes the resulting keys.
 */
import { ALL_KEYS, base64 } from './gateway.ts';
import type { Gateway } from './gateway.ts';

const TEN_YEARS = 315_360_000;
/** A number of keys so large that reading them all exceeds the work budget of an ordinary command. */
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

/**
 * Creates keys with history, two leases, and the users root and ann, who may read and write `ann/`. Authentication
 * stays off.
 */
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
 * Sends transactions that read more and more keys, until they exceed a command's work budget. A deferred transaction is
 * in the log twice, so a build that counts work differently would apply it twice or not at all.
 */
async function climb(store: Gateway, key: string, step: number, lease?: string): Promise<void> {
  for (let limit = step; limit <= MANY; limit += step)
    await store.call('kv/txn', {
      success: [{ request_range: { ...under('many'), limit } }, putOp(key, String(limit), lease)],
    });
}

/**
 * The writes for the first seconds, in which the learner still writes commands of version 1. That version has no work
 * budget.
 */
export async function writeUnlimited(store: Gateway): Promise<void> {
  await climb(store, 'unlimited', MANY);
  for (const ID of ['3', '4']) await store.call('lease/grant', { ID, TTL: TEN_YEARS });
  for (const ID of ['3', '4']) await store.put(`leased/${ID}`, 'yes', ID);
  await store.call('lease/revoke', { ID: '4' });
}

/** The writes that need command versions 3 to 6 and 8. Enables authentication. */
export async function writeVersioned(store: Gateway): Promise<void> {
  // Version 3: work budgets, and the clock that expires leases.
  await store.call('lease/grant', { ID: '5', TTL: 3 });
  await store.put('expires', 'soon', '5');
  await climb(store, 'limited', 10);
  await store.call('kv/deleterange', under('doomed'));
  await store.call('lease/keepalive', { ID: '1' });
  // Versions 4 and 5: members. They are on other hosts, because a learner would adopt a member on its own host.
  const add = (host: string): Promise<{ member: { ID: string } }> =>
    store.call('cluster/member/add', { peerURLs: [`http://${host}.invalid:2380`], isLearner: true });
  const [kept, removed] = [await add('kept'), await add('removed')];
  await store.call('cluster/member/update', { ID: kept.member.ID, peerURLs: ['http://moved.invalid:2380'] });
  await store.call('cluster/member/remove', { ID: removed.member.ID });
  // Version 6: long keys, and a transaction that reads an old revision after a write.
  for (const end of ['kept', 'deleted']) await store.put(`${'long'.repeat(100)}/${end}`, end);
  await store.call('kv/deleterange', { key: base64(`${'long'.repeat(100)}/deleted`) });
  await store.call('kv/txn', {
    success: [putOp('greeting', 'hallo'), { request_range: { ...ALL_KEYS, revision: 4 } }],
  });
  // Version 8: expensive requests with a lease, from a user other than root.
  await store.call('auth/enable');
  await climb(await store.as('ann', 'annpw'), 'ann/searches', 100, '1');
}
