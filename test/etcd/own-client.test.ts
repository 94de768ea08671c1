/**
 * Goal: Synod's own client keeps its promises about keys, locks, elections and consumers, also when answers are lost. Method: a store on a log
 * in memory, whose answers the test drops or holds back.
 */
import { EventEmitter } from 'node:events';
import { Metadata } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { SynodError } from '#shared/base/errors.ts';
import { CALL, checkOptions } from '#shared/client/arguments.ts';
import type { CallOptions } from '#shared/client/types.ts';
import { ClientError } from '#shared/client/errors.ts';
import { CompactedError, connect } from '#shared/client/index.ts';
import type { ClientOptions, Consumer, Entry, Stream, SynodClient } from '#shared/client/index.ts';
import { StoreClient } from '#shared/client/store/client.ts';
import { StoredConsumer } from '#shared/client/store/consumer.ts';
import { logSource } from '#shared/client/store/sources.ts';
import type { Learners } from '#shared/client/store/sources.ts';
import { WATCHES_MAX } from '#shared/client/store/watching.ts';
import { createStream } from '#shared/client/streams.ts';
import { ElectionService } from '#shared/wire/gen-store/etcd/election.ts';
import { LockService } from '#shared/wire/gen-store/etcd/lock.ts';
import { AuthService, ClusterService, KVService, LeaseService, PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { utf8 } from '../support/store.ts';
import { until } from '../support/until.ts';
import { LocalStore } from '../support/local-store.ts';

/** No time limit and no lease ends in these tests. */
const LONG_MS = 600_000;
const HOLD = { ttlMs: LONG_MS };

let store: LocalStore;
let synod: SynodClient;
/** For the calls of etcd. */
let raw: StoreClient;
const ends: (() => Promise<void>)[] = [];

function client(options: ClientOptions = {}): SynodClient {
  const made = connect({ stores: [store.address], timeoutMs: LONG_MS, attemptMs: LONG_MS, ...options });
  ends.push(() => made[Symbol.asyncDispose]());
  return made;
}

beforeEach(async () => {
  store = await LocalStore.start();
  synod = client();
  const limits = { timeoutMs: LONG_MS, attemptMs: LONG_MS };
  raw = new StoreClient({ addresses: [store.address], tls: undefined, user: undefined, ...limits });
});
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
  await raw.end();
  await store.stop();
});

/** The next transaction that writes ends with outcome unknown, after `meanwhile`. */
function loseAnswer({ takesEffect = true, meanwhile = (): Promise<unknown> => Promise.resolve() } = {}): void {
  const change = store.served.change.bind(store.served);
  store.served.change = async (call, request, answer) => {
    if (request.$case !== 'txn') return change(call, request, answer);
    store.served.change = change;
    if (takesEffect) await change(call, request, answer);
    await meanwhile();
    throw new SynodError('UNAVAILABLE', 'this learner is stopping', 'unknown');
  };
}

async function next<T>(stream: Stream<T> | AsyncIterator<T>): Promise<T> {
  const { done, value } = (await stream.next()) as IteratorResult<T, undefined>;
  if (done === true) throw new Error('the stream has ended');
  return value;
}

/** Resolves with the keys once there are so many. */
async function keys(prefix: string, count: number): Promise<string[]> {
  for (;;) {
    const found = await synod.store.list(prefix);
    if (found.length === count) return found.sort((a, b) => a.createRevision - b.createRevision).map(({ key }) => key);
    for await (const _ of synod.watch(prefix, { prefix: true, from: found.revision + 1 })) break;
  }
}

async function compact(): Promise<void> {
  const { revision } = await synod.store.put('other', '');
  await raw.call(KVService.compact, { revision: BigInt(revision), physical: false });
}

