/** Leases, and the locks and elections that hang on them. The API of etcd lists all keys of a lease only in one piece. */
import { hasReason } from '../../../../shared/base/errors.ts';
import type { StoreClient } from '../../../../shared/client/store/client.ts';
import { ALL_KEYS, isTooLarge, readPages } from '../../../../shared/client/store/keys.ts';
import { firstOf, lineOf } from '../../../../shared/client/store/lock-queue.ts';
import { read } from '../../../../shared/client/store/store.ts';
import { leaseText, readLease } from '../../../../shared/ops/values.ts';
import type { KeyValue } from '../../../../shared/wire/gen-store/etcd/kv.ts';
import { LeaseService } from '../../../../shared/wire/gen-store/etcd/rpc.ts';
import type { LeaseTimeToLiveResponse, RangeResponse } from '../../../../shared/wire/gen-store/etcd/rpc.ts';
import type { InStore, Leases, Line, Lines, Unlisted } from '../../api/store.ts';
import { keyBytes, keyText, previewOf } from './bytes.ts';
import { live } from './live.ts';
import { readableParts } from './reader.ts';
import type { Reader } from './reader.ts';

const LEASE_ROWS = 25;
const KEYS_SHOWN = 10;
/** A page of lines ends with the lease at which it has so many, or after so many leases. */
const LINE_ROWS = 24;
const LINE_LEASES = 200;
const PLACES_SHOWN = 8;
/** The store sorts all keys of a line to find the first. */
const SORTED_MAX = 10_000;

interface Paged extends InStore {
  readonly from: string;
}

/** The ids from which a page is made, and how many leases the store has. */
interface Listed {
  readonly ids: readonly bigint[];
  readonly total: number;
  readonly isLimited: boolean;
}

type Ask = () => Promise<readonly { readonly ID: bigint }[]>;

/** A line as it was read last. `mark` changes with its first keys, and with its length. */
interface Known {
  readonly line: Line;
  readonly mark: string;
}

