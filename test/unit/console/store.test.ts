/** Goal: the view "store" loses no key and misreads no value. Method: a sorted list in the place of a store, and values made by hand. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import type { ServerUnaryCall, sendUnaryData } from '@grpc/grpc-js';
import { expect, test } from '@jest/globals';
import { splitAtInvisible } from '../../../services/console/api/characters.ts';
import { DEFAULT_STORE } from '../../../services/console/api/store.ts';
import type { Form, LockQueues, Search, Version } from '../../../services/console/api/store.ts';
import type { Call, ConsoleContext } from '../../../services/console/server/route.ts';
import { storeRoutes } from '../../../services/console/server/store.ts';
import { keyBytes, keyText, previewOf } from '../../../services/console/server/store/bytes.ts';
import { pageKeyHistory } from '#shared/ops/store/history.ts';
import type { Past } from '#shared/ops/store/history.ts';
import { followLines, LeaseIds } from '../../../services/console/server/store/leases.ts';
import { FEEDS_MAX, OFFERED_MS, SharedClients } from '../../../services/console/server/store/sharing.ts';
import { PAGE_ROWS, SEARCH_KEYS, listKeys, searchKeys } from '../../../services/console/server/store/tree.ts';
import type { Seek } from '../../../services/console/server/store/tree.ts';
import { parseDraft, formatVersion } from '../../../services/console/server/store/value.ts';
import { ClientError } from '#shared/client/errors.ts';
import { DEFAULT_STORE as FIRST_STORE } from '#shared/machine/stores.ts';
import { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { ClusterService, KVService, MemberListResponse, RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { POD, enveloped, message } from '../../support/pod.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { memo } from '#shared/process/memo.ts';

const KV = KeyValue.fromPartial({ modRevision: 2n });

/** Keys have one character for each byte. `counted`: the keys that a store would have counted. */
function storeWith(keys: readonly string[]): { seek: Seek; work: { counted: number } } {
  const sorted = [...new Set(keys)].sort();
  const work = { counted: 0 };
  const seek: Seek = (key, rangeEnd, limit) => {
    const [first, end] = [Buffer.from(key).toString('latin1'), Buffer.from(rangeEnd).toString('latin1')];
    const within = sorted.filter((each) => each >= first && (end === '\0' || each < end));
    work.counted += within.length;
    const kvs = within.slice(0, limit).map((each) => ({ ...KV, key: Buffer.from(each, 'latin1') }));
    return Promise.resolve({ kvs, more: within.length > limit, count: BigInt(within.length) });
  };
  return { seek, work };
}

function shown(value: string | Uint8Array, form?: Form): Version {
  return formatVersion({ ...KV, value: Buffer.from(value) }, form);
}

test.each([
  ['636166c3a92fe994ae', 'café/键'],
  ['61ff2fc3a9c3', 'a\\xff/é\\xc3'],
  ['c080eda080f09f9880f4908080e280', '\\xc0\\x80\\xed\\xa0\\x80😀\\xf4\\x90\\x80\\x80\\xe2\\x80'],
  ['d987e2808cd98761e2808c', 'ه\u200cهa\\xe2\\x80\\x8c'],
  ['5c783431', '\\\\x41'],
  ['000ae280ae', '\\x00\\x0a\\xe2\\x80\\xae'],
])('the key %s is written as %s, and read back', (hex, text) => {
  expect(keyText(Buffer.from(hex, 'hex'))).toBe(text);
  expect(keyBytes(text).toString('hex')).toBe(hex);
});

test.each(['', 'a', '/', '\xff', '\xff\xff'])(
  'the pages of the prefix %j have each key and folder once',
  async (prefix) => {
    const letters = ['\0', '/', '0', 'a', '\xff'];
    const longer = (words: string[]): string[] => [
      ...letters,
      ...words.flatMap((word) => letters.map((each) => word + each)),
    ];
    const keys = longer(longer(longer(longer(letters)))).filter((_, at) => at % 7 < 3);
    const rowOf = (key: string): string => key.slice(0, key.indexOf('/', prefix.length) + 1 || undefined);
    const expected = [...new Set(keys.filter((key) => key.startsWith(prefix)).map(rowOf))].sort();
    const { seek } = storeWith(keys);
    const found: string[] = [];
    for (let from: string | undefined = ''; from !== undefined;) {
      const page = await listKeys(seek, { folder: '', find: keyText(Buffer.from(prefix, 'latin1')), from });
      found.push(...page.rows.map(({ key }) => keyBytes(key).toString('latin1')));
      from = page.next;
    }
    expect(found).toEqual(expected);
    expect(found.length).toBeGreaterThan(20);
  },
);