describe('keys', () => {
  test('are written, read, listed and deleted, as strings and as bytes', async () => {
    const { revision } = await synod.store.put('a/1', 'é');
    await synod.store.put(utf8('a/2'), Uint8Array.of(255));
    await synod.store.put('a0', '');
    const first = { key: 'a/1', text: 'é', version: 1, createRevision: revision, modRevision: revision };
    expect(await synod.store.get('a/1')).toMatchObject(first);
    const listed = await synod.store.list('a/');
    expect([listed.revision, listed.map(({ value }) => [...value])]).toEqual([revision + 2, [[195, 169], [255]]]);
    expect(await synod.store.delete('a/', { prefix: true })).toEqual({ deleted: 2, revision: revision + 3 });
    expect([await synod.store.get('a/1'), (await synod.store.list('')).length]).toEqual([undefined, 1]);
  });

  test('a transaction does one of its two lists', async () => {
    const once = { if: [{ key: 'k', modRevision: 0 }], then: [{ put: 'k', value: '1' }], else: [{ delete: 'k' }] };
    expect((await synod.store.transaction(once)).succeeded).toBe(true);
    expect(
      (
        await synod.store.transaction({
          if: [
            { key: 'k', value: '1' },
            { key: 'k', version: 1 },
          ],
        })
      ).succeeded,
    ).toBe(true);
    expect((await synod.store.transaction(once)).succeeded).toBe(false);
    expect(await synod.store.get('k')).toBeUndefined();
  });

  test.each<[string, () => Promise<unknown>]>([
    ['exactly one of', () => synod.store.transaction({ if: [{ key: 'k', modRevision: undefined as never }] })],
    ['has no option "when"', () => synod.store.transaction({ when: [] } as never)],
    ['a key must not be empty', () => synod.store.delete('', { prefix: true })],
    ['a value must be a string or a Uint8Array', () => synod.store.put('k', 1 as never)],
    ['write { signal }', () => synod.store.put('k', '', AbortSignal.abort() as never)],
    ['must be a lease', () => synod.store.put('k', '', { lease: Promise.resolve() as never })],
    ['must be a whole number', () => synod.counter('c').add(0.5)],
  ])('what cannot be meant is refused: %s', async (text, call) => {
    await expect(call()).rejects.toMatchObject({ name: 'TypeError', message: expect.stringContaining(text) });
  });

  test('a write whose answer is lost is not made again, and says that its outcome is unknown', async () => {
    loseAnswer();
    await expect(synod.store.put('k', '')).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'unknown' });
    expect((await synod.store.get('k'))?.version).toBe(1);
  });

  test('a write that is too large to be sent has no effect', async () => {
    const refused = { name: 'ClientError', code: 'INVALID_ARGUMENT', outcome: 'none' };
    await expect(synod.store.put('k', Buffer.alloc(5_000_000))).rejects.toMatchObject(refused);
  });

  test('a write that is given up before it is sent has no effect', async () => {
    const put = synod.store.put('k', '', { signal: AbortSignal.abort() });
    await expect(put).rejects.toMatchObject({ code: 'CANCELLED', outcome: 'none' });
    expect(await synod.store.get('k')).toBeUndefined();
  });

  test('go with their lease', async () => {
    const lease = await synod.lease(HOLD);
    await synod.store.put('k', '', { lease });
    expect([lease.signal.aborted, (await synod.store.list('k')).length]).toEqual([false, 1]);
    await lease[Symbol.asyncDispose]();
    expect([lease.signal.aborted, (await synod.store.list('k')).length]).toEqual([true, 0]);
    await expect(synod.store.put('k', '', { lease: lease.id })).rejects.toMatchObject({
      code: 'NOT_FOUND',
      outcome: 'none',
    });
  });

  test('of a store with users need the option user, and a client that came before them logs in then', async () => {
    const user = { name: 'root', password: 'secret' };
    await raw.call(AuthService.userAdd, { ...user, options: undefined, hashedPassword: '' });
    await raw.call(AuthService.userGrantRole, { user: 'root', role: 'root' });
    const root = client({ user });
    await root.store.get('k');
    await raw.call(AuthService.authEnable, {});
    await expect(synod.store.put('k', '')).rejects.toThrow('give connect the option user');
    const { revision } = await root.store.put('k', 'v');
    expect((await next(root.watch('k', { from: revision }))).text).toBe('v');
  });
});

