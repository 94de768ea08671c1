/**
 * Goal: a holder learns of its loss before anybody else can hold the same lease or lock. Method: a store in memory,
 * with fake timers.
 */
import { Transform } from 'node:stream';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { ClientError } from '#shared/client/index.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { HeldLease } from '#shared/client/store/held.ts';

const TTL_MS = 30_000;
const RENEWAL_MS = TTL_MS / 3;
/** The time from the last successful request until the lease's signal is aborted. */
const NOTICE_MS = 0.9 * TTL_MS;

beforeEach(() => {
  jest.useFakeTimers({ doNotFake: ['nextTick', 'queueMicrotask'] });
});
afterEach(() => {
  jest.useRealTimers();
});

/**
 * A store whose answers take `delayMs`. It refuses renewals while `ttl` is undefined, and reads while `keys` is
 * undefined.
 */
class FakeStore {
  delayMs = 0;
  grantedTtl = 30n;
  ttl: bigint | undefined = 30n;
  keys: object[] | undefined = [{ createRevision: 5n }];
  renewals = 0;

  async take(): Promise<HeldLease> {
    const late = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, this.delayMs));
    const refusal = new ClientError('UNKNOWN', 'refused', 'none');
    const connection = {
      unary: () => late().then(() => ({ ID: 1n, TTL: this.grantedTtl })),
      bidi: (): Transform => {
        this.renewals++;
        const TTL = this.ttl;
        if (TTL === undefined) throw refusal;
        return new Transform({
          objectMode: true,
          transform: (_, __, done) => void late().then(() => done(null, { TTL })),
        });
      },
    };
    const client = {
      closed: new AbortController().signal,
      skip: () => undefined,
      cleanUp: () => Promise.resolve(true),
      persist: async ({ signal }: { signal?: AbortSignal }, attempt: (...given: object[]) => Promise<unknown>) => {
        signal?.throwIfAborted();
        return attempt(connection, {});
      },
      ask: () => (this.keys === undefined ? Promise.reject(refusal) : Promise.resolve({ kvs: this.keys })),
    };
    const taken = HeldLease.take(client as unknown as StoreClient, 30);
    await jest.advanceTimersByTimeAsync(this.delayMs);
    return taken;
  }
}

test.each([
  ['grant', 0],
  ['last renewal', RENEWAL_MS],
])(
  'the signal comes before the lease can end, counted from the request of its %s and not from the answer',
  async (_, askedMs) => {
    const store = Object.assign(new FakeStore(), { delayMs: 5_000 });
    const began = performance.now();
    const held = await store.take();
    const { lost } = held;
    await jest.advanceTimersByTimeAsync(askedMs);
    store.ttl = undefined;
    await jest.advanceTimersByTimeAsync(NOTICE_MS - store.delayMs - 1);
    expect(lost.aborted).toBe(false);
    await jest.advanceTimersByTimeAsync(1);
    expect([lost.aborted, held.endsAt - began]).toEqual([true, askedMs + TTL_MS]);
    expect(lost.reason).toMatchObject({ code: 'ABORTED', message: expect.stringContaining('not be renewed in time') });
  },
);

test('a lease outlasts refused renewals, but one that is lost is not renewed any more and leaves no timer', async () => {
  const store = new FakeStore();
  const { lost } = await store.take();
  store.ttl = undefined;
  await jest.advanceTimersByTimeAsync(2 * RENEWAL_MS);
  store.ttl = 30n;
  await jest.advanceTimersByTimeAsync(3 * TTL_MS);
  expect(lost.aborted).toBe(false);
  store.ttl = undefined;
  await jest.advanceTimersByTimeAsync(TTL_MS);
  const { renewals } = Object.assign(store, { ttl: 30n });
  await jest.advanceTimersByTimeAsync(TTL_MS);
  expect([lost.aborted, store.renewals, jest.getTimerCount()]).toEqual([true, renewals, 0]);
});

test('a process that was busy sees the loss before its timer has run', async () => {
  const held = await new FakeStore().take();
  expect(held.isLost).toBe(false);
  const now = jest.spyOn(performance, 'now').mockReturnValue(performance.now() + NOTICE_MS);
  expect(held.lost.aborted).toBe(true);
  now.mockRestore();
});

test('a lease is lost at the first renewal after it was revoked', async () => {
  const store = Object.assign(new FakeStore(), { ttl: 0n });
  const held = await store.take();
  await jest.advanceTimersByTimeAsync(RENEWAL_MS + 100);
  expect([held.endsAt, String(held.lost.reason)]).toEqual([0, expect.stringContaining('was revoked')]);
});

test.each([
  ['deleted', []],
  ['created again', [{ createRevision: 9n }]],
])(
  'a lock is lost at the first renewal that finds its key %s, and not when the store does not tell',
  async (_, keys) => {
    const store = new FakeStore();
    const held = await store.take();
    held.guard(Uint8Array.of(1), 5);
    await jest.advanceTimersByTimeAsync(4 * RENEWAL_MS);
    store.keys = undefined;
    await jest.advanceTimersByTimeAsync(4 * RENEWAL_MS);
    expect(held.isLost).toBe(false);
    store.keys = keys;
    await jest.advanceTimersByTimeAsync(RENEWAL_MS + 100);
    expect([held.endsAt, String(held.lost.reason)]).toEqual([0, expect.stringContaining('its key was deleted')]);
  },
);

test('a lease that lives longer than a timer can wait is lost when its time is over, and not before', async () => {
  const ttlMs = 100 * 86_400_000;
  const store = Object.assign(new FakeStore(), { grantedTtl: BigInt(ttlMs / 1_000), ttl: undefined });
  const { lost } = await store.take();
  await jest.advanceTimersByTimeAsync(0.9 * ttlMs - 1);
  expect(lost.aborted).toBe(false);
  await jest.advanceTimersByTimeAsync(1);
  expect(lost.aborted).toBe(true);
});
