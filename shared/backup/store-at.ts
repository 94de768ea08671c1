/** One store as it was at a point of a backup. */
import { ALL_KEYS, keyToText } from '#shared/kv/bounds.ts';
import { keyValueOf } from '#shared/kv/key-values.ts';
import { Reader } from '#shared/kv/reader.ts';
import { snapshotParts } from '#shared/kv/snapshot-parts.ts';
import { SynodError } from '#shared/base/errors.ts';
import { storeLog } from '#shared/kv/log.ts';
import { SnapshotReader } from '#shared/kv/snapshot.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { STORES_LOG } from '#shared/machine/machines.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import type { StoreEntry, StoresList } from '#shared/machine/stores.ts';
import { groupsOf } from '#shared/membership/groups.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { isoTime, pointsOf } from './catalog.ts';
import type { Catalog } from './catalog.ts';
import { rebuild } from './restore.ts';
import type { Work } from './restore.ts';
import { routeTo } from './route.ts';
import type { Point } from './route.ts';

export interface StoreAt {
  readonly revision: number;
  /** The time of the last replayed segment, in milliseconds since 1970. */
  readonly time: number;
  /** Iterates over the keys in [from, below) in sorted order; by default, over all keys. */
  keys(from?: Uint8Array, below?: Uint8Array): Iterable<KeyValue>;
  /** Iterates over the store's snapshot records, including leases, users and password hashes. */
  records(): Iterable<Recorded>;
}

export interface StoreQuestion extends Work {
  /** The store's name or number. Default: the default store. */
  readonly store?: string | undefined;
  readonly point: Point;
}

const NOTHING = new Uint8Array(0);

/**
 * Replays one store into a temporary directory, and calls `use` with it, its log, its entry in the list of stores and
 * its group at that point. Rejects with OUT_OF_RANGE if the backup lacks the point, with NOT_FOUND if it lacks the
 * store, and with DATA_LOSS or NOT_FOUND for a damaged or missing file.
 */
export async function withStoreAt<T>(
  catalog: Catalog,
  question: StoreQuestion,
  use: (store: StoreAt, log: string, entry: StoreEntry | undefined, group: string) => Promise<T>,
): Promise<T> {
  const { point } = question;
  const log = await logOfStore(catalog, question);
  const isListed = log !== storeLog(DEFAULT_STORE.number);
  const wants = (each: string): boolean => each === log || (isListed && each === STORES_LOG);
  const how = { ...question, ...(await wayTo(catalog, point, log)), wants };
  return rebuild(catalog, how, ({ store, point: { time }, replay }) => {
    const entry = [DEFAULT_STORE, ...storesIn(store)].find(({ number }) => storeLog(number) === log);
    return use({ ...storeIn(store, log), time }, log, entry, groupsOf(replay, log)[0] as string);
  });
}

function storesIn(replica: Replica): readonly StoreEntry[] {
  return (decodeJson(replica.ask(STORES_LOG, encodeJson({}))) as StoresList).stores;
}

/**
 * Returns the `route` and `upTo` options with which `rebuild` restores a point. `log` is the log of the store that a
 * revision refers to.
 */
export async function wayTo(catalog: Catalog, point: Point, log: string) {
  const upTo = point !== 'newest' && 'revision' in point ? { log, revision: point.revision } : undefined;
  return { route: await routeTo(catalog, point, log), upTo };
}

/**
 * Resolves a store's name or number to its log. A name means the store that had it at the given point; if the point is
 * a revision, at the end of the backup.
 */
export async function logOfStore(catalog: Catalog, question: StoreQuestion): Promise<string> {
  const { store: given = DEFAULT_STORE.name, point } = question;
  if (given === DEFAULT_STORE.name || given === String(DEFAULT_STORE.number)) return storeLog(DEFAULT_STORE.number);
  const isRevision = point !== 'newest' && 'revision' in point;
  if (isRevision && /^[1-9]\d{0,14}$/.test(given)) return storeLog(Number(given));
  const last = catalog.chains.flatMap(pointsOf).at(-1);
  const route = await routeTo(catalog, isRevision ? (last ?? 'newest') : point, STORES_LOG);
  const how = { ...question, onProgress: undefined, route, wants: (log: string) => log === STORES_LOG };
  return rebuild(catalog, how, ({ store, point: { time } }) => {
    const stores = storesIn(store);
    const found = stores.find(({ name, number }) => name === given || String(number) === given);
    if (found !== undefined) return storeLog(found.number);
    const names = [DEFAULT_STORE, ...stores].map(({ name }) => name).join(', ');
    const advice = isRevision ? `. For a store that was deleted, give its number, or use ${catalog.timeFlag}` : '';
    throw new SynodError('NOT_FOUND', `there was no store "${given}" at ${isoTime(time)}, only: ${names}${advice}`);
  });
}

export function storeIn(replica: Replica, log: string): Omit<StoreAt, 'time'> {
  const store = replica.openStore(log);
  return {
    revision: store.head.revision,
    *records() {
      const reader = new SnapshotReader();
      for (const part of snapshotParts(store, { now: store.head.clock, withHashes: true }))
        if (part !== undefined) yield* reader.read(part);
    },
    *keys(from = NOTHING, below) {
      const reader = Reader.at(store);
      for (const page of reader.pages({
        from: keyToText(from),
        below: below === undefined ? ALL_KEYS.below : keyToText(below),
      }))
        for (const { state } of page) yield keyValueOf(reader.eventOf(state));
    },
  };
}