export function followLeases(
  reader: Reader,
  wish: Paged & { readonly lease?: string | undefined },
  signal: AbortSignal,
  all: LeaseIds,
): AsyncIterable<Leases> {
  const look = async (): Promise<Leases> => {
    const { ids, total, isLimited }: Listed =
      wish.lease === undefined
        ? await idsFrom(reader, wish, signal, all)
        : { ids: [readLease(wish.lease)], total: 1, isLimited: false };
    const rows = await leasesOf(reader.client, ids.slice(0, LEASE_ROWS), signal, (lease) => ({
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

export function followLines(reader: Reader, wish: Paged, signal: AbortSignal, all: LeaseIds): AsyncIterable<Lines> {
  const { client } = reader;
  let listed: Listed;
  let known = new Map<string, Known>();
  const stamp = async (): Promise<string> => {
    // A read of a key would need the right to that key.
    const request = { ID: 0n, keys: false };
    const { header } = await client.ask(LeaseService.leaseTimeToLive, request, { effect: 'none', signal });
    listed = await idsFrom(reader, wish, signal, all);
    return [header?.revision, listed.total, ...listed.ids].join();
  };
  const look = async (): Promise<Lines> => {
    const { ids, total, isLimited } = listed;
    const { names, examined } = await namesAmong(client, ids.slice(0, LINE_LEASES), signal);
    const lines: Known[] = [];
    // One after the other: the values of each may take megabytes.
    for (const name of names)
      try {
        lines.push(await lineNamed(client, name, signal, known.get(name)));
      } catch (error) {
        // A user may be allowed their own key, but not the rest of its line.
        if (!hasReason(error, 'permission-denied')) throw error;
      }
    known = new Map(lines.map((each) => [each.line.name, each]));
    const rows = lines.map(({ line }) => line).filter(({ length }) => length > 0);
    return { rows, examined, leases: total, isLimited, next: textAt(ids, examined) };
  };
  return live({ stamp, look, everyMs: 1_000 }, signal);
}

/** In the order of the ids, in which rows stay where they are while leases are renewed. */
async function idsFrom(reader: Reader, wish: Paged, signal: AbortSignal, all: LeaseIds): Promise<Listed> {
  const { client, user, readable } = reader;
  const list = async (): ReturnType<Ask> =>
    (await client.ask(LeaseService.leaseLeases, {}, { effect: 'none', signal })).leases;
  let isLimited = false;
  const sorted = await all.of(JSON.stringify([wish.store, user]), list).catch((error: unknown) => {
    // Like etcd, the store refuses the whole list if one lease has a key that the user may not read.
    if (readable === undefined || !hasReason(error, 'permission-denied')) throw error;
    isLimited = true;
    return all.of(JSON.stringify([wish.store, user, 'by keys']), () => leasesOfReadableKeys(reader, signal));
  });
  const first = BigInt.asUintN(64, readLease(wish.from || '0'));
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

/** `unlisted`: why `keys` is empty, although the lease has keys. */
type Lease = LeaseTimeToLiveResponse & { readonly unlisted: Unlisted | undefined };

/** Without those that have ended meanwhile. Only what `shown` makes of a lease waits for the others: its keys may take megabytes. */
async function leasesOf<T>(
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

/** The first lines in which a lease has a key: whoever holds or waits has the key `NAME/LEASE` on that lease. */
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
    for (const { ID, lines } of await leasesOf(client, ids.slice(at, at + LEASE_ROWS), signal, linesOf)) {
      for (const name of lines) names.add(name);
      if (names.size >= LINE_ROWS) return upTo(ids.indexOf(ID) + 1);
    }
  return upTo(ids.length);
}

/** The store gives values only whole, so they are read only when the line has changed. */
async function lineNamed(client: StoreClient, name: string, signal: AbortSignal, known?: Known): Promise<Known> {
  const bytes = keyBytes(name);
  const length = Number((await read(client, { ...lineOf(bytes), countOnly: true }, { signal })).count);
  if (length > SORTED_MAX) return { line: { ...lineWith(name, [], length), kind: 'crowded' }, mark: '' };
  const first = async (keysOnly: boolean): Promise<Known> => {
    const upTo = (limit: number): Promise<RangeResponse> =>
      read(client, { ...firstOf(bytes), limit: BigInt(limit), keysOnly }, { signal });
    // One place always fits into an answer.
    const { kvs, count } = await upTo(PLACES_SHOWN).catch((error: unknown) => {
      if (!isTooLarge(error)) throw error;
      return upTo(1);
    });
    const marks = kvs.map(({ key, modRevision }) => [keyText(key), Number(modRevision)]);
    return { line: lineWith(name, kvs, Number(count)), mark: JSON.stringify([Number(count), marks]) };
  };
  // The mark is always that of the keys alone: with their values, fewer may fit.
  const { mark } = await first(true);
  return mark === known?.mark ? known : { ...(await first(false)), mark };
}

function lineWith(name: string, kvs: readonly KeyValue[], length: number): Line {
  const places = kvs.map(({ key, value, createRevision, lease }, at) => ({
    key: keyText(key),
    preview: previewOf(value),
    created: Number(createRevision),
    lease: lease === 0n ? undefined : leaseText(lease),
    hasTurn: at === 0,
  }));
  // The two differ only in that candidates say who they are.
  const kind = kvs.some(({ value }) => value.length > 0) ? 'election' : 'lock';
  return { name, kind, places, length, waiting: Math.max(0, length - 1) };
}

/** A list is kept for 1 ms per this many leases: a few are always fresh, and 5,000 are a second old. */
const LEASES_PER_MS = 5;
const KEPT_MS_MAX = 60_000;

/** The API of etcd lists all leases of a store only in one piece. So all pages of one user share a list, and a long one is asked for seldom. */
export class LeaseIds {
  readonly #lists = new Map<string, Promise<BigUint64Array>>();

  /** Sorted, and without a sign. `ask` belongs to one page, and fails when that goes: the others then ask for themselves. */
  of(name: string, ask: Ask): Promise<BigUint64Array> {
    const kept = this.#lists.get(name);
    if (kept !== undefined) return kept.catch(() => this.of(name, ask));
    const list = ask().then((leases) => BigUint64Array.from(leases, ({ ID }) => ID).sort());
    const forget = (): boolean => this.#lists.delete(name);
    list.then(({ length }) => setTimeout(forget, Math.min(length / LEASES_PER_MS, KEPT_MS_MAX)).unref(), forget);
    this.#lists.set(name, list);
    return list;
  }
}
