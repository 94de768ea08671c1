/** Keys and values for programs: reads, writes, and their changes. */
import { Event_EventType } from '../../wire/gen-store/etcd/kv.ts';
import { KVService, RangeRequest } from '../../wire/gen-store/etcd/rpc.ts';
import type { RangeResponse, TxnResponse } from '../../wire/gen-store/etcd/rpc.ts';
import { BYTES, CALL, CALLBACK, FLAG, LEASE, POSITIVE, checkArgument, checkOptions } from '../arguments.ts';
import type { Kinds } from '../arguments.ts';
import { CompactedError } from '../errors.ts';
import { streamOf } from '../streams.ts';
import type { CallOptions, Stream } from '../types.ts';
import type { StoreClient } from './client.ts';
import { pagesOf } from './keys.ts';
import { TRANSACTION, keyOf, keyValueOf, requestOf, spanFor } from './requests.ts';
import type { Change, DeleteOptions, KeyValue, PutOptions, Store, Transaction, WatchOptions } from './types.ts';
import { update } from './update.ts';
import { follow } from './watching.ts';

const PUT: Kinds<PutOptions> = { ...CALL, lease: LEASE };
const DELETE: Kinds<DeleteOptions> = { ...CALL, prefix: FLAG };
const WATCH: Kinds<WatchOptions> = { ...CALL, prefix: FLAG, from: POSITIVE };

export function storeOf(client: StoreClient): Store {
  const write = (transaction: Transaction, options: CallOptions): Promise<TxnResponse> =>
    client.ask(KVService.txn, requestOf(transaction), { ...options, effect: 'once' });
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
      const [found] = (await read(client, { key: keyOf(key) }, options)).kvs;
      return found && keyValueOf(found);
    },
    async update(key, change, options = {}) {
      checkArgument('the change of update', change, CALLBACK);
      checkOptions('update', options, CALL);
      return update(client, keyOf(key), change, options);
    },
    async list(prefix, options = {}) {
      checkOptions('list', options, CALL);
      const end = performance.now() + (options.timeoutMs ?? client.timeoutMs);
      const readPage = (request: RangeRequest): Promise<RangeResponse> =>
        read(client, request, { ...options, timeoutMs: end - performance.now() });
      const found: KeyValue[] = [];
      let revision = 0;
      for await (const page of pagesOf(client, spanFor(prefix, true), { readPage })) {
        for (const each of page.kvs) found.push(keyValueOf(each));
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

/** A linearizable read. */
export function read(client: StoreClient, range: Partial<RangeRequest>, options: CallOptions): Promise<RangeResponse> {
  return client.ask(KVService.range, RangeRequest.fromPartial(range), { ...options, effect: 'none' });
}

export function watchOf(client: StoreClient, key: string | Uint8Array, options: WatchOptions): Stream<Change> {
  checkOptions('watch', options, WATCH);
  const span = spanFor(key, options.prefix);
  return streamOf([options.signal], async function* (signal) {
    // A learner that is behind would take an earlier revision for the present one.
    const { header } = await read(client, { key: span.key, countOnly: true }, { ...options, signal });
    const from = BigInt(options.from ?? Number(header?.revision) + 1);
    for await (const { type, kv } of follow(client, span, { from, signal })) {
      if (kv === undefined) continue;
      const { key: name, keyBytes, value, text, modRevision: revision } = keyValueOf(kv);
      yield { type: type === Event_EventType.DELETE ? 'delete' : 'put', key: name, keyBytes, value, text, revision };
    }
  });
}

export function latestOf(
  client: StoreClient,
  key: string | Uint8Array,
  options: CallOptions,
): Stream<KeyValue | undefined> {
  checkOptions('latest', options, CALL);
  const span = spanFor(key);
  return streamOf([options.signal], async function* (signal) {
    /** The revision of the value that was told last; 0 for none. */
    let told: bigint | undefined;
    for (let limit = options; ; limit = { timeoutMs: Infinity }) {
      const { kvs, header } = await read(client, span, { ...limit, signal });
      const [found] = kvs;
      if (told !== (found?.modRevision ?? 0n)) yield found && keyValueOf(found);
      told = found?.modRevision ?? 0n;
      try {
        for await (const { type, kv } of follow(client, span, { from: (header?.revision ?? 0n) + 1n, signal })) {
          const now = type === Event_EventType.DELETE ? undefined : kv;
          told = now?.modRevision ?? 0n;
          yield now && keyValueOf(now);
        }
      } catch (error) {
        if (!(error instanceof CompactedError)) throw error;
      }
    }
  });
}