test('a page of fifty folders makes the store count its keys a few times, and not fifty times', async () => {
  const keys = Array.from({ length: 10_000 }, (_, at) => `team-${String(at % 500).padStart(3, '0')}/${at}`);
  const { seek, work } = storeWith(keys);
  const { rows, next, total } = await listKeys(seek, { folder: '', find: '', from: '' });
  expect([rows.length, next, total]).toEqual([PAGE_ROWS, 'team-050/', 10_000]);
  expect(work.counted).toBeLessThan(4 * keys.length);
});

test('a search goes on after its last match, and does not look into the name of the folder', async () => {
  const keys = Array.from({ length: 1_000 }, (_, at) => `7/${at}`).sort();
  const { seek } = storeWith(keys);
  const found: string[] = [];
  for (let from: string | undefined = ''; from !== undefined;) {
    const steps: AsyncIterable<Search> = searchKeys(seek, { folder: '7/', find: '7', from });
    for await (const step of steps) {
      found.push(...step.rows.map(({ key }) => key));
      from = step.next;
    }
  }
  expect(found).toEqual(keys.filter((key) => key.includes('7', 2)));
});

test('a search that finds nothing stops at its limit, and says where it can go on', async () => {
  const kv = { ...KV, key: Buffer.from('a') };
  let left = 1_000_000;
  const seek: Seek = (_key, _end, limit) => {
    left -= limit;
    return Promise.resolve({ kvs: Array<KeyValue>(limit).fill(kv), more: true, count: BigInt(left + limit) });
  };
  let last: Search | undefined;
  for await (const step of searchKeys(seek, { folder: '', find: 'b', from: '' })) last = step;
  expect(last).toEqual({ rows: [], examined: SEARCH_KEYS, total: 1_000_000, isRunning: false, next: 'a\\x00' });
});

test('pages share a list of leases, but not that of another store, nor the failure of a page that has gone', async () => {
  const all = new LeaseIds();
  let asked = 0;
  const ask = (): Promise<{ ID: bigint }[]> => {
    asked++;
    return Promise.resolve([{ ID: -1n }, { ID: 2n }]);
  };
  const gone = all.of('a', () => Promise.reject(new Error('gone')));
  const lists = Promise.all([all.of('a', ask), all.of('a', ask), all.of('b', ask)]);
  await expect(gone).rejects.toThrow('gone');
  await lists;
  expect([...(await all.of('a', ask))]).toEqual([2n, 2n ** 64n - 1n]);
  expect(asked).toBe(2);
});

test('feeds that begin together share a client, which is closed after the last of them', async () => {
  const [clock, closed] = [new ManualClock(), [] as string[]];
  let opened = 0;
  const clients = new SharedClients(async (store) => {
    const name = `${store}${++opened}`;
    return { name, close: () => closed.push(name) };
  }, clock);
  const feeds = [clients.take('a'), clients.take('a'), clients.take('b')];
  await nextTurn();
  feeds.push(clients.take('a'));
  clock.advance(OFFERED_MS);
  feeds.push(clients.take('a'));
  const names = await Promise.all(feeds.map(async ({ client }) => (await client).name));
  expect(names).toEqual(['a1', 'a1', 'b2', 'a1', 'a3']);
  const after = async (at: number): Promise<string> => {
    feeds[at]!.release();
    await nextTurn();
    return closed.join();
  };
  expect([await after(0), await after(1), await after(3), await after(4)]).toEqual(['', '', 'a1', 'a1']);
  clock.advance(OFFERED_MS);
  expect(await after(2)).toBe('a1,a3,b2');
});

test('a store sees one connection for every 16 feeds that begin together', async () => {
  const [server, peers] = [new Server(), new Set<string>()];
  const range = (call: ServerUnaryCall<unknown, RangeResponse>, answer: sendUnaryData<RangeResponse>): void => {
    peers.add(call.getPeer());
    answer(null, RangeResponse.fromPartial({ header: { revision: 1n } }));
  };
  const memberList = (_: unknown, answer: sendUnaryData<MemberListResponse>): void => {
    answer(null, MemberListResponse.fromPartial({ header: { revision: 1n } }));
  };
  server.addService({ range: KVService.range, memberList: ClusterService.memberList }, { range, memberList });
  const port = await promisify(server.bindAsync.bind(server))('127.0.0.1:0', ServerCredentials.createInsecure());
  const context = { env: { SYNOD_ENDPOINT: `127.0.0.1:${port}` }, callTimeoutMs: 60_000 } as unknown as ConsoleContext;
  const route = storeRoutes(context)['store.keys'];
  const wish = { store: DEFAULT_STORE, folder: '', find: '', from: '' };
  try {
    const feeds = Array.from({ length: 2 * FEEDS_MAX + 1 }, async () => {
      for await (const first of route.run(wish, { signal: new AbortController().signal } as Call)) return first;
      throw new Error('the feed has ended without a value');
    });
    await Promise.all(feeds);
    expect(peers.size).toBe(3);
  } finally {
    server.forceShutdown();
  }
});