describe('changes', () => {
  test('a watch tells each once, and after a compaction of what it has not told it throws', async () => {
    const { revision: from } = await synod.store.transaction({
      then: ['w/a', 'w/b'].map((put) => ({ put, value: '1' })),
    });
    await synod.store.delete('w/a');
    const told: string[] = [];
    for await (const { type, key, revision } of synod.watch('w/', { prefix: true, from }))
      if (told.push(`${type} ${key} ${revision - from}`) === 3) break;
    expect(told).toEqual(['put w/a 0', 'put w/b 0', 'delete w/a 1']);
    await compact();
    await expect(synod.watch('w/', { prefix: true, from }).next()).rejects.toBeInstanceOf(CompactedError);
  });

  test('latest reads again after a compaction, and tells no value twice', async () => {
    const [changed, same] = [synod.latest('k'), synod.latest('quiet')];
    await synod.store.put('quiet', 'old');
    expect([await next(changed), (await next(same))?.text]).toEqual([undefined, 'old']);
    for (const value of ['1', '2']) await synod.store.put('k', value);
    await compact();
    const later = next(same);
    expect((await next(changed))?.text).toBe('2');
    await synod.store.put('quiet', 'new');
    await synod.store.delete('k');
    expect([await next(changed), (await later)?.text]).toEqual([undefined, 'new']);
  });

  test('a watch beyond the limit is refused, calls go on, and one that ends makes room', async () => {
    const { revision: from } = await synod.store.put('k', 'v');
    const open = Array.from({ length: WATCHES_MAX }, () => synod.watch('k', { from }));
    await Promise.all(open.map(next));
    await expect(next(synod.watch('k', { from }))).rejects.toThrow('has 400 watches open');
    expect((await synod.store.get('k'))?.text).toBe('v');
    await open[0]!.return();
    expect((await next(synod.watch('k', { from }))).text).toBe('v');
  });

  test('a loop that waits ends by its signal and by disposal, and throws when the client is closed', async () => {
    const aborting = new AbortController();
    const streams = [synod.watch('k', { signal: aborting.signal }), synod.watch('k'), synod.watch('k')];
    const waiting = Promise.allSettled(streams.map((stream) => stream.next()));
    await until(() => store.streams === 3);
    aborting.abort();
    await streams[1]?.[Symbol.asyncDispose]();
    synod.close();
    const ended = { value: { done: true } };
    expect(await waiting).toMatchObject([ended, ended, { reason: { message: 'the client is closed' } }]);
    await until(() => store.streams === 0);
  });
});

test('a learner that hears no quorum refuses the list of members only to a caller that wants a leader', async () => {
  const deaf = await LocalStore.start({}, undefined, () => 'it hears nobody');
  const caller = new StoreClient({ addresses: [deaf.address], tls: undefined, user: undefined, timeoutMs: LONG_MS });
  ends.push(
    () => deaf.stop(),
    () => caller.end(),
  );
  const connection = await caller.connection();
  const list = (headers = {}) =>
    connection.unary(ClusterService.memberList, { linearizable: false }, { timeoutMs: LONG_MS, headers });
  await list();
  await expect(list({ hasleader: 'true' })).rejects.toMatchObject({ message: 'it hears nobody', outcome: 'none' });
});

test('a client that meets another store at its address says so, and sends nothing more there', async () => {
  const { revision } = await synod.store.put('k', 'old');
  store.served.identity = { ...store.served.identity, cluster: 17n };
  await expect(next(synod.watch('k', { from: revision }))).rejects.toThrow('another store answers at');
  await expect(synod.store.put('k', 'new')).rejects.toMatchObject({ code: 'FAILED_PRECONDITION', outcome: 'none' });
  expect((await client().store.get('k'))?.text).toBe('old');
});

