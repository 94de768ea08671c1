/**
 * Goal: a client with gRPC's default limit of 4 MiB can take the answers of a watch, however many revisions a learner hands out at once.
 * Method: the services of a learner on a log in memory, called over real sockets.
 */
import type { Client } from '@grpc/grpc-js';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { PutRequest, TxnRequest, WatchCreateRequest, WatchService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { WatchResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { grpcClient } from '../support/grpc-client.ts';
import { utf8 } from '../support/store.ts';
import { until } from '../support/until.ts';
import { LocalStore } from '../support/local-store.ts';

let store: LocalStore;
let client: Client;
beforeEach(async () => {
  store = await LocalStore.start();
  client = grpcClient(store.address);
});
afterEach(async () => {
  client.close();
  await store.stop();
});

const putOf = (key: string, bytes: number): PutRequest =>
  PutRequest.fromPartial({ key: utf8(key), value: Buffer.alloc(bytes) });
const put = (key: string, bytes: number): Promise<unknown> =>
  store.node.submit({ request: { $case: 'put', value: putOf(key, bytes) } });

/** Writes the keys in one revision. */
function putAll(keys: readonly string[], bytes: number): Promise<unknown> {
  const success = keys.map((key) => ({ request: { $case: 'requestPut', value: putOf(key, bytes) } }) as const);
  return store.node.submit({ request: { $case: 'txn', value: TxnRequest.fromPartial({ success }) } });
}

interface Heard {
  readonly header: number;
  /** Of its events. */
  readonly revisions: number[];
  readonly fragment: boolean;
}

/** Watches the keys from a to z. The result waits for so many events, and returns their answers. */
async function watch(request: Partial<WatchCreateRequest>): Promise<(events: number) => Promise<Heard[]>> {
  const { path, requestSerialize, responseDeserialize } = WatchService.watch;
  const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
  const heard: Heard[] = [];
  let failure: unknown;
  stream.on('error', (error) => (failure = error));
  stream.on('data', ({ header, events, fragment }: WatchResponse) => {
    heard.push({
      header: Number(header?.revision),
      revisions: events.map(({ kv }) => Number(kv?.modRevision)),
      fragment,
    });
  });
  const value = WatchCreateRequest.fromPartial({ key: utf8('a'), rangeEnd: utf8('z'), ...request });
  stream.write({ requestUnion: { $case: 'createRequest', value } });
  await until(() => heard.length > 0);
  return async (events) => {
    await until(() => failure !== undefined || heard.flatMap(({ revisions }) => revisions).length >= events);
    expect(failure).toBeUndefined();
    stream.cancel();
    return heard.slice(1);
  };
}

const whole = (header: number, ...revisions: number[]): Heard => ({ header, revisions, fragment: false });

test('a watch that catches up gets large revisions one by one, each under its own revision', async () => {
  for (let i = 0; i < 6; i++) await put('a', 1_000_000);
  await put('z', 1);
  const answers = await watch({ startRevision: 2n });
  // The last answer also covers the change of a key that is not watched.
  expect(await answers(6)).toEqual([whole(2, 2), whole(3, 3), whole(4, 4), whole(5, 5), whole(6, 6), whole(8, 7)]);
});

test('earlier values count for the size of an answer to a watch that is up to date', async () => {
  const keys = ['a', 'b', 'c', 'd', 'e'];
  for (const key of keys) await put(key, 1_000_000);
  const answers = await watch({ prevKv: true });
  await Promise.all(keys.map((key) => put(key, 10)));
  expect(await answers(5)).toEqual([7, 8, 9, 10, 11].map((revision) => whole(revision, revision)));
});

test.each([
  [false, [whole(6, 5, 6), whole(7, 7, 7), whole(8, 8)]],
  [true, [whole(6, 5, 6), { ...whole(7, 7), fragment: true }, whole(7, 7), whole(8, 8)]],
])(
  'small revisions share an answer, and only fragments divide a large one (fragment: %s)',
  async (fragment, wanted) => {
    for (const key of ['a', 'b', 'c']) await put(key, 1_000_000);
    for (const key of ['x', 'y']) await put(key, 1);
    await putAll(['a', 'b'], 1);
    await put('c', 1);
    const answers = await watch({ startRevision: 5n, prevKv: true, fragment });
    expect(await answers(5)).toEqual(wanted);
  },
);

test.each([
  ['a watch that catches up gets earlier values that together are larger than it takes at a time', 10n],
  ['so does one that is up to date, if they are replaced at once', 0n],
])('%s', async (_, startRevision) => {
  const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
  for (const key of keys) await put(key, 1_000_000);
  const early = startRevision === 0n ? await watch({ prevKv: true }) : undefined;
  await Promise.all(keys.map((key) => put(key, 1)));
  const answers = early ?? (await watch({ prevKv: true, startRevision }));
  expect(await answers(8)).toEqual(keys.map((_, at) => whole(10 + at, 10 + at)));
});

test('a request for progress is answered before later requests change the watches', async () => {
  const { path, requestSerialize, responseDeserialize } = WatchService.watch;
  const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
  const heard: WatchResponse[] = [];
  stream.on('error', () => undefined).on('data', (answer: WatchResponse) => heard.push(answer));
  const create = (more = {}): void => {
    const value = WatchCreateRequest.fromPartial({ key: utf8('a'), ...more });
    stream.write({ requestUnion: { $case: 'createRequest', value } });
  };
  const ask = (): unknown => stream.write({ requestUnion: { $case: 'progressRequest', value: {} } });
  for (let i = 0; i < 200; i++) create();
  await until(() => heard.length === 200);
  const revision = heard.splice(0)[0]!.header!.revision;
  for (let i = 0; i < 20; i++) {
    ask();
    create({ watchId: 1_000n, startRevision: revision + 1n });
    stream.write({ requestUnion: { $case: 'cancelRequest', value: { watchId: 1_000n } } });
  }
  // The control: a watch that has not begun holds back the answer to a later request.
  create({ startRevision: revision + 1n });
  ask();
  create({ watchId: 2_000n });
  await until(() => heard.some(({ watchId }) => watchId === 2_000n));
  const progress = heard.filter(({ watchId }) => watchId === -1n);
  expect(progress.map(({ header }) => header?.revision)).toEqual(Array(20).fill(revision));
  stream.cancel();
});
