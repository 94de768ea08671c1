/** Goal: a large revision leaves as its client takes it, and nothing comes between. Method: a stream in memory. */
import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { Change } from '#shared/kv/command.ts';
import { watchService } from '../../../../services/learner/etcd/watch.ts';
import { WatchRequest, WatchResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { MemoryStream } from '../../../support/calls.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { requestOf, utf8 } from '../../../support/store.ts';
import { servedStore, StoreLog } from '../../../support/store-log.ts';
import { until } from '../../../support/until.ts';

const MIB = 2 ** 20;
const KEYS = 8;
const DELETED_AT = BigInt(KEYS + 2);
const ALL = { key: utf8('k'), rangeEnd: utf8('l') };

/** Two watches of one stream have begun to hear of a deletion, with the values before. The client does not read. */
async function afterDeletion(fragment: boolean) {
  const { node } = await new StoreLog(new ManualClock()).join(1);
  node.start();
  const change = ($case: Change['$case'], value: object): Promise<unknown> => node.submit(requestOf($case, value));
  for (let at = 0; at < KEYS; at++) await change('put', { key: utf8(`k${at}`), value: Buffer.alloc(MIB) });
  const heard: WatchResponse[] = [];
  const stream = new MemoryStream<Buffer | WatchResponse, WatchRequest>({
    onReceived: (answer) => heard.push(Buffer.isBuffer(answer) ? WatchResponse.decode(answer) : answer),
  }).open(watchService(servedStore(node)).handlers['watch'] as never);
  const ask = ($case: string, value: object): void =>
    stream.write(WatchRequest.fromPartial({ requestUnion: { $case, value } } as never));
  for (const watchId of [1n, 2n]) ask('createRequest', { ...ALL, watchId, prevKv: true, fragment });
  await until(() => heard.length === 2);
  heard.length = 0;
  stream.isReading = false;
  await change('deleteRange', ALL);
  await until(() => stream.unsent.length > 0);
  const readUntil = async (isDone: () => boolean): Promise<void> => {
    for (let reads = 0; !isDone(); reads++) {
      expect(reads).toBeLessThan(1_000);
      expect(stream.unsentBytes).toBeLessThan(2 * MIB);
      stream.read();
      await nextTick();
    }
  };
  return { stream, heard, change, ask, readUntil };
}

test('watches that are told the same events each get their own id, and the values before only if they ask', async () => {
  const { node } = await new StoreLog(new ManualClock()).join(1);
  const put = (value: string): Promise<unknown> =>
    node.submit(requestOf('put', { key: utf8('k'), value: utf8(value) }));
  await put('old');
  const heard: WatchResponse[] = [];
  const stream = new MemoryStream<Buffer | WatchResponse, WatchRequest>({
    onReceived: (answer) => heard.push(Buffer.isBuffer(answer) ? WatchResponse.decode(answer) : answer),
  }).open(watchService(servedStore(node)).handlers['watch'] as never);
  for (const watchId of [1n, 2n, 3n, 4n]) {
    const value = { ...ALL, watchId, prevKv: watchId % 2n === 0n };
    stream.write(WatchRequest.fromPartial({ requestUnion: { $case: 'createRequest', value } }));
  }
  await until(() => heard.length === 4);
  await put('newer');
  expect(
    heard
      .slice(4)
      .map(({ watchId, events }) => [watchId, events[0]?.kv?.value.length, events[0]?.prevKv?.value.length]),
  ).toEqual([
    [1n, 5, undefined],
    [2n, 5, 3],
    [3n, 5, undefined],
    [4n, 5, 3],
  ]);
  stream.cancel();
});

test.each([false, true])('a large revision is paced, and other answers wait (fragment: %s)', async (fragment) => {
  const { heard, ask, readUntil } = await afterDeletion(fragment);
  ask('createRequest', { key: utf8('other'), watchId: 3n });
  ask('progressRequest', {});
  await readUntil(() => heard.at(-1)?.watchId === -1n);
  const revisionOf = (id: bigint): unknown[] =>
    fragment ? Array.from({ length: KEYS }, (_, at) => [id, 1, at < KEYS - 1]) : [[id, KEYS, false]];
  expect(heard.map((answer) => [answer.watchId, answer.events.length, answer.fragment])).toEqual([
    ...revisionOf(1n),
    [3n, 0, false],
    ...revisionOf(2n),
    [-1n, 0, false],
  ]);
  expect(heard.every(({ header }) => header?.revision === DELETED_AT)).toBe(true);
});

test.each([
  ['the revision', false, DELETED_AT + 1n],
  ['the values before', false, DELETED_AT],
  ['the values before, in fragments', true, DELETED_AT],
])(
  'a compaction of %s ends the stream that has a part, so that its client asks again',
  async (_, fragment, revision) => {
    const { stream, heard, change, readUntil } = await afterDeletion(fragment);
    await change('put', { key: utf8('other') });
    await change('compaction', { revision });
    await readUntil(() => stream.isCancelled);
    expect([stream.error, heard.filter((answer) => !answer.fragment)]).toMatchObject([{ code: 'UNAVAILABLE' }, []]);
  },
);
