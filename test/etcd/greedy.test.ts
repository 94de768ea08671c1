/** Goal: no request takes much more memory or time than its size lets expect. Method: a store on a log in memory, called over real sockets. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { KVService, TxnRequest } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { decodedBytesOf, served } from '../../shared/wire/raw.ts';
import { LocalStore } from './local-store.ts';

let store: LocalStore;
beforeEach(async () => {
  store = await LocalStore.start({ answerBytesMax: 32_000_000 });
});
afterEach(() => store.stop());

test('a request with very many fields is not decoded to its end, and the fields of others are counted', () => {
  const decode = (count: number): TxnRequest =>
    served(KVService).txn.requestDeserialize(Buffer.alloc(2 * count, Uint8Array.of(10, 0)));
  expect(decode(30_000) instanceof Error).toBe(true);
  expect([1, 1_000].map(decode).map(decodedBytesOf)).toEqual([0, 400_000]);
});

test('JSON with very many fields is not read', async () => {
  const body = `{"compare":[${'{},'.repeat(20_000)}{}]}`;
  const response = await fetch(`http://${store.address}/v3/kv/txn`, { method: 'POST', body });
  expect(await response.text()).toContain('too many fields');
});