test('a client that has met another store goes on when its own is back', async () => {
  await synod.store.put('k', 'old');
  const { cluster } = store.served.identity;
  store.served.identity = { ...store.served.identity, cluster: 17n };
  await expect(synod.store.get('k')).rejects.toThrow('another store answers at');
  store.served.identity = { ...store.served.identity, cluster };
  expect((await synod.store.get('k'))?.text).toBe('old');
});

describe('a client with an address of another store that has users', () => {
  const user = { name: 'root', password: 'secret' };
  let other: LocalStore;
  beforeEach(async () => {
    other = await LocalStore.start();
    ends.push(() => other.stop());
    for (const { address } of [store, other]) {
      const admin = new StoreClient({ addresses: [address], tls: undefined, user: undefined, timeoutMs: LONG_MS });
      ends.push(() => admin.end());
      await admin.call(AuthService.userAdd, { ...user, options: undefined, hashedPassword: '' });
      await admin.call(AuthService.userGrantRole, { user: 'root', role: 'root' });
      await admin.call(AuthService.authEnable, {});
    }
  });

  test.each([
    ['while it has a token', false],
    ['when it must log in again', true],
  ])('passes over it without sending its password, %s', async (_, isLoggedOut) => {
    const addresses = [store.address, other.address];
    const root = new StoreClient({ addresses, tls: undefined, user, timeoutMs: LONG_MS, attemptMs: LONG_MS });
    ends.push(() => root.end());
    const put = () => root.ask(KVService.put, PutRequest.fromPartial({ key: utf8('k') }), { effect: 'once' });
    await put();
    const logins = [store, other].map(({ served }) => jest.spyOn(served.ports.secrets, 'isPassword'));
    if (isLoggedOut)
      root.recover(
        new ClientError('UNAUTHENTICATED', 'invalid auth token', 'none').because('token-expired'),
        store.address,
      );
    root.skip();
    expect((await put()).header?.clusterId).toBe(store.served.identity.cluster);
    // Negative control: its own store does get the password.
    expect(logins.map(({ mock }) => mock.calls.length)).toEqual([Number(isLoggedOut), 0]);
  });

  test('logs in again behind a proxy that fails every stream', async () => {
    const place = { addresses: [store.address], tls: undefined, user, timeoutMs: LONG_MS, attemptMs: LONG_MS };
    const root = new StoreClient(place);
    ends.push(() => root.end());
    const put = () => root.ask(KVService.put, PutRequest.fromPartial({ key: utf8('k') }), { effect: 'once' });
    await put();
    const bidi = jest.spyOn(await root.connection(), 'bidi').mockImplementation(() => {
      const stream = Object.assign(new EventEmitter(), { write: () => true, cancel: () => undefined });
      setImmediate(() => stream.emit('error', { code: 14, details: 'bad gateway', metadata: new Metadata() }));
      return stream as never;
    });
    root.recover(
      new ClientError('UNAUTHENTICATED', 'invalid auth token', 'none').because('token-expired'),
      store.address,
    );
    await put();
    // A proxy that holds streams must leave time for the login.
    expect(bidi.mock.calls.map(([, tuning]) => tuning?.timeoutMs)).toEqual([LONG_MS / 3]);
  });
});

test('a client that has had answers hears at once that its store is gone', async () => {
  const gone = await LocalStore.start();
  const place = { addresses: [gone.address], tls: undefined, user: undefined, timeoutMs: LONG_MS, failFast: true };
  const hasty = new StoreClient(place);
  ends.push(() => hasty.end());
  const put = () => hasty.ask(KVService.put, PutRequest.fromPartial({ key: utf8('k') }), { effect: 'repeatable' });
  await put();
  await gone.stop();
  await expect(put()).rejects.toMatchObject({ code: 'UNAVAILABLE', unreachable: true });
});

