/**
 * The feeds of leases, and of the lock and election queues built on them. etcd's API cannot page through the keys of a
 * lease.
 */
import { hasReason } from '#shared/base/errors.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { ALL_KEYS, isTooLarge, readPages } from '#shared/client/store/keys.ts';
import { firstOf, lineOf } from '#shared/client/store/lock-queue.ts';
import { read } from '#shared/client/store/store.ts';
import { leaseText, readLease } from '#shared/ops/values.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { LeaseTimeToLiveResponse, RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { InStore, Leases, LockQueue, LockQueues, Unlisted } from '../../api/store.ts';
import { keyBytes, keyText, previewOf } from './bytes.ts';
import { live } from './live.ts';
import { readableParts } from './reader.ts';
import type { Reader } from './reader.ts';

const LEASE_ROWS = 25;
const KEYS_SHOWN = 10;
/** A page of queues ends once it has `LINE_ROWS` queues, or `LINE_LEASES` leases have been inspected. */
const LINE_ROWS = 24;
const LINE_LEASES = 200;
const PLACES_SHOWN = 8;
/** Longer queues are not listed, because the store has to sort all of a queue's keys to find its head. */
const SORTED_MAX = 10_000;

interface Paged extends InStore {
  readonly from: string;
}

/** The lease ids for one page, and the store's total number of leases. */
interface Listed {
  readonly ids: readonly bigint[];
  readonly total: number;
  readonly isLimited: boolean;
}

type Ask = () => Promise<readonly { readonly ID: bigint }[]>;

/** A cached queue. `mark` is a fingerprint that changes when its first keys or its length change. */
interface CachedQueue {
  readonly line: LockQueue;
  readonly mark: string;
}

export function followLeases(
  reader: Reader,
  query: Paged & { readonly lease?: string | undefined },
  signal: AbortSignal,
  all: LeaseIds,
): AsyncIterable<Leases> {
  const look = async (): Promise<Leases> => {
    const { ids, total, isLimited }: Listed =
      query.lease === undefined
        ? await idsFrom(reader, query, signal, all)
        : { ids: [readLease(query.lease)], total: 1, isLimited: false };
    const rows = await fetchLeases(reader.client, ids.slice(0, LEASE_ROWS), signal, (lease) => ({
      id: leaseText(lease.ID),
      left: Number(lease.TTL),
      granted: Number(lease.grantedTTL),
      keys: lease.keys.slice(0, KEYS_SHOWN).map(keyText),
      keyCount: lease.unlisted ?? lease.keys.length,
    }));
    return { rows, total, isLimited, next: textAt(ids, LEASE_ROWS) };
  };
  return live({ stamp: () => Promise.resolve(performance.now()), look, everyMs: 1_000 }, signal);
}

export function followLines(
  reader: Reader,
  query: Paged,
  signal: AbortSignal,
  all: LeaseIds,
): AsyncIterable<LockQueues> {
  const { client } = reader;
  let listed: Listed;
  let known = new Map<string, CachedQueue>();
  const stamp = async (): Promise<string> => {
    // Get the store's revision from a lease request, because reading a key would need the right to that key.
    const request = { ID: 0n, keys: false };
    const { header } = await client.ask(LeaseService.leaseTimeToLive, request, { effect: 'none', signal });
    listed = await idsFrom(reader, query, signal, all);
    return [header?.revision, listed.total, ...listed.ids].join();
  };
  const look = async (): Promise<LockQueues> => {
    const { ids, total, isLimited } = listed;
    const { names, examined } = await namesAmong(client, ids.slice(0, LINE_LEASES), signal);
    const lines: CachedQueue[] = [];
    // Read the queues one at a time, because the values of each may take megabytes.
    for (const name of names)
      try {
        lines.push(await readQueue(client, name, signal, known.get(name)));
      } catch (error) {
        // Skip a queue that the user may not read. Users can have access to their own key but not to the others in its
        // queue.
        if (!hasReason(error, 'permission-denied')) throw error;
      }
    known = new Map(lines.map((each) => [each.line.name, each]));
    const rows = lines.map(({ line }) => line).filter(({ length }) => length > 0);
    return { rows, examined, leases: total, isLimited, next: textAt(ids, examined) };
  };
  return live({ stamp, look, everyMs: 1_000 }, signal);
}

