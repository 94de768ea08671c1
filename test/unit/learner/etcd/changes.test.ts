/** Goal: a store names the keys of its revisions. Method: its handler on a log in memory. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { changesService } from '../../../../services/learner/etcd/changes.ts';
import type { Call } from '#shared/wire/calls.ts';
import { CompactionRequest, DeleteRangeRequest, PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ChangesRequest } from '#shared/wire/gen-store/synod/store/v1/changes.ts';
import type { ChangesResponse } from '#shared/wire/gen-store/synod/store/v1/changes.ts';
import { MemoryCall } from '../../../support/calls.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { servedStore, StoreLog } from '../../../support/store-log.ts';
import type { StoreLearner } from '../../../support/store-log.ts';
import { requestOf, utf8 } from '../../../support/store.ts';

/** A revision with more events than this counts as large. */
const SMALL_MAX = 1_000;

let learner: StoreLearner;

beforeEach(async () => {
  learner = await new StoreLog(new ManualClock()).join(1);
  learner.node.start();
});
afterEach(() => learner.node.stop());

const put = (key: string): Promise<unknown> =>
  learner.node.submit({ request: { $case: 'put', value: PutRequest.create({ key: utf8(key) }) } });
const remove = (key: string, end = ''): Promise<unknown> =>
  learner.node.submit({
    request: { $case: 'deleteRange', value: DeleteRangeRequest.create({ key: utf8(key), rangeEnd: utf8(end) }) },
  });

async function named(wish: Partial<ChangesRequest>, user?: string): Promise<string[]> {
  const handler = changesService(servedStore(learner.node)).handlers['changes'] as (
    request: object,
    call: Call,
  ) => Promise<ChangesResponse>;
  const { changes, more } = await handler(
    ChangesRequest.create({ last: 1_000_000n, limit: 3, ...wish }),
    new MemoryCall(user === undefined ? {} : { caller: { role: 'client', id: undefined, name: `client ${user}` } }),
  );
  const lines = changes.map(({ revision, key, deleted }) => `${revision} ${Buffer.from(key).toString()} ${deleted}`);
  return more ? [...lines, 'more'] : lines;
}

test('the newest changes come first, up to the limit, and not those that are compacted', async () => {
  for (let at = 2; at <= 40; at++) await put(`key-${at}`);
  await remove('key-2');
  expect(await named({})).toEqual(['41 key-2 1', '40 key-40 0', '39 key-39 0', 'more']);
  expect(await named({ first: 5n, last: 6n })).toEqual(['6 key-6 0', '5 key-5 0']);
  expect(await named({ keyPart: utf8('y-4') })).toEqual(['40 key-40 0', '4 key-4 0']);
  await learner.node.submit({ request: { $case: 'compaction', value: CompactionRequest.create({ revision: 6n }) } });
  expect(await named({ last: 6n })).toEqual(['6 key-6 0']);
});

test('a large deletion is one change, and is found by any of its keys', async () => {
  const count = SMALL_MAX + 1;
  await Promise.all(Array.from({ length: count }, (_, at) => put(`k${at}`)));
  await remove('k', 'l');
  expect(await named({ first: BigInt(count + 2) })).toEqual([`${count + 2} k0 ${count}`]);
  // This key sorts last, so it is beyond the first thousand.
  expect(await named({ first: BigInt(count + 2), keyPart: utf8('999') })).toEqual([`${count + 2} k999 1`]);
  expect(await named({ first: BigInt(count + 2), keyPart: utf8('x') })).toEqual([]);
});

test('a user learns nothing of keys that they may not read: not by a search, a large deletion, or that there are more', async () => {
  await put('open/plan');
  await Promise.all(Array.from({ length: SMALL_MAX + 1 }, (_, at) => put(`secret/${at}`)));
  await remove('secret/', 'secret0');
  await put('secret/plan');
  const perm = { permType: 0, key: utf8('open/'), rangeEnd: utf8('open0') } as const;
  for (const request of [
    ...['root', 'ann'].flatMap((name) => [
      requestOf('userAdd', { name }),
      requestOf('roleAdd', { name }),
      requestOf('userGrantRole', { user: name, role: name }),
    ]),
    requestOf('roleGrantPermission', { name: 'ann', perm }),
    requestOf('authEnable', {}),
  ])
    await learner.node.submit(request);
  expect(await named({ limit: 2 }, 'root')).toEqual([
    `${SMALL_MAX + 5} secret/plan 0`,
    `${SMALL_MAX + 4} secret/0 ${SMALL_MAX + 1}`,
    'more',
  ]);
  expect(await named({ limit: 1 }, 'ann')).toEqual(['2 open/plan 0']);
  expect(await named({ limit: 0, keyPart: utf8('secret') }, 'ann')).toEqual([]);
  await expect(named({})).rejects.toThrow('user name is empty');
});
