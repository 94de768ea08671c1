/** The keys of a running store, as they are or as its history has them. */
import { hasReason, SynodError } from '../../../shared/base/errors.ts';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { pagesOf } from '../../../shared/client/store/keys.ts';
import type { Span } from '../../../shared/client/store/keys.ts';
import type { KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';

export async function* keysAt(
  client: StoreClient,
  span: Span,
  revision: bigint,
  signal: AbortSignal,
): AsyncGenerator<KeyValue, void, undefined> {
  try {
    for await (const { kvs } of pagesOf(client, span, { revision })) {
      signal.throwIfAborted();
      yield* kvs;
    }
  } catch (error) {
    if (!hasReason(error, 'compacted')) throw error;
    throw new SynodError(
      'OUT_OF_RANGE',
      `the store has compacted revision ${revision}: a backup may have it (--from DIR or s3://bucket/prefix)`,
    );
  }
}
