/** The public key-value API: reads, writes and watches. */
import { Event_EventType } from '#shared/wire/gen-store/etcd/kv.ts';
import { KVService, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RangeResponse, TxnResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { BYTES, CALL, CALLBACK, FLAG, LEASE, POSITIVE, checkArgument, checkOptions } from '../arguments.ts';
import type { Kinds } from '../arguments.ts';
import { CompactedError } from '../errors.ts';
import { createStream } from '../streams.ts';
import type { CallOptions, Stream } from '../types.ts';
import type { StoreClient } from './client.ts';
import { readPages } from './keys.ts';
import { TRANSACTION, encodeKey, toKeyValue, toTxnRequest, spanFor } from './requests.ts';
import type { Change, DeleteOptions, KeyValue, PutOptions, Store, Transaction, WatchOptions } from './types.ts';
import { update } from './update.ts';
import { follow } from './watching.ts';

const PUT: Kinds<PutOptions> = { ...CALL, lease: LEASE };
const DELETE: Kinds<DeleteOptions> = { ...CALL, prefix: FLAG };
const WATCH: Kinds<WatchOptions> = { ...CALL, prefix: FLAG, from: POSITIVE };

export function createStore(client: StoreClient): Store {
  const write = (transaction: Transaction, options: CallOptions): Promise<TxnResponse> =>
    client.ask(KVService.txn, toTxnRequest(transaction), { ...options, effect: 'once' });
  return {
    async put(key, value, options = {}) {
      checkArgument('a key', key, BYTES);
      checkArgument('a value', value, BYTES);
      checkOptions('put', options, PUT);
      const { header } = await write({ then: [{ put: key, value, lease: options.lease }] }, options);
      return { revision: Number(header?.revision) };
    },
    async get(key, options = {}) {
      checkOptions('get', options, CALL);
      const [found] = (await read(client, { key: encodeKey(key) }, options)).kvs;
      return found && toKeyValue(found);
    },
    async update(key, change, options = {}) {
      checkArgument('the change of update', change, CALLBACK);
      checkOptions('update', options, CALL);
      return update(client, encodeKey(key), change, options);
    },
    async list(prefix, options = {}) {
      checkOptions('list', options, CALL);
      const end = performance.now() + (options.timeoutMs ?? client.timeoutMs);
      const readPage = (request: RangeRequest): Promise<RangeResponse> =>
        read(client, request, { ...options, timeoutMs: end - performance.now() });
      const found: KeyValue[] = [];
      let revision = 0;
      for await (const page of readPages(client, spanFor(prefix, true), { readPage })) {
        for (const each of page.kvs) found.push(toKeyValue(each));
        revision = Number(page.revision);
      }
      return Object.defineProperty(found, 'revision', { value: revision }) as KeyValue[] & { revision: number };
    },
    async delete(key, options = {}) {
      checkOptions('delete', options, DELETE);
      const { header, responses } = await write({ then: [{ delete: key, prefix: options.prefix }] }, options);
      const done = responses[0]?.response;
      const deleted = done?.$case === 'responseDeleteRange' ? Number(done.value.deleted) : 0;
      return { deleted, revision: Number(header?.revision) };
    },
    async transaction(transaction, options = {}) {
      checkOptions('a transaction', transaction, TRANSACTION);
      checkOptions('transaction', options, CALL);
      const { succeeded, header } = await write(transaction, options);
      return { succeeded, revision: Number(header?.revision) };
    },
  };
}

/** Makes a linearizable read, with retries. */
export function read(client: StoreClient, range: Partial<RangeRequest>, options: CallOptions): Promise<RangeResponse> {
  return client.ask(KVService.range, RangeRequest.fromPartial(range), { ...options, effect: 'none' });
}

export function watchKeys(client: StoreClient, key: string | Uint8Array, options: WatchOptions): Stream<Change> {
  checkOptions('watch', options, WATCH);
  const span = spanFor(key, options.prefix);
  return createStream([options.signal], async function* (signal) {
    // Get the current revision with a linearizable read. A watch "from now" at a learner that is behind would start at
    // an older revision.
    const { header } = await read(client, { key: span.key, countOnly: true }, { ...options, signal });
    const from = BigInt(options.from ?? Number(header?.revision) + 1);
    for await (const { type, kv } of follow(client, span, { from, signal })) {
      if (kv === undefined) continue;
      const { key: name, keyBytes, value, text, modRevision: revision } = toKeyValue(kv);
      yield { type: type === Event_EventType.DELETE ? 'delete' : 'put', key: name, keyBytes, value, text, revision };
    }
  });
}

export function watchLatest(
  client: StoreClient,
  key: string | Uint8Array,
  options: CallOptions,
): Stream<KeyValue | undefined> {
  checkOptions('latest', options, CALL);
  const span = spanFor(key);
  return createStream([options.signal], async function* (signal) {
    /** The revision of the value that was yielded last; 0 if the key did not exist. */
    let yieldedRevision: bigint | undefined;
    for (let limit = options; ; limit = { timeoutMs: Infinity }) {
      const { kvs, header } = await read(client, span, { ...limit, signal });
      const [found] = kvs;
      if (yieldedRevision !== (found?.modRevision ?? 0n)) yield found && toKeyValue(found);
      yieldedRevision = found?.modRevision ?? 0n;
      try {
        for await (const { type, kv } of follow(client, span, { from: (header?.revision ?? 0n) + 1n, signal })) {
          const now = type === Event_EventType.DELETE ? undefined : kv;
          yieldedRevision = now?.modRevision ?? 0n;
          yield now && toKeyValue(now);
        }
      } catch (error) {
        if (!(error instanceof CompactedError)) throw error;
      }
    }
  });
}