test('a client asks which store it is before it writes on a new connection', async () => {
  await raw.ask(KVService.put, PutRequest.fromPartial({ key: utf8('k'), value: utf8('old') }), { effect: 'once' });
  (await raw.connection()).renew();
  store.served.identity = { ...store.served.identity, cluster: 17n };
  const put = raw.ask(KVService.put, PutRequest.fromPartial({ key: utf8('k'), value: utf8('new') }), {
    effect: 'once',
  });
  await expect(put).rejects.toMatchObject({ code: 'FAILED_PRECONDITION', outcome: 'none' });
  expect((await synod.store.get('k'))?.text).toBe('old');
});

test('an answer on the spare connection does not vouch for the new one', async () => {
  const old = await raw.connection();
  const late = new ClientError('DEADLINE_EXCEEDED', 'late', 'none', { address: old.address, silent: true });
  await expect(raw.using(() => Promise.reject(late))).rejects.toThrow('late');
  const answer = { header: store.served.header() };
  raw.checkStore(old, answer);
  store.served.identity = { ...store.served.identity, cluster: 17n };
  await expect(raw.connection()).rejects.toThrow('another store answers');
  raw.checkStore(old, answer);
  await expect(raw.connection()).rejects.toThrow('another store answers');
});

test('a stream of proposals ends by its signal and by disposal', async () => {
  const aborting = new AbortController();
  const proposing = client({ proposers: [store.address] });
  const streams = [{ signal: AbortSignal.abort() }, { signal: aborting.signal }, {}].map((options) =>
    proposing.proposeStream('log', options),
  );
  expect(streams.map(({ isClosed }) => isClosed)).toEqual([true, false, false]);
  aborting.abort();
  const disposed = streams[2]?.[Symbol.asyncDispose]();
  expect(streams.map(({ isClosed }) => isClosed)).toEqual([true, true, true]);
  await disposed;
});

