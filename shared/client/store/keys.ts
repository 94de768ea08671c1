/**
 * Reads ranges of keys page by page at one revision, so that only one page is in memory however many keys there are.
 */
import { after } from '#shared/base/bytes.ts';
import { hasReason } from '#shared/base/errors.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { KVService, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { StoreClient } from './client.ts';

/**
 * A key range in etcd's form. An empty `rangeEnd` means just `key`, and a single zero byte means all keys from `key`
 * on.
 */
export interface Span {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface Page {
  readonly kvs: readonly KeyValue[];
  /** The revision at which all pages are read. */
  readonly revision: bigint;
}

export interface PageOptions {
  /** The revision to read at; 0 means the current one. */
  readonly revision?: bigint;
  readonly limit?: number;
  readonly keysOnly?: boolean;
  /** Makes the reads serializable: the called member answers without a quorum, and may be behind. */
  readonly local?: boolean;
  /**
   * Called with each key whose value is too large for a gRPC message, which is then skipped. Default: such a key is an
   * error.
   */
  readonly onTooLarge?: (key: Uint8Array) => void;
  /** Reads one page. Default: `client.call`, which tries each address once. */
  readonly readPage?: (request: RangeRequest) => Promise<RangeResponse>;
}

const ONE_KEY = new Uint8Array(0);
export const ALL_KEYS: Span = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

const FIRST_KEYS = 100;
const KEYS_MAX = 10_000;
const PAGE_BYTES = 1024 * 1024;
/** The estimated bytes that each key adds to a response, besides the key and its value. */
const KEY_BYTES = 32;

/** Returns the range of one key, or of all keys with this prefix. */
export function spanOf(key: Uint8Array, isPrefix: boolean): Span {
  if (!isPrefix) return { key, rangeEnd: ONE_KEY };
  let length = key.length;
  while (key[length - 1] === 255) length--;
  // Copy with `Uint8Array.from`, because `slice` on a Buffer would share the caller's memory.
  const rangeEnd = Uint8Array.from(key.subarray(0, length));
  const last = rangeEnd[length - 1];
  if (last === undefined) return { key: key.length === 0 ? ALL_KEYS.key : key, rangeEnd: ALL_KEYS.rangeEnd };
  rangeEnd[length - 1] = last + 1;
  return { key, rangeEnd };
}

export async function* readPages(
  client: StoreClient,
  { key, rangeEnd }: Span,
  {
    revision: wanted = 0n,
    limit = Infinity,
    keysOnly = false,
    local = false,
    onTooLarge,
    readPage = (request) => client.call(KVService.range, request, { repeatable: true }),
  }: PageOptions = {},
): AsyncGenerator<Page, void, undefined> {
  let revision = wanted;
  let left = limit;
  const read = (from: Uint8Array, size: number, isShort = keysOnly): Promise<RangeResponse> =>
    readPage(
      RangeRequest.fromPartial({
        key: from,
        rangeEnd,
        revision,
        limit: BigInt(size),
        keysOnly: isShort,
        serializable: local,
      }),
    );
  for (let [from, size] = [key, Math.min(FIRST_KEYS, left)]; left > 0;) {
    let kvs: readonly KeyValue[];
    let more: boolean;
    let last: KeyValue | undefined;
    try {
      const answer = await read(from, size);
      ({ kvs, more } = answer);
      last = kvs.at(-1);
      if (revision === 0n) revision = answer.header?.revision ?? 0n;
    } catch (error) {
      if (!isTooLarge(error)) throw error;
      if (size > 1) {
        size = Math.ceil(size / 4);
        continue;
      }
      if (onTooLarge === undefined) throw error;
      const answer = await read(from, 1, true);
      [kvs, more, last] = [[], answer.more, answer.kvs[0]];
      if (last !== undefined) onTooLarge(last.key);
    }
    yield { kvs, revision };
    if (!more || last === undefined) return;
    from = after(last.key);
    left -= kvs.length;
    const bytes = kvs.reduce((sum, each) => sum + each.key.length + each.value.length + KEY_BYTES, 0);
    const fitting = Math.max(1, Math.floor((PAGE_BYTES * kvs.length) / Math.max(1, bytes)));
    size = Math.min(left, KEYS_MAX, 4 * size, fitting);
  }
}

/** Converts a key losslessly to a string, for use in maps and sets. */
export function nameOf(key: Uint8Array): string {
  return Buffer.from(key).toString('latin1');
}

export function isTooLarge(error: unknown): boolean {
  return hasReason(error, 'message-too-large');
}
