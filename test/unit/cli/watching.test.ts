/** Goal: a watch of synodctl never ends quietly, and outlasts its learner. Method: a store whose watches follow a script. */
import { Server, ServerCredentials, status } from '@grpc/grpc-js';
import type { ServerDuplexStream, sendUnaryData } from '@grpc/grpc-js';
import { afterEach, expect, jest, test } from '@jest/globals';
import {
  ClusterService,
  KVService,
  MemberListResponse,
  RangeResponse,
  WatchResponse,
  WatchService,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { WatchRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { synodctl } from '../../support/synodctl.ts';
import { utf8 } from '../../support/store.ts';
import { fakeAcceptor } from '../../support/fake-roles.ts';

type Watch = ServerDuplexStream<WatchRequest, WatchResponse>;

const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
  jest.restoreAllMocks();
});

/** A store at revision 3, in which the key `a` changed at revisions 2 and 3. Each watch gets the first change that it asks for. */
async function storeOf(onWatch: (watch: Watch) => void = () => undefined): Promise<string> {
  const server = new Server();
  const header = { revision: 3n };
  server.addService(
    { watch: WatchService.watch, range: KVService.range, memberList: ClusterService.memberList },
    {
      range: (_call: unknown, answer: sendUnaryData<RangeResponse>) =>
        answer(null, RangeResponse.fromPartial({ header })),
      memberList: (_call: unknown, answer: sendUnaryData<MemberListResponse>) =>
        answer(null, MemberListResponse.fromPartial({ header })),
      watch: (watch: Watch) => {
        watch.on('error', () => undefined);
        watch.once('data', ({ requestUnion }: WatchRequest) => {
          const modRevision =
            requestUnion?.$case === 'createRequest' && requestUnion.value.startRevision === 3n ? 3n : 2n;
          const kv = { key: utf8('a'), value: utf8(String(modRevision)), modRevision, version: modRevision - 1n };
          watch.write(WatchResponse.fromPartial({ header, events: [{ kv }] }));
          onWatch(watch);
        });
      },
    },
  );
  cleanups.push(() => server.forceShutdown());
  const port = await new Promise<number>((resolve) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, bound) => resolve(bound));
  });
  return `127.0.0.1:${port}`;
}

test.each([
  ['breaks', (watch: Watch) => watch.emit('error', { code: status.UNAVAILABLE, details: 'gone' })],
  ['is cancelled by a proxy', (watch: Watch) => watch.emit('error', { code: status.CANCELLED, details: 'idle' })],
  ['ends without an error', (watch: Watch) => watch.end()],
])('a watch that %s after an idle hour goes on where it was', async (_, end) => {
  const watches: Watch[] = [];
  const address = await storeOf((watch) => watches.push(watch));
  const now = performance.now.bind(performance);
  const printed: string[] = [];
  const out = (line: string): void => {
    if (printed.push(line) > 1) return;
    jest.spyOn(performance, 'now').mockImplementation(() => now() + 3_600_000);
    end(watches[0]!);
  };
  const { code } = await synodctl(address, ['kv', 'watch', 'a', '--rev', '1', '--limit', '2'], { out });
  expect([code, printed]).toEqual([0, ['put\ta\t2', 'put\ta\t3']]);
});

test('a watch that breaks between the fragments of a revision asks for all of it again', async () => {
  const address = await storeOf((watch) => {
    const kv = { key: utf8('a'), value: utf8('part'), modRevision: 3n };
    watch.write(WatchResponse.fromPartial({ events: [{ kv }], fragment: true }));
    watch.end();
  });
  const { out } = await synodctl(address, ['kv', 'watch', 'a', '--rev', '1', '--limit', '2']);
  expect(out).toEqual(['put\ta\t2', 'put\ta\t3']);
});

test('a history whose stream ends too early is an error', async () => {
  const address = await storeOf((watch) => watch.end());
  const { code, err } = await synodctl(address, ['kv', 'history', 'a']);
  expect([code, err]).toEqual([1, [expect.stringContaining('ended the watch')]]);
});

test('an interrupted diff prints nothing, since it has not seen the last change', async () => {
  const interrupt = new AbortController();
  const address = await storeOf(() => interrupt.abort());
  const { out, err } = await synodctl(address, ['kv', 'diff', 'a'], { signal: interrupt.signal });
  expect([out, err]).toEqual([[], []]);
});

test('an address that is no store does not keep a command from the next one', async () => {
  const other = await fakeAcceptor('');
  cleanups.push(other.stop);
  const addresses = `${other.address},${await storeOf()}`;
  for (const command of [
    ['watch', 'a', '--limit', '1'],
    ['get', 'a', '--prefix'],
  ])
    expect(await synodctl(addresses, ['kv', ...command])).toMatchObject({ code: 0, err: [] });
});