test('a store that cannot be opened fails the feeds that wait, and the next one tries again', async () => {
  let tries = 0;
  const clients = new SharedClients(() => Promise.reject(new Error(`try ${++tries}`)), new ManualClock());
  const feeds = [clients.take('a'), clients.take('a')];
  for (const { client, release } of feeds) await expect(client.finally(release)).rejects.toThrow('try 1');
  await expect(clients.take('a').client).rejects.toThrow('try 2');
});

test.each([
  ['a line whose first values do not fit into an answer shows its first place', 1, 1],
  ['one whose values fit shows more (control)', 8, 8],
])('%s', async (_, fitting, shownPlaces) => {
  const ask = (_method: unknown, { limit = 0n }: { limit?: bigint }): Promise<unknown> => {
    if (limit > fitting)
      return Promise.reject(
        new ClientError('RESOURCE_EXHAUSTED', 'request is too large', 'none').because('message-too-large'),
      );
    const lease = { ID: 1n, TTL: 1n, keys: [Buffer.from('a/1')] };
    return Promise.resolve({ ...lease, count: 9n, kvs: Array<KeyValue>(Number(limit)).fill(KV) });
  };
  const all = { of: () => Promise.resolve(BigUint64Array.of(1n)) };
  const feed = followLines(
    { client: { ask } } as never,
    { store: 'a', from: '' },
    new AbortController().signal,
    all as never,
  );
  const { value } = (await feed[Symbol.asyncIterator]().next()) as { value: LockQueues };
  expect(value.rows.map(({ length, places }) => [length, places.length])).toEqual([[9, shownPlaces]]);
});

test('requests share a search for stores that is under way, and none that has ended', async () => {
  let searches = 0;
  const search = memo(async () => ++searches);
  expect([...(await Promise.all([search(), search()])), await search()]).toEqual([1, 1, 2]);
});

test('the page knows the default store by its name', () => {
  expect(DEFAULT_STORE).toBe(FIRST_STORE.name);
});

test('a Pod has its envelope and metadata by name, and the rest by number', () => {
  const { forms, text, isCut } = shown(POD);
  expect([forms, isCut]).toEqual([['kubernetes', 'hex', 'text'], false]);
  expect(text.replaceAll(/ *\n/g, '|')).toBe(
    'apiVersion: v1|kind: Pod|metadata:|  name: web-0|  namespace: shop|  creationTimestamp: 2023-11-14T22:13:20Z|' +
      '  labels:|    app: web|    tier: front|#2:|  #2:|    #1: web|    #2: nginx:1.27|  #3: Always|  #4: 30|#3:|  #1: Running|',
  );
});

test('values that differ are told apart, also where they look alike', () => {
  const [broken, mark] = [shown(Uint8Array.of(0xff), 'text'), shown('\ufffd', 'text')];
  expect([broken.text === mark.text, broken.digest === mark.digest]).toEqual([true, false]);
});

test('values that are cut off, too deep or too long are shown in part, and say so', () => {
  for (let length = 0; length < POD.length - 4; length++) expect(shown(POD.subarray(0, length)).bytes).toBe(length);
  let deep = message([1, 1]);
  for (let depth = 0; depth < 100; depth++) deep = message([2, deep]);
  for (const value of [
    enveloped(deep),
    '['.repeat(2_000) + ']'.repeat(2_000),
    'x'.repeat(70_000),
    Buffer.alloc(30_000),
  ]) {
    expect(shown(value).isCut).toBe(true);
    expect(shown(value).text.length).toBeLessThan(66_000);
  }
  expect(shown('x'.repeat(70_000)).draft).toBeUndefined();
});

test('JSON keeps its numbers, its repeated names and their order, also with a kind', () => {
  expect(shown('{"id":12345678901234567890,"a":[],"b":"\\",{"}').text).toBe(
    '{\n  "id": 12345678901234567890,\n  "a": [],\n  "b": "\\",{"\n}',
  );
  const stored = '{"apiVersion":"v1","kind":"X","v":1.10,"v":9007199254740993,"2":"80","1":1e3}';
  expect(shown(stored).text.replaceAll(/\s/g, '')).toBe(stored);
});

