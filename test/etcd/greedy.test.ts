/** Goal: no request takes much more memory or time than its size lets expect. Method: a store on a log in memory, called over real sockets. */
import { EventEmitter } from 'node:events';
import { IncomingMessage, ServerResponse } from 'node:http';
import { connect, Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { HttpCall } from '../../services/learner/etcd/http-call.ts';
import { METHODS } from '../../services/learner/etcd/json-methods.ts';
import { lineOf } from '../../services/learner/etcd/line.ts';
import { pagesOf } from '../../services/learner/etcd/pages.ts';
import { watchPlaces } from '../../services/learner/etcd/served-store.ts';
import { SNAPSHOTS_MAX } from '../../services/learner/etcd/snapshot-places.ts';
import { sendSnapshot } from '../../services/learner/etcd/snapshot.ts';
import { messageOf } from '../../shared/base/errors.ts';
import type { Caller } from '../../shared/wire/codec/header.ts';
import { StorePlaces } from '../../services/learner/etcd/store-places.ts';
import { Shares } from '../../shared/base/shares.ts';
import { GaveWay } from '../../shared/rpc/server/limits.ts';
import { realClock } from '../../shared/process/clock.ts';
import { encodeJson, parseObject } from '../../shared/machine/json.ts';
import { errorReader } from '../../shared/rpc/call-error.ts';
import { connect as connectTo } from '../../shared/rpc/connection.ts';
import { Exchange } from '../../shared/rpc/http.ts';
import { memoryOf } from '../../shared/base/budget.ts';
import { DEFAULT_TIMING } from '../../shared/base/timing.ts';
import { silentLog } from '../support/silent-log.ts';
import { STORE_KEY_BYTES_MAX } from '../../shared/kv/rows.ts';
import { namesOf } from '../../shared/kv/users.ts';
import { AuthService, KVService, PutRequest } from '../../shared/wire/gen-store/etcd/rpc.ts';
import type { TxnRequest } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { decodedBytesOf, served } from '../../shared/wire/raw.ts';
import { until } from '../support/until.ts';
import { LocalStore } from './local-store.ts';
import type { Call } from '../../shared/wire/calls.ts';
import { MemoryCall } from '../support/calls.ts';

let store: LocalStore;
beforeEach(async () => {
  store = await LocalStore.start({ answerBytesMax: 32_000_000, watches: watchPlaces(6_000) });
});
afterEach(() => {
  jest.restoreAllMocks();
  return store.stop();
});

test('a request with very many fields is not decoded to its end, and the fields of others are counted', () => {
  const decode = (count: number): TxnRequest =>
    served(KVService).txn.requestDeserialize(Buffer.alloc(2 * count, Uint8Array.of(10, 0)));
  expect(decode(30_000) instanceof Error).toBe(true);
  expect([1, 1_000].map(decode).map(decodedBytesOf)).toEqual([0, 400_000]);
});

test('the texts of a request are counted with two bytes for each character', () => {
  const { requestSerialize, requestDeserialize } = served(AuthService).userGet;
  const request = requestDeserialize(requestSerialize({ name: `${'a'.repeat(8_000)}€` }));
  expect(decodedBytesOf(request)).toBeGreaterThan(16_000);
});

test('a store takes no more watches than fit into their part of the heap', () => {
  expect(store.served.watches.common.max).toBe(4);
});

test('a single store has no places beyond the common ones', () => {
  const { watches } = store.served;
  expect([watches.take('a', 2), watches.take('b', 2), watches.take('c')]).toEqual([true, true, false]);
});

test('each of several stores has its part of an eighth more places, half of it for one caller, and all come back', () => {
  const common = new Shares(64);
  const [one, other] = [new StorePlaces(common, () => 2), new StorePlaces(common, () => 2)];
  const fill = (places: StorePlaces, caller: string): number => {
    let count = 0;
    while (places.take(caller)) count++;
    return count;
  };
  expect(['a', 'b', 'c'].map((caller) => fill(one, caller))).toEqual([34, 34, 0]);
  expect(['a', 'c', 'd'].map((caller) => fill(other, caller))).toEqual([2, 2, 0]);
  one.giveBack('a', 34);
  expect([common.taken, fill(one, 'c')]).toEqual([32, 34]);
});

test('a read of short keys is large by the memory that they take', async () => {
  const read = jest.spyOn(store.node, 'read');
  const isLarge = (keys: number): Promise<boolean | undefined> =>
    store.served.read(callOf('somebody'), true, function* (rows) {
      const { hold } = store.served.answerable(rows);
      for (let i = 0; i < keys; i++) hold?.(4);
      yield;
      return read.mock.lastCall?.[4]?.isLarge(rows);
    });
  expect([await isLarge(1_000), await isLarge(2_000)]).toEqual([false, true]);
});

test('JSON with very many fields is not read', async () => {
  const body = `{"compare":[${'{},'.repeat(20_000)}{}]}`;
  const response = await fetch(`http://${store.address}/v3/kv/txn`, { method: 'POST', body });
  expect(await response.text()).toContain('too many fields');
});

async function post(path: string, body: string): Promise<string> {
  return (await fetch(`http://${store.address}${path}`, { method: 'POST', body })).text();
}

test('a login reads the store in the turn of its caller', async () => {
  const look = jest.spyOn(store.node, 'look');
  expect(await post('/v3/auth/authenticate', '{"name":"ann"}')).toContain('authentication is not enabled');
  expect(look.mock.calls.map(([, , , caller]) => caller)).toEqual([expect.stringContaining('127.0.0.1')]);
});

test.each([
  ['objects', '{"aB":', '}'],
  ['lists', '{"aB":[', ']}'],
])('JSON with camel-case names does not grow with the depth of its %s', async (_, open, close) => {
  const read = jest.spyOn(METHODS.get('/v3/kv/range')!, 'read');
  const body = `${open.repeat(12)}1${close.repeat(12)}`;
  await post('/v3/kv/range', body);
  expect(JSON.stringify(read.mock.calls[0]?.[0]).length).toBeLessThan(2 * body.length);
});

test('JSON has transactions as deep as a store takes them, and is not read if it is far deeper', async () => {
  const nested = (depth: number): string =>
    `${'{"success":[{"requestTxn":'.repeat(depth - 1)}{}${'}]}'.repeat(depth - 1)}`;
  expect(await post('/v3/kv/txn', nested(40))).toContain('"succeeded":true');
  expect(await post('/v3/kv/txn', nested(500))).toContain('nested more than 100 deep');
});

test('an object with a length does not become so many bytes', async () => {
  expect(await post('/v3/kv/range', '{"key":{"length":1000}}')).toContain('expected Uint8Array, got object');
});

test('an error repeats little of a request', async () => {
  expect((await post(`/${'x'.repeat(10_000)}`, '{}')).length).toBeLessThan(3_000);
});

test('requests that wait behind a watch keep nothing once their connection has ended', async () => {
  const requestOf = (path: string, body: string): string =>
    `POST ${path} HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
  const watch = requestOf('/v3/watch', '{"create_request":{"key":"YQ=="}}');
  const socket = connect(Number(store.address.split(':')[1]), '127.0.0.1');
  socket.write(watch + watch + requestOf('/v3/maintenance/snapshot', '{}'));
  await new Promise((resolve) => socket.once('data', resolve));
  // By its answer, everything that came before is under way.
  await post('/v3/kv/range', '{"key":"YQ=="}');
  const open = store.streams;
  socket.destroy();
  await until(() => store.streams < open);
  expect([store.streams, store.served.snapshots.taken]).toEqual([0, 0]);
});

test.each([
  ['all roles of a snapshot wait in its stream at once, where the limits for unread messages count them', 700, 3],
  ['control: few roles take one message', 1, 1],
])('%s', async (_, roles, messages) => {
  const caller = connectTo(store.address, { fromStatus: errorReader(store.address) });
  for (let i = 0; i < roles; i++) {
    const name = `role ${i}`;
    await caller.unary(AuthService.roleAdd, { name }, { timeoutMs: 60_000 });
    const perm = { permType: 0 as const, key: new Uint8Array(1_800), rangeEnd: new Uint8Array(1_800).fill(1) };
    await caller.unary(AuthService.roleGrantPermission, { name, perm }, { timeoutMs: 60_000 });
  }
  caller.close();
  // Its caller takes nothing.
  const stream = Object.assign(new EventEmitter(), { write: jest.fn() });
  const sending = sendSnapshot(store.served, stream as never, callOf('somebody'));
  await until(() => stream.write.mock.calls.length > 0);
  stream.emit('cancelled');
  await sending;
  expect(stream.write).toHaveBeenCalledTimes(messages);
});

test.each([
  ["an operator's snapshot needs none of the places that clients can keep", 'operator', {}, 'sent'],
  ["control: a client's does", 'client', {}, 'etcdserver: too many requests'],
  ['without TLS, neither does that of an operator by the secret', 'operator', undefined, 'sent'],
] as const)('%s', async (_, role, identity, outcome) => {
  const { snapshots } = store.served;
  const others = Array.from('abcdefgh', (name) => ({ name }));
  for (const other of others) snapshots.take(other, other.name);
  const stream = Object.assign(new EventEmitter(), {
    write: jest.fn(() => setImmediate(() => stream.emit('cancelled'))),
  });
  const sending = sendSnapshot(
    store.served,
    stream as never,
    callOf('somebody', { role, id: undefined, name: `${role} ann` }, identity),
  );
  expect(await sending.then(() => 'sent', messageOf)).toBe(outcome);
  for (const other of others) snapshots.giveBack(other);
});

test.each([
  ['the newest snapshot of a caller that has several gives way to that of another', 'aaaabbbbc', 0, 7],
  ['a snapshot that was not read for 10 s gives way to another', 'abcdefghi', 10_001, 0],
  ['control: until then, it keeps its place', 'abcdefghi', 10_000, undefined],
  ['control: no caller loses a place to one that would then have more', 'aabbccdee', 0, undefined],
  ['control: nor to one that has half of them', 'abcdeeeee', 10_001, undefined],
])('%s', async (_, callers, ms, loser) => {
  const clock = jest.spyOn(performance, 'now').mockReturnValue(0);
  const streams: EventEmitter[] = [];
  const outcomes: Promise<string>[] = [];
  for (const [at, caller] of Array.from(callers).entries()) {
    if (at === SNAPSHOTS_MAX) clock.mockReturnValue(ms);
    // Its caller takes nothing.
    const stream = new EventEmitter();
    const written = new Promise((resolve) => Object.assign(stream, { write: resolve }));
    const outcome = sendSnapshot(store.served, stream as never, callOf(caller)).then(() => 'kept', messageOf);
    await Promise.race([written, outcome]);
    streams.push(stream);
    outcomes.push(outcome);
  }
  clock.mockRestore();
  for (const stream of streams) stream.emit('cancelled');
  const expected: unknown[] = outcomes.map(() => 'kept');
  if (loser === undefined) expected[SNAPSHOTS_MAX] = 'etcdserver: too many requests';
  else expected[loser] = expect.stringContaining('another snapshot needs its place');
  expect(await Promise.all(outcomes)).toEqual(expected);
});

const callOf = (source: string, caller?: Caller, identity?: unknown): MemoryCall =>
  new MemoryCall({ peer: source, ...(caller && { caller }), hasCertificate: identity !== undefined });

test.each([
  ['long reads that wait take no more steps once their caller has left', true, 0],
  ['long reads that wait, and then end in their first step, have a turn each', false, 1],
])('%s', async (_, hasLeft, stepsInTurn) => {
  const calls = Array.from({ length: 100 }, () => callOf('greedy'));
  const begun = new Set<Call>();
  let isOver = false;
  const steps: Call[] = [];
  const reads = calls.map((call) =>
    store.served.read(call, true, function* () {
      if (isOver) steps.push(call);
      begun.add(call);
      while (!isOver) yield;
    }),
  );
  await until(() => begun.size === calls.length);
  isOver = true;
  if (hasLeft) for (const call of calls) call.cancel();
  expect(await mostInTurn(reads, () => steps.splice(0).length)).toBe(stepsInTurn);
});

test.each([
  ['a read ends once it has twice kept its snapshot for store.read.time', [60_001, 60_001], '', /store.read.time$/],
  ['so does a large one', [60_001, 60_001], 'large', /store.read.time$/],
  ['its second try has a new snapshot, and the whole time', [60_001, 60_000], '', /^2 snapshots, 1 open$/],
  ['control: until then, it keeps the first', [60_000], '', /^1 snapshots/],
  ['it has 5 s while its snapshot makes the file grow on a disk that is short', [5_001, 5_001], 'costly', /it more$/],
  ['control: not less', [5_000], 'costly', /^1 snapshots/],
])('%s', async (_, times, kind, outcome) => {
  store.served.settings = { ...store.served.settings, readMsMax: 60_000 };
  const { store: disk } = store.log.learners[0]!;
  const snapshotOf = disk.snapshotOf.bind(disk);
  let [taken, closed, now] = [0, 0, 0];
  disk.snapshotOf = (log) => {
    taken++;
    return { ...snapshotOf(log), isTooCostly: () => kind === 'costly', close: () => closed++ };
  };
  jest.spyOn(realClock, 'now').mockImplementation(() => now);
  const read = store.served.read(callOf('greedy'), true, function* (rows) {
    if (kind === 'large') store.served.answerable(rows).hold?.(2_000_000);
    for (let step = 0; step < 10; step++) yield;
    now += times[taken - 1]!;
    yield;
    return `${taken} snapshots, ${taken - closed} open`;
  });
  expect(await read.catch(messageOf)).toMatch(outcome);
});

test.each([
  ['reads that take too long only because they are many are all answered', 0],
  ['so are large ones', 2_000_000],
])('%s', async (_, bytes) => {
  store.served.settings = { ...store.served.settings, readMsMax: 60_000 };
  let now = 0;
  jest.spyOn(realClock, 'now').mockImplementation(() => now);
  const reads = Array.from({ length: 16 }, () =>
    store.served.read(callOf('busy'), true, function* (rows) {
      store.served.answerable(rows).hold?.(bytes);
      for (let step = 0; step < 100; step++, now += 100) yield;
    }),
  );
  await expect(Promise.all(reads)).resolves.toHaveLength(16);
});

test('the second try of a read that holds little does not keep large reads waiting', async () => {
  store.served.settings = { ...store.served.settings, readMsMax: 60_000 };
  const state = { now: 0, tries: 0, isOver: false };
  jest.spyOn(realClock, 'now').mockImplementation(() => state.now);
  const slow = store.served.read(callOf('slow'), true, function* () {
    for (let step = 0; step < 10; step++) yield;
    if (++state.tries === 1) state.now += 60_001;
    while (!state.isOver) yield;
  });
  await until(() => state.tries === 2);
  await store.served.read(callOf('other'), true, function* (rows) {
    store.served.answerable(rows).hold?.(2_000_000);
    for (let step = 0; step < 10; step++) yield;
    state.isOver = true;
  });
  await expect(slow).resolves.toBeUndefined();
});

test('a call that is ended for a limit says so, and is counted under it', async () => {
  const error = new GaveWay('store.read.time', 'too long', 'RESOURCE_EXHAUSTED');
  jest.spyOn(store.served, 'read').mockRejectedValue(error);
  const caller = connectTo(store.address, { fromStatus: errorReader(store.address) });
  await expect(caller.unary(AuthService.roleList, {}, { timeoutMs: 60_000 })).rejects.toThrow('too many requests');
  caller.close();
  expect(store.refusals?.get('store.read.time')).toBe(1);
});

/** The most that `take` has returned for one turn of the event loop, until all of the work has ended. */
async function mostInTurn(work: readonly Promise<unknown>[], take: () => number): Promise<number> {
  const ended = Promise.allSettled(work).then(() => true);
  let most = 0;
  for (let isDone = false; !isDone; most = Math.max(most, take()))
    isDone = await Promise.race([ended, nextTurn(false)]);
  return most;
}

test('large reads that wait for one another, and then end in their first step, have a turn each', async () => {
  const large = new Set<string>();
  const ended: string[] = [];
  const reads = Array.from('abcdef', (source) =>
    store.served.read(callOf(source), true, function* (rows) {
      // What comes before the snapshot is done twice.
      yield;
      yield;
      store.served.answerable(rows).hold?.(2_000_000);
      large.add(source);
      do yield;
      while (large.size < 6);
      // The first holds the place until the others wait for it.
      if (source === 'a') for (let i = 0; i < 200; i++) yield;
      ended.push(source);
    }),
  );
  expect(await mostInTurn(reads, () => ended.splice(0).length)).toBe(1);
});

test('calls whose tokens made them wait for a quorum together go on in turns', async () => {
  const metadata = { token: 'a.b.9' };
  const ready: number[] = [];
  const calls = Array.from({ length: 500 }, (_, at) =>
    store.served.ready(new MemoryCall({ metadata })).then(() => ready.push(at)),
  );
  expect(await mostInTurn(calls, () => ready.splice(0).length)).toBe(128);
});

test('a long list of roles is read in steps, and counts towards the limit of an answer', async () => {
  const names = Array.from({ length: 1_200 }, (_, at) => String(at).padStart(4, '0'));
  await Promise.all(names.map((name) => store.served.change(callOf('a'), { $case: 'roleAdd', value: { name } })));
  const listed = jest.spyOn(store.node, 'read');
  const caller = connectTo(store.address, { fromStatus: errorReader(store.address) });
  const list = (): Promise<unknown> => caller.unary(AuthService.roleList, {}, { timeoutMs: 60_000 });
  expect([await list(), listed.mock.calls.length]).toMatchObject([{ roles: names }, 1]);
  expect(store.node.view((rows) => [...namesOf(rows, 'role')].length)).toBe(2);
  store.served.settings = { ...store.served.settings, answerBytesMax: 10_000 };
  await expect(list()).rejects.toThrow('request is too large');
  caller.close();
});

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

test('the rights for writes are checked in turns, because a user may have very many', async () => {
  await post('/v3/auth/user/add', '{"name":"root","password":"p"}');
  await post('/v3/auth/user/grant', '{"user":"root","role":"root"}');
  await post('/v3/auth/enable', '{}');
  const seen: string[] = [];
  jest.spyOn(store.served, 'permitsOf').mockImplementation((_rows, call) => {
    for (const end = performance.now() + 11; performance.now() < end;);
    seen.push(call.source);
    throw new Error('checked');
  });
  const put = (source: string): Promise<unknown> =>
    store.served.change(callOf(source), { $case: 'put', value: PutRequest.fromPartial({ key: Uint8Array.of(1) }) });
  await Promise.allSettled(['greedy', 'greedy', 'greedy', 'greedy', 'other'].map(put));
  expect(seen.slice(0, 3)).toContain('other');
});

test('Status asks whether the cluster decides only for a caller that may have the answer', async () => {
  const asked = jest.spyOn(store.served.led, 'isLed');
  await post('/v3/maintenance/status', '{}');
  expect(asked).toHaveBeenCalledTimes(1);
  await post('/v3/auth/user/add', '{"name":"root","password":"p"}');
  await post('/v3/auth/user/grant', '{"user":"root","role":"root"}');
  await post('/v3/auth/enable', '{}');
  await post('/v3/maintenance/status', '{}');
  expect(asked).toHaveBeenCalledTimes(1);
});

test('an answer above 32 MiB is not turned into JSON', () => {
  const statusOf = (bytes: number): number => {
    const request = new IncomingMessage(new Socket());
    const response = new ServerResponse(request);
    const method = { ...METHODS.get('/v3/kv/range')!, write: () => [] };
    const resources = { memory: memoryOf(2 ** 30, silentLog, realClock), timing: DEFAULT_TIMING };
    new HttpCall(new Exchange(request, response, undefined, resources), method, false).respond(
      Buffer.allocUnsafe(bytes),
    );
    response.emit('close');
    return response.statusCode;
  };
  expect([2 ** 25, 2 ** 25 + 1].map(statusOf)).toEqual([200, 429]);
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

test('monitors that ask at the same time share one look at the cluster', async () => {
  const look = jest.spyOn(store.node, 'look');
  const pages = pagesOf(store.served, { contentType: '', scrape: () => Promise.resolve('') });
  const ask = async (): Promise<unknown> => (await pages['/readyz']?.(new URLSearchParams()))?.code;
  expect(await Promise.all([ask(), ask(), ask()])).toEqual([200, 200, 200]);
  expect(look).toHaveBeenCalledTimes(1);
  await ask();
  expect(look).toHaveBeenCalledTimes(2);
});

test('of the name of a lock or an election, no more is compared than a key can have', () => {
  const { from, below } = lineOf(new Uint8Array(2_000_000));
  expect([from.length, below.length]).toEqual([STORE_KEY_BYTES_MAX + 1, STORE_KEY_BYTES_MAX + 1]);
  expect(lineOf(new Uint8Array(STORE_KEY_BYTES_MAX - 1)).from).toHaveLength(STORE_KEY_BYTES_MAX);
});