describe('a lock', () => {
  test('goes to its waiters in order, with growing tokens, and fences its earlier holder', async () => {
    const first = await synod.lock('l', HOLD);
    const second = synod.lock('l', HOLD);
    await keys('l/', 2);
    let isThirdIn = false;
    const third = synod.lock('l', HOLD).finally(() => (isThirdIn = true));
    await keys('l/', 3);
    expect((await synod.store.transaction({ if: [first.held] })).succeeded).toBe(true);
    await first.release();
    expect((await second).token).toBeGreaterThan(first.token);
    expect([(await synod.store.transaction({ if: [first.held] })).succeeded, isThirdIn]).toEqual([false, false]);
    await (await second).release();
    expect((await third).token).toBeGreaterThan((await second).token);
  });

  test.each([true, false])('has one key after an answer was lost (it took effect: %s)', async (takesEffect) => {
    loseAnswer({ takesEffect, meanwhile: () => synod.store.put('other', '') });
    const { token } = await synod.lock('l', HOLD);
    expect(await synod.store.list('l/')).toMatchObject([{ createRevision: token, version: 1 }]);
  });

  test('leaves no key when its wait is given up, also while the answer about the key is missing', async () => {
    await synod.lock('l', HOLD);
    const [inLine, unanswered] = [new AbortController(), new AbortController()];
    const waiting = synod.lock('l', { ...HOLD, signal: inLine.signal });
    const [holder] = await keys('l/', 2);
    inLine.abort();
    await expect(waiting).rejects.toMatchObject({ code: 'CANCELLED', outcome: 'none' });
    loseAnswer({ meanwhile: () => Promise.resolve().then(() => unanswered.abort()) });
    await expect(synod.lock('l', { ...HOLD, signal: unanswered.signal })).rejects.toMatchObject({ outcome: 'none' });
    await expect(synod.lock('l', { ...HOLD, timeoutMs: 100 })).rejects.toMatchObject({ outcome: 'none' });
    expect(await keys('l/', 1)).toEqual([holder]);
  });

  test('is given up at once while the store is silent, and is released although the signal of the release is aborted', async () => {
    const [lock, abort] = [await synod.lock('l', HOLD), new AbortController()];
    const waiting = synod.lock('l', { ...HOLD, signal: abort.signal });
    await keys('l/', 2);
    const change = store.served.change.bind(store.served);
    let speak = (): void => undefined;
    const silence = new Promise<void>((resolve) => (speak = resolve));
    store.served.change = (call, request, answer) => silence.then(() => change(call, request, answer));
    abort.abort();
    await expect(waiting).rejects.toMatchObject({ code: 'CANCELLED' });
    await lock.release({ signal: lock.signal });
    speak();
    await keys('l/', 0);
  });

  test('is released by a second call if the first has not reached the store', async () => {
    const lock = await synod.lock('l', HOLD);
    const change = store.served.change.bind(store.served);
    store.served.change = () => Promise.reject(new SynodError('UNAVAILABLE', 'no leader'));
    await lock.release({ timeoutMs: 1 });
    store.served.change = change;
    await lock.release();
    expect(await synod.store.list('l/')).toEqual([]);
  });

  test('is waited for through an outage by a client that has reached the store before, and not by a new one', async () => {
    const [known, fresh] = [client({ timeoutMs: 50 }), client({ timeoutMs: 50 })];
    await known.store.get('k', { timeoutMs: LONG_MS });
    const change = store.served.change.bind(store.served);
    store.served.change = () => Promise.reject(new SynodError('UNAVAILABLE', 'no leader'));
    const waiting = known.lock('l', HOLD);
    await expect(fresh.lock('l', HOLD)).rejects.toThrow('not done within 50 ms');
    await expect(fresh.lock('l', HOLD)).rejects.toThrow('not done within 50 ms');
    store.served.change = change;
    expect((await waiting).token).toBeGreaterThan(0);
  });

  test('is not given to a waiter whose lease has ended: that one goes to the end of the line', async () => {
    const first = await synod.lock('l', HOLD);
    const second = synod.lock('l', HOLD);
    const [, key = ''] = await keys('l/', 2);
    const third = synod.lock('l', HOLD);
    await keys('l/', 3);
    await raw.call(LeaseService.leaseRevoke, { ID: BigInt(`0x${key.slice(2)}`) });
    await first.release();
    const winner = await Promise.race([second, third]);
    expect(winner).toBe(await third);
    await winner.release();
    expect((await synod.store.transaction({ if: [(await second).held] })).succeeded).toBe(true);
  });

  test("and etcd's own lock wait for each other", async () => {
    const { ID: lease } = await raw.call(LeaseService.leaseGrant, { ID: 0n, TTL: 600n });
    const order: string[] = [];
    const first = await synod.lock('l', HOLD);
    const theirs = raw.call(LockService.lock, { name: utf8('l'), lease }).finally(() => order.push('etcd'));
    await keys('l/', 2);
    const last = synod.lock('l', HOLD).finally(() => order.push('ours'));
    await keys('l/', 3);
    order.push('release');
    await first.release();
    const { key } = await theirs;
    await keys('l/', 2);
    order.push('unlock');
    await raw.call(LockService.unlock, { key });
    await last;
    expect(order).toEqual(['release', 'etcd', 'unlock', 'ours']);
  });

  test('is given back when its client is disposed of, and so is a place in line', async () => {
    const other = client();
    const { signal } = await other.lock('l', HOLD);
    const waiting = other.lock('l', HOLD).catch(String);
    await keys('l/', 2);
    await other[Symbol.asyncDispose]();
    expect([signal.aborted, await waiting]).toEqual([true, expect.stringContaining('the client is closed')]);
    expect(await synod.store.list('l/')).toEqual([]);
  });
});

