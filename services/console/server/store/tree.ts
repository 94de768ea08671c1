/** Lists keys as a tree of folders, and searches key names. */
import { after } from '#shared/base/bytes.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { isTooLarge, spanOf } from '#shared/client/store/keys.ts';
import { read } from '#shared/client/store/store.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import type { RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { KeyQuery, KeyPage, KeyRow, Search } from '../../api/store.ts';
import { bufferOf, keyBytes, keyText } from './bytes.ts';
import { live, revisionAt } from './live.ts';
import { isLimitedIn, readableParts } from './reader.ts';
import type { Reader } from './reader.ts';

export const PAGE_ROWS = 50;
/** A search reads `STEP_KEYS` keys per request, and stops after `SEARCH_KEYS` until the user asks for more. */
const STEP_KEYS = 10_000;
export const SEARCH_KEYS = 250_000;
/** Each read asks for this many keys per row that the previous read produced. */
const KEYS_PER_ROW = 4;
/** After more than this many exhausted windows in a row, the next read covers the whole remaining range. */
const EMPTY_MAX = 3;

type FolderQuery = Omit<KeyQuery, 'store'>;

/** Reads up to `limit` keys in [key, rangeEnd), without their values. */
export type Seek = (
  key: Uint8Array,
  rangeEnd: Uint8Array,
  limit: number,
) => Promise<Pick<RangeResponse, 'kvs' | 'more' | 'count'>>;

/**
 * Returns a `Seek` that makes serializable reads. The caller must make a linearizable read first, so that the learner
 * is up to date.
 */
export function seekOf(client: StoreClient, signal: AbortSignal): Seek {
  const seek: Seek = (key, rangeEnd, limit) =>
    read(client, { key, rangeEnd, limit: BigInt(limit), keysOnly: true, serializable: true }, { signal }).catch(
      (error: unknown) => {
        if (!isTooLarge(error) || limit === 1) throw error;
        return seek(key, rangeEnd, Math.ceil(limit / 4));
      },
    );
  return seek;
}

/** Like `seekOf`, but skips keys that the user may not read. */
function seekReadable(reader: Reader, signal: AbortSignal): Seek {
  const seek = seekOf(reader.client, signal);
  return async (key, rangeEnd, limit) => {
    const kvs: KeyValue[] = [];
    let count = 0n;
    for (const part of readableParts(reader, { key, rangeEnd })) {
      // Once the limit has cut off a key, only count the keys of the remaining ranges.
      const room = BigInt(kvs.length) < count ? 0 : limit - kvs.length;
      const answer = await seek(part.key, part.rangeEnd, Math.max(1, room));
      kvs.push(...answer.kvs.slice(0, room));
      count += answer.count;
    }
    return { kvs, more: BigInt(kvs.length) < count, count };
  };
}

/**
 * Lists one page of a folder. Skipping a subfolder costs one read, however many keys it has.
 *
 * etcd's API makes the store count all keys in a range, whatever the limit. So each read covers only a window: the keys
 * that share the common prefix of the last two rows. Whenever the window is exhausted, its prefix is shortened by one
 * byte.
 */
export async function listKeys(seek: Seek, request: FolderQuery): Promise<KeyPage> {
  const folder = keyBytes(request.folder);
  const prefix = Buffer.concat([folder, keyBytes(request.find)]);
  const found: Entry[] = [];
  let at = startOf(prefix, request.from);
  let window: Uint8Array = prefix;
  let total: number | undefined;
  for (let [limit, empty] = [PAGE_ROWS + 1, 0]; found.length <= PAGE_ROWS;) {
    const end = endOf(window);
    const { kvs, more, count } = await seek(at, end, limit);
    total ??= Number(count);
    const entries = entriesOf(kvs, prefix);
    found.push(...entries);
    const last = entries.at(-1);
    if (more && last !== undefined) {
      at = last.revision === undefined ? endOf(last.key) : after(last.key);
      window = commonOf(found.at(-2)?.key ?? prefix, last.key);
      limit = Math.min(PAGE_ROWS + 1, KEYS_PER_ROW * entries.length);
      empty = 0;
    } else if (Buffer.compare(end, endOf(prefix)) === 0) break;
    else [at, window] = [end, ++empty > EMPTY_MAX ? prefix : window.subarray(0, -1)];
  }
  const next = found[PAGE_ROWS];
  const rows = found.slice(0, PAGE_ROWS).map((entry) => rowOf(entry, folder));
  return { rows, next: next && keyText(next.key), total: total ?? 0 };
}