/** Lists the lease ids of one page. They are sorted by id, so that rows do not move when leases are renewed. */
async function idsFrom(reader: Reader, query: Paged, signal: AbortSignal, all: LeaseIds): Promise<Listed> {
  const { client, user, readable } = reader;
  const list = async (): ReturnType<Ask> =>
    (await client.ask(LeaseService.leaseLeases, {}, { effect: 'none', signal })).leases;
  let isLimited = false;
  const sorted = await all.of(JSON.stringify([query.store, user]), list).catch((error: unknown) => {
    // Like etcd, the store refuses the whole list if one lease has a key that the user may not read.
    if (readable === undefined || !hasReason(error, 'permission-denied')) throw error;
    isLimited = true;
    return all.of(JSON.stringify([query.store, user, 'by keys']), () => leasesOfReadableKeys(reader, signal));
  });
  const first = BigInt.asUintN(64, readLease(query.from || '0'));
  const at = sorted.findIndex((id) => id >= first);
  const ids = at < 0 ? [] : [...sorted.subarray(at, at + LINE_LEASES + 1)];
  return { ids: ids.map((id) => BigInt.asIntN(64, id)), total: sorted.length, isLimited };
}

async function leasesOfReadableKeys(reader: Reader, signal: AbortSignal): ReturnType<Ask> {
  const ids = new Set<bigint>();
  for (const span of readableParts(reader, ALL_KEYS))
    for await (const { kvs } of readPages(reader.client, span, { keysOnly: true })) {
      signal.throwIfAborted();
      for (const { lease } of kvs) if (lease !== 0n) ids.add(lease);
    }
  return Array.from(ids, (ID) => ({ ID }));
}

function textAt(ids: readonly bigint[], at: number): string | undefined {
  const id = ids[at];
  return id === undefined ? undefined : leaseText(id);
}

/** A lease. `unlisted` is set if its keys could not be listed, and gives the reason. */
type Lease = LeaseTimeToLiveResponse & { readonly unlisted: Unlisted | undefined };

/**
 * Fetches leases in parallel, and skips those that have ended. Each is reduced by `shown` as soon as it arrives,
 * because its list of keys may take megabytes.
 */
async function fetchLeases<T>(
  client: StoreClient,
  ids: readonly bigint[],
  signal: AbortSignal,
  shown: (lease: Lease) => T,
): Promise<T[]> {
  const ask = async (ID: bigint, unlisted?: Unlisted): Promise<T[]> => {
    const keys = unlisted === undefined;
    const lease = await client.ask(LeaseService.leaseTimeToLive, { ID, keys }, { effect: 'none', signal });
    return lease.TTL >= 0n ? [shown({ ...lease, unlisted })] : [];
  };
  const asked = ids.map((ID) =>
    ask(ID).catch((error: unknown) => {
      if (isTooLarge(error)) return ask(ID, 'too-many');
      if (hasReason(error, 'permission-denied')) return ask(ID, 'denied');
      throw error;
    }),
  );
  return (await Promise.all(asked)).flat();
}

/**
 * Returns the names of the first queues in which a lease has a key. Each holder or waiter has a key `NAME/LEASE`
 * attached to its lease.
 */
function linesOf({ ID, keys }: Lease): { readonly ID: bigint; readonly lines: readonly string[] } {
  const ending = Buffer.from(`/${ID.toString(16)}`);
  const own = keys.filter((key) => ending.equals(key.subarray(-ending.length)));
  return { ID, lines: own.slice(0, LINE_ROWS).map((key) => keyText(key.subarray(0, -ending.length))) };
}