test("an election is observed from leader to leader, and etcd's candidates take part", async () => {
  const election = synod.election('e', HOLD);
  const leaders = election.observe();
  expect(await next(leaders)).toBeUndefined();
  const lead = await election.campaign('ours');
  expect(await next(leaders)).toMatchObject({ text: 'ours', token: lead.token });
  const { ID: lease } = await raw.call(LeaseService.leaseGrant, { ID: 0n, TTL: 600n });
  const theirs = raw.call(ElectionService.campaign, { name: utf8('e'), value: utf8('theirs'), lease });
  const second = next(leaders);
  await keys('e/', 2);
  expect((await raw.call(ElectionService.leader, { name: utf8('e') })).kv?.createRevision).toBe(BigInt(lead.token));
  await lead.resign();
  expect([(await second)?.text, (await election.leader())?.text]).toEqual(['theirs', 'theirs']);
  await raw.call(ElectionService.resign, { leader: (await theirs).leader });
  expect(await next(leaders)).toBeUndefined();
});

describe('a consumer', () => {
  /** Of a log without an end, whose entries are from `client`. `error`: how reads of it end. */
  function consumer(name = 'c', client = 'a', error?: ClientError): { it: Consumer; entries: AsyncIterator<Entry> } {
    const at = (slot: number): Entry => ({ slot, client, session: 0, sequence: slot, effect: 'applied' }) as Entry;
    const logs: Omit<Learners, 'askWithSlot'> = {
      subscribe: (_, { from = 0, signal }) =>
        createStream([signal], async function* () {
          for (let slot = from; ; slot++) yield await Promise.resolve(at(slot));
        }),
      read: async (_, { from = 0, to, ...options }) => {
        checkOptions<CallOptions>('read', options, CALL);
        expect(to).toBe(from + 1);
        if (error !== undefined) throw error;
        // Without a client, the log is trimmed, and a read from slot 0 begins at its first slot.
        return Promise.resolve(client === '' ? { entries: [], first: 1 } : { entries: [at(from)], first: 0 });
      },
    };
    const it = new StoredConsumer(raw, logSource(logs, 'jobs'), name, {});
    return { it, entries: it[Symbol.asyncIterator]() };
  }
  const EFFECT = { then: [{ put: 'effect', value: '' }] };
  const effects = async (): Promise<number> => (await synod.store.get('effect'))?.version ?? 0;
  async function commitNext({ it, entries } = consumer()): Promise<boolean> {
    return it.commit(await next(entries), EFFECT);
  }

  test('goes on after its last commit, and one of another name from the start', async () => {
    const { it, entries } = consumer();
    const [a, b] = [await next(entries), await next(entries), await next(entries)];
    expect(await Promise.all([a, b, a].map((entry) => it.commit(entry, EFFECT)))).toEqual([true, true, false]);
    expect([(await next(consumer().entries)).slot, await consumer('d').it.position(), await effects()]).toEqual([
      2, 0, 2,
    ]);
    await it[Symbol.asyncDispose]();
    expect((await entries.next()).done).toBe(true);
  });

  test('refuses a position that is from another log, until somebody sets it', async () => {
    await commitNext();
    const refusal = { code: 'FAILED_PRECONDITION', message: expect.stringContaining('consumers/jobs/c') };
    await expect(next(consumer('c', 'b').entries)).rejects.toMatchObject(refusal);
    const absent = new ClientError('NOT_FOUND', 'there is no log', 'none').because('no-such-log');
    await expect(next(consumer('c', 'a', absent).entries)).rejects.toMatchObject(refusal);
    const ended = new ClientError('NOT_FOUND', 'log "jobs" was ended', 'none');
    await expect(next(consumer('c', 'a', ended).entries)).rejects.toBe(ended);
    // Negative control: the entry that it committed may be trimmed.
    const trimmed = new ClientError('OUT_OF_RANGE', 'trimmed', 'none');
    expect((await next(consumer('c', 'a', trimmed).entries)).slot).toBe(1);
    expect((await next(consumer('c', '').entries)).slot).toBe(1);
    await synod.store.put('consumers/jobs/c', '1');
    expect((await next(consumer('c', 'b').entries)).slot).toBe(1);
  });

  test('that has not reached a learner yet keeps the usual time limit, so that a wrong address is an error', async () => {
    await commitNext();
    const read = jest
      .fn<Learners['read']>()
      .mockRejectedValue(new ClientError('UNAVAILABLE', 'nobody answers', 'none'));
    const it = new StoredConsumer(raw, logSource({ read }, 'jobs'), 'c', {});
    await expect(it[Symbol.asyncIterator]().next()).rejects.toThrow('nobody answers');
    expect(read.mock.calls[0]?.[1].timeoutMs).toBeUndefined();
  });

  test('that shares its name commits no entry that the other has committed, and goes on behind it', async () => {
    const [one, other] = [consumer(), consumer()];
    const entry = await next(one.entries);
    expect([await commitNext(other), await commitNext(other)]).toEqual([true, true]);
    expect(await one.it.commit(entry, EFFECT)).toBe(false);
    expect([(await next(one.entries)).slot, await effects()]).toEqual([2, 2]);
  });

  test('gets an entry again if a condition of its commit does not hold, and cannot commit past it', async () => {
    const { it, entries } = consumer();
    const [a, b] = [await next(entries), await next(entries)];
    const commits = [it.commit(a, { ...EFFECT, if: [{ key: 'no', version: 1 }] }), it.commit(b, EFFECT)];
    expect([await Promise.all(commits), (await next(entries)).slot, await effects()]).toEqual([[false, false], 0, 0]);
  });

  test('cannot commit past an entry whose effects were refused as arguments', async () => {
    const { it, entries } = consumer();
    const [a, b] = [await next(entries), await next(entries)];
    await expect(it.commit(a, { then: [{ put: '', value: 'x' }] })).rejects.toThrow(TypeError);
    expect([await it.commit(b, EFFECT), await it.position()]).toEqual([false, 0]);
  });

  test('cannot commit past an entry whose commit has failed, until that one is committed', async () => {
    const { it, entries } = consumer();
    const failing = { then: [{ put: 'effect', value: '', lease: 'dead' }] };
    const [a, b] = [await next(entries), await next(entries)];
    const commits = await Promise.allSettled([it.commit(a, failing), it.commit(b, EFFECT)]);
    expect(commits).toMatchObject([{ reason: { code: 'NOT_FOUND' } }, { value: false }]);
    const [again, later] = [await next(entries), await next(entries)];
    await expect(it.commit(again, failing)).rejects.toThrow('lease not found');
    expect([again.slot, await it.commit(again), await it.commit(later, EFFECT)]).toEqual([0, true, true]);
  });

  test.each([
    { takesEffect: true, others: 0, isOwn: true, total: 1 },
    { takesEffect: false, others: 0, isOwn: true, total: 1 },
    { takesEffect: true, others: 2, isOwn: true, total: 3 },
    { takesEffect: false, others: 2, isOwn: false, total: 2 },
  ])('finds out what became of a commit whose answer was lost: %j', async ({ takesEffect, others, isOwn, total }) => {
    const meanwhile = async (): Promise<void> => {
      for (let count = 0; count < others; count++) await commitNext();
    };
    loseAnswer({ takesEffect, meanwhile });
    const one = consumer();
    expect([await commitNext(one), await effects()]).toEqual([isOwn, total]);
    // After another has moved the position, the first try may be refused.
    expect((await commitNext(one)) || (await commitNext(one))).toBe(true);
    expect([await one.it.position(), await effects()]).toEqual([total + 1, total + 1]);
  });

  test('says that the outcome is unknown where a compaction hides it', async () => {
    loseAnswer({ meanwhile: () => commitNext().then(compact) });
    await expect(commitNext()).rejects.toMatchObject({
      outcome: 'unknown',
      message: expect.stringContaining('compacted'),
    });
  });
});