interface Entry {
  readonly key: Uint8Array;
  /** The key's last revision. Undefined for a folder. */
  readonly revision?: number;
}

function entriesOf(kvs: readonly KeyValue[], prefix: Uint8Array): Entry[] {
  const entries: Entry[] = [];
  for (const { key, modRevision } of kvs) {
    const slash = bufferOf(key).indexOf('/', prefix.length);
    const entry = slash < 0 ? { key, revision: Number(modRevision) } : { key: key.subarray(0, slash + 1) };
    const last = entries.at(-1);
    if (last === undefined || Buffer.compare(last.key, entry.key) !== 0) entries.push(entry);
  }
  return entries;
}

function rowOf({ key, ...rest }: Entry, folder: Uint8Array): KeyRow {
  return { key: keyText(key), name: keyText(key.subarray(folder.length)), ...rest };
}

function startOf(prefix: Uint8Array, from: string): Uint8Array {
  const [first, wanted] = [spanOf(prefix, true).key, keyBytes(from)];
  return Buffer.compare(wanted, first) > 0 ? wanted : first;
}

function endOf(prefix: Uint8Array): Uint8Array {
  return spanOf(prefix, true).rangeEnd;
}

function commonOf(a: Uint8Array, b: Uint8Array): Uint8Array {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return a.subarray(0, length);
}

/**
 * Searches key names, and yields the progress after each read. Stops at a full page, at the last key, or after
 * `SEARCH_KEYS` keys.
 */
export async function* searchKeys(seek: Seek, request: FolderQuery): AsyncGenerator<Search> {
  const [folder, part] = [keyBytes(request.folder), keyBytes(request.find)];
  const rows: KeyRow[] = [];
  let at = startOf(folder, request.from);
  for (let [examined, isRunning] = [0, true]; isRunning;) {
    const { kvs, count } = await seek(at, endOf(folder), STEP_KEYS);
    const total = examined + Number(count);
    let last: Uint8Array | undefined;
    for (const { key, modRevision } of kvs) {
      if (rows.length === PAGE_ROWS) break;
      if (bufferOf(key).includes(part, folder.length)) rows.push(rowOf({ key, revision: Number(modRevision) }, folder));
      last = key;
      examined++;
    }
    if (last !== undefined) at = after(last);
    const hasMore = last !== undefined && examined < total;
    isRunning = hasMore && rows.length < PAGE_ROWS && examined < SEARCH_KEYS;
    yield { rows: [...rows], total, examined, isRunning, next: hasMore ? keyText(at) : undefined };
  }
}

export function followKeys(reader: Reader, request: KeyQuery, signal: AbortSignal): AsyncIterable<KeyPage> {
  const prefix = keyBytes(request.folder + request.find);
  const isLimited = isLimitedIn(reader, spanOf(prefix, true));
  const look = async (): Promise<KeyPage> => ({
    ...(await listKeys(seekReadable(reader, signal), request)),
    isLimited,
  });
  return live({ stamp: () => revisionAt(reader, prefix, signal), look }, signal);
}

/**
 * Yields the progress of the first search. Whenever the store changes, it searches again and yields only the final
 * result.
 */
export async function* followSearch(reader: Reader, request: KeyQuery, signal: AbortSignal): AsyncGenerator<Search> {
  const folder = keyBytes(request.folder);
  const isLimited = isLimitedIn(reader, spanOf(folder, true));
  const stamp = (): Promise<number> => revisionAt(reader, folder, signal);
  async function* search(): AsyncGenerator<Search> {
    for await (const step of searchKeys(seekReadable(reader, signal), request)) yield { ...step, isLimited };
  }
  const seen = await stamp();
  yield* search();
  yield* live({ stamp, seen, look: async () => (await Array.fromAsync(search())).at(-1) as Search }, signal);
}
