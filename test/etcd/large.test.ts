/** Goal: what is larger than any buffer still reaches its client, and one that does not read costs nothing. Method: a store on a log in memory. */
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { setImmediate as nextTick } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { watchService } from '../../services/learner/etcd/watch.ts';
import {
  KVService,
  PutRequest,
  RangeRequest,
  WatchCreateRequest_FilterType as Filter,
  WatchRequest,
  WatchResponse,
  WatchService,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { MemoryStream } from '../support/calls.ts';
import { grpcClient } from '../support/grpc-client.ts';
import { utf8 } from '../support/store.ts';
import { until } from '../support/until.ts';
import { LocalStore } from '../support/local-store.ts';

const ALL = { key: utf8('k'), rangeEnd: utf8('l') };

let store: LocalStore;
beforeEach(async () => {
  store = await LocalStore.start();
});
afterEach(() => store.stop());

const put = (at: number): Promise<unknown> => {
  const value = PutRequest.fromPartial({ key: utf8(`k${at}`), value: Buffer.alloc(10_000, at) });
  return store.node.submit({ request: { $case: 'put', value } });
};
const fill = (count: number): Promise<unknown> => Promise.all(Array.from({ length: count }, (_, at) => put(at)));

test('10,000 values of 10 KB come in one page', async () => {
  await fill(10_000);
  const client = grpcClient(store.address, { 'grpc.max_receive_message_length': -1 });
  const { path, requestSerialize, responseDeserialize } = KVService.range;
  const { kvs, count } = await new Promise<RangeResponse>((resolve, reject) => {
    client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      RangeRequest.fromPartial(ALL),
      (error, answer) => (error === null ? resolve(answer!) : reject(error)),
    );
  });
  client.close();
  const right = kvs.filter(({ key, value }) => Buffer.alloc(10_000, Number(String(key).slice(1))).equals(value));
  expect([count, right.length]).toEqual([10_000n, 10_000]);
});

test('an answer in pieces becomes one JSON text', async () => {
  await fill(100);
  const body = JSON.stringify({ key: btoa('k'), range_end: btoa('l') });
  const response = await fetch(`http://${store.address}/v3/kv/range`, { method: 'POST', body });
  const { kvs, count } = (await response.json()) as { kvs: unknown[]; count: string };
  expect([count, kvs.length]).toEqual(['100', 100]);
});

/** Revisions 502 and 1,003 each delete 5 MB. */
async function deleteTwice(): Promise<void> {
  for (let round = 0; round < 2; round++) {
    await fill(500);
    await store.node.submit({ request: { $case: 'deleteRange', value: { ...ALL, prevKv: false } } });
  }
}

test('a watch gets each large revision as one message', async () => {
  await deleteTwice();
  const client = grpcClient(store.address, { 'grpc.max_receive_message_length': -1 });
  const { path, requestSerialize, responseDeserialize } = WatchService.watch;
  const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
  const value = { ...ALL, prevKv: true, startRevision: 502n, filters: [Filter.NOPUT] };
  stream.on('error', () => undefined);
  stream.write(WatchRequest.fromPartial({ requestUnion: { $case: 'createRequest', value } }));
  const sizes: number[] = [];
  for await (const { events } of stream as AsyncIterable<WatchResponse>) if (sizes.push(events.length) === 3) break;
  stream.cancel();
  client.close();
  expect(sizes).toEqual([0, 500, 500]);
});

test('a watch as JSON gets each large revision as one line', async () => {
  await deleteTwice();
  const create = { key: btoa('k'), range_end: btoa('l'), prev_kv: true, start_revision: 502, filters: ['NOPUT'] };
  const body = JSON.stringify({ create_request: create });
  const response = await fetch(`http://${store.address}/v3/watch`, { method: 'POST', body });
  const sizes: number[] = [];
  for await (const line of createInterface(Readable.fromWeb(response.body as never))) {
    const { result } = JSON.parse(line) as { result: { events?: unknown[] } };
    if (sizes.push(result.events?.length ?? 0) === 3) break;
  }
  expect(sizes).toEqual([0, 500, 500]);
});

test('a watch whose client does not read is sent nothing beyond its window, and has everything later', async () => {
  const stream = new MemoryStream<Buffer, WatchRequest>();
  stream.open(watchService(store.served).handlers['watch'] as never);
  stream.write(WatchRequest.fromPartial({ requestUnion: { $case: 'createRequest', value: ALL } }));
  await until(() => stream.received.length === 1);
  stream.isReading = false;
  for (let at = 0; at < 50; at++) await put(at);
  expect([stream.unsent.length, store.node.watches.behind]).toEqual([1, 1]);
  while (store.node.watches.behind + stream.unsent.length > 0) {
    stream.read();
    await nextTick();
  }
  const events = stream.received.slice(1).flatMap((answer) => WatchResponse.decode(answer).events);
  expect(events.map(({ kv }) => Number(kv?.modRevision))).toEqual(Array.from({ length: 50 }, (_, at) => at + 2));
  stream.cancel();
});