async function namesAmong(
  client: StoreClient,
  ids: readonly bigint[],
  signal: AbortSignal,
): Promise<{ readonly names: string[]; readonly examined: number }> {
  const names = new Set<string>();
  const upTo = (examined: number): { names: string[]; examined: number } => ({ names: [...names].sort(), examined });
  for (let at = 0; at < ids.length; at += LEASE_ROWS)
    for (const { ID, lines } of await fetchLeases(client, ids.slice(at, at + LEASE_ROWS), signal, linesOf)) {
      for (const name of lines) names.add(name);
      if (names.size >= LINE_ROWS) return upTo(ids.indexOf(ID) + 1);
    }
  return upTo(ids.length);
}

/** Reads a queue. The store cannot truncate values, so they are fetched only if the queue has changed since `known`. */
async function readQueue(
  client: StoreClient,
  name: string,
  signal: AbortSignal,
  known?: CachedQueue,
): Promise<CachedQueue> {
  const bytes = keyBytes(name);
  const length = Number((await read(client, { ...lineOf(bytes), countOnly: true }, { signal })).count);
  if (length > SORTED_MAX) return { line: { ...lineWith(name, [], length), kind: 'crowded' }, mark: '' };
  const first = async (keysOnly: boolean): Promise<CachedQueue> => {
    const upTo = (limit: number): Promise<RangeResponse> =>
      read(client, { ...firstOf(bytes), limit: BigInt(limit), keysOnly }, { signal });
    // If the response is too large, ask for a single key, which always fits.
    const { kvs, count } = await upTo(PLACES_SHOWN).catch((error: unknown) => {
      if (!isTooLarge(error)) throw error;
      return upTo(1);
    });
    const marks = kvs.map(({ key, modRevision }) => [keyText(key), Number(modRevision)]);
    return { line: lineWith(name, kvs, Number(count)), mark: JSON.stringify([Number(count), marks]) };
  };
  // Always compute the fingerprint from a keys-only read, because a read with values may return fewer keys.
  const { mark } = await first(true);
  return mark === known?.mark ? known : { ...(await first(false)), mark };
}

function lineWith(name: string, kvs: readonly KeyValue[], length: number): LockQueue {
  const places = kvs.map(({ key, value, createRevision, lease }, at) => ({
    key: keyText(key),
    preview: previewOf(value),
    created: Number(createRevision),
    lease: lease === 0n ? undefined : leaseText(lease),
    hasTurn: at === 0,
  }));
  // An election differs from a lock only in that its candidates store a value.
  const kind = kvs.some(({ value }) => value.length > 0) ? 'election' : 'lock';
  return { name, kind, places, length, waiting: Math.max(0, length - 1) };
}

/**
 * A list of leases is cached for 1 ms per this many leases. So a short list is always fresh, and one of 5,000 is up to
 * a second old.
 */
const LEASES_PER_MS = 5;
const CACHE_MS_MAX = 60_000;

/**
 * Caches the lease ids of each store and user. etcd's API cannot page through leases, so all pages of one user share a
 * list, and longer lists are refreshed less often.
 */
export class LeaseIds {
  readonly #lists = new Map<string, Promise<BigUint64Array>>();

  /**
   * Returns the ids as sorted unsigned numbers. `ask` belongs to one page and fails if that page closes; the other
   * waiting pages then retry with their own.
   */
  of(name: string, ask: Ask): Promise<BigUint64Array> {
    const kept = this.#lists.get(name);
    if (kept !== undefined) return kept.catch(() => this.of(name, ask));
    const list = ask().then((leases) => BigUint64Array.from(leases, ({ ID }) => ID).sort());
    const forget = (): boolean => this.#lists.delete(name);
    list.then(({ length }) => setTimeout(forget, Math.min(length / LEASES_PER_MS, CACHE_MS_MAX)).unref(), forget);
    this.#lists.set(name, list);
    return list;
  }
}
