/**
 * Writes to a store. Each write is sent only once, and changes a key only if it is still at the revision that the user
 * saw.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { toCompare, foundBy, toRequestOp, toRangeOp } from '#shared/client/store/requests.ts';
import { readLease } from '#shared/ops/values.ts';
import { KVService, LeaseService, PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RequestOp } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Draft, ConditionalWrite, Written } from '../../api/store.ts';
import { keyBytes } from './bytes.ts';
import { keyAt } from './key.ts';
import { parseDraft } from './value.ts';

export async function putKey(client: StoreClient, query: ConditionalWrite & Draft): Promise<Written> {
  return write(client, query, parseDraft(query));
}

export async function restoreKey(
  client: StoreClient,
  query: ConditionalWrite & { readonly at: number },
): Promise<Written> {
  const kv = await keyAt(client, { key: keyBytes(query.key) }, query.at);
  if (typeof kv === 'object') return write(client, query, kv.value);
  const why = { absent: 'has no such key', compacted: 'is compacted', future: 'is yet to come' }[kv];
  throw new SynodError('OUT_OF_RANGE', `revision ${query.at} ${why}, so there is no value to restore`);
}

export function deleteKey(client: StoreClient, query: ConditionalWrite): Promise<Written> {
  return ifUnchanged(client, query, toRequestOp({ delete: keyBytes(query.key) }));
}

export async function revokeLease(client: StoreClient, { lease }: { readonly lease: string }): Promise<Written> {
  const { header } = await client.ask(LeaseService.leaseRevoke, { ID: readLease(lease) }, { effect: 'once' });
  return { revision: Number(header?.revision) };
}

/** Puts a value if the key is unchanged. An existing key keeps its lease. */
function write(client: StoreClient, query: ConditionalWrite, value: Uint8Array): Promise<Written> {
  const put = PutRequest.fromPartial({ key: keyBytes(query.key), value, ignoreLease: query.seen > 0 });
  return ifUnchanged(client, query, { request: { $case: 'requestPut', value: put } });
}

async function ifUnchanged(
  client: StoreClient,
  { key: name, seen }: ConditionalWrite,
  change: RequestOp,
): Promise<Written> {
  const key = keyBytes(name);
  const request = {
    compare: [toCompare({ key, modRevision: seen })],
    success: [change],
    failure: [toRangeOp({ key, keysOnly: true })],
  };
  const answer = await client.ask(KVService.txn, request, { effect: 'once' });
  if (answer.succeeded) return { revision: Number(answer.header?.revision) };
  const now = foundBy(answer)?.modRevision;
  if (seen === 0) throw new SynodError('ABORTED', `the key exists already, since revision ${String(now)}`);
  const what = now === undefined ? 'deleted the key' : `wrote the key at revision ${now}`;
  throw new SynodError('ABORTED', `somebody else ${what}, after you saw revision ${seen}: look at it again`);
}