const FAMILY = '👨\u200d👩\u200d👧';
const PERSIAN = 'می\u200cخواهم';
const SCOTLAND = '🏴\u{e0067}\u{e0062}\u{e0073}\u{e0063}\u{e0074}\u{e007f}';

test.each(['a\r\n\tb\r\n', FAMILY, PERSIAN, SCOTLAND, 'שלום\u200f!', String.raw`C:\u000d <b>`])(
  'the value %j is text, also in a preview, and nothing in it is marked',
  (value) => {
    expect(shown(value)).toMatchObject({ form: 'text', text: value });
    expect([previewOf(Buffer.from(value)), splitAtInvisible(value)]).toEqual([value, [value]]);
  },
);

test.each(['\r', '\0\x1b', '\u202e', '\u200b', '\u200d', '\ufeff', '\u{e0041}'])(
  '%j between two letters is marked',
  (hidden) => {
    expect(splitAtInvisible(shown(`a${hidden}b`, 'text').text)).toEqual(['a', hidden, 'b']);
  },
);

test('a preview cuts no character in two, and escapes what is no UTF-8', () => {
  expect(previewOf(Buffer.from(`a${'键'.repeat(50)}`))).toBe(`a${'键'.repeat(39)}…`);
  expect(previewOf(Buffer.from('61c3', 'hex'))).toBe('a\\xc3');
});

test.each([
  ['a\n', 'text'],
  [`\ufeff${FAMILY} ${PERSIAN}`, 'text'],
  ['a\r\n\r\nb', 'crlf'],
  ['a\r\nb\n', 'hex'],
  ['a\r\r\n', 'hex'],
  ['a\0', 'hex'],
])('%j is edited as %s, and a text field gives back every byte', (value, form) => {
  const draft = shown(value).draft!;
  const typed = draft.text.replaceAll(/\r\n?/g, '\n');
  expect([draft.form, parseDraft({ ...draft, text: typed }).toString()]).toEqual([form, value]);
});

/** From revision 2 on, `p` puts the key and `d` deletes it. */
function pastOf(changes: string, compacted = 0): Past {
  const upTo = (at: number): string => changes.slice(0, at - 1);
  return {
    versionAt: async (at) => {
      const life = upTo(at).split('d').at(-1)!;
      if (at < compacted || !life.includes('p')) return at < compacted ? 'compacted' : 'absent';
      const [modRevision, version] = [upTo(at).lastIndexOf('p') + 2, life.split('p').length - 1];
      return { ...KV, modRevision: BigInt(modRevision), version: BigInt(version) };
    },
    deletionsUpTo: async (at) => ({
      revisions: [...upTo(at).matchAll(/d/g)].map(({ index }) => index + 2).filter((each) => each >= compacted),
      before: compacted === 0 ? 'nothing' : 'compacted',
    }),
  };
}

test.each([
  ['pp.d.p.', 0, '7:1 5:0 3:2 2:1 nothing'],
  ['pdpd', 0, '5:0 4:1 3:0 2:1 nothing'],
  ['pp.d.p.', 4, '7:1 5:0 3:2 compacted'],
  ['pp.d.p.', 6, '7:1 compacted'],
  ['...', 0, 'nothing'],
  ['pd'.repeat(6), 0, '13:0 12:1 11:0 10:1 9:0 8:1 7:0 6:1 5:0 4:1 more'],
])('the history of %s, compacted at %i, goes on beyond deletions', async (changes, compacted, expected) => {
  const { rows, before } = await pageKeyHistory(pastOf(changes, compacted), changes.length + 1);
  expect([...rows.map(({ revision, version }) => `${revision}:${version}`), before].join(' ')).toBe(expected);
});

test('a value with more than 50,000 arrays or objects is shown as text, because it would take long to parse', () => {
  const formOf = (arrays: number): string =>
    formatVersion({ ...KV, value: Buffer.from('['.repeat(arrays) + ']'.repeat(arrays)) }, undefined).form;
  expect([formOf(50_000), formOf(50_001)]).toEqual(['json', 'text']);
});

test('a value with more than 50,000 elements is shown as text', () => {
  const formOf = (length: number): string =>
    formatVersion({ ...KV, value: Buffer.from(JSON.stringify(new Array<number>(length).fill(1))) }, undefined).form;
  expect([formOf(50_000), formOf(50_001)]).toEqual(['json', 'text']);
});
