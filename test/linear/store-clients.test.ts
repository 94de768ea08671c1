/** Goal: the clients of the tests with real clusters notice what they claim to notice. Method: a store in a Map, with a bug injected. */
import { expect, test } from '@jest/globals';
import { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { StoreClients } from '../support/store-clients.ts';
import type { StoreLink } from '../support/store-clients.ts';

/** `drops`: whether the put of a key is acknowledged without being stored. */
function fakeStore(drops: (key: string) => boolean): StoreLink {
  const rows = new Map<string, KeyValue>();
  let revision = 1;
  return {
    close: () => undefined,
    call(request) {
      if (request.$case !== 'put' && request.$case !== 'range') throw new Error(`unexpected ${request.$case}`);
      const key = Buffer.from(request.value.key).toString();
      if (request.$case === 'put') {
        const row = KeyValue.fromPartial({ ...request.value, modRevision: BigInt(++revision) });
        if (!drops(key)) rows.set(key, row);
        return Promise.resolve({ kind: 'answer', revision, response: undefined });
      }
      const kvs = [...rows].flatMap(([name, row]) => (name.startsWith(key) ? row : []));
      const value = RangeResponse.fromPartial({ kvs });
      return Promise.resolve({ kind: 'answer', revision, response: { $case: 'range', value } });
    },
  };
}

test.each([
  ['nothing', []],
  ['once/2', [expect.stringContaining('learner 1 has lost 1 acknowledged puts')]],
  ['register/a', [expect.stringContaining('register/a is not linearizable')]],
])('a store that drops the puts of %s', async (dropped, faults) => {
  const clients = new StoreClients();
  clients.add(
    1,
    fakeStore((key) => key === dropped),
  );
  await clients.waitForWrites();
  expect(await clients.stopAndVerify()).toEqual(faults);
});

test('the longest gap includes the time before the first put and after the last', async () => {
  const clients = new StoreClients();
  const store = fakeStore(() => false);
  const startMs = performance.now();
  clients.add(1, store);
  await clients.waitForWrites();
  await clients.close();
  expect(clients.longestGapMs(startMs)).toBeLessThan(performance.now() - startMs - 20);
  expect(clients.longestGapMs(startMs - 60_000)).toBeGreaterThanOrEqual(60_000);
  expect(clients.longestGapMs(performance.now())).toBeGreaterThan(0);
});
