/** Goal: no request takes much more memory or time than its size lets expect. Method: a store on a log in memory, called over real sockets. */
import { Metadata } from '@grpc/grpc-js';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { encodeJson, parseObject } from '../../shared/machine/json.ts';
import { CallContext } from '../../shared/platform/grpc/context.ts';
import { KVService } from '../../shared/wire/gen-store/etcd/rpc.ts';
import type { TxnRequest } from '../../shared/wire/gen-store/etcd/rpc.ts';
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

const callOf = (source: string): CallContext =>
  new CallContext(
    { getPeer: () => source, metadata: new Metadata(), cancelled: false, once: () => undefined },
    Infinity,
  );

test('reads that waited for a quorum together have their turns with everything else', async () => {
  const seen: string[] = [];
  const read = (source: string): Promise<void> =>
    store.served.read(callOf(source), false, function* () {
      for (const end = performance.now() + 11; performance.now() < end;);
      seen.push(source);
      yield;
    });
  await Promise.all(['greedy', 'greedy', 'greedy', 'greedy', 'other'].map(read));
  expect(seen.indexOf('other')).toBe(2);
});

test('long reads together hold no more than twice what one may, and all end', async () => {
  let [held, most] = [0, 0];
  const read = (source: string): Promise<void> =>
    store.served.read(callOf(source), true, function* (rows) {
      const answered = store.served.answerable(rows);
      // What comes before the snapshot is done twice.
      yield;
      yield;
      for (let megabytes = 0; megabytes < 30; megabytes++) {
        for (let key = 0; key < 5_000; key++) answered.hold?.();
        most = Math.max(most, ++held);
        yield;
      }
      held -= 30;
    });
  await Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map(read));
  expect(most).toBeLessThan(64);
});

test('a question to a state machine with very many fields is refused, and a long text is one field', () => {
  expect(() => parseObject(encodeJson({ get: new Array(2_000).fill({}) }))).toThrow('too many fields');
  const command = { clear: '{",'.repeat(2_000) };
  expect(parseObject(encodeJson(command))).toEqual(command);
});
