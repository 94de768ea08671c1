/** Reads past keys and revisions from the history of a running store, for `kv undo`. */
import { hasReason, SynodError } from '#shared/base/errors.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { readPages } from '#shared/client/store/keys.ts';
import type { Span } from '#shared/client/store/keys.ts';
import { watch } from '#shared/client/store/watching.ts';
import { keyToText } from '#shared/kv/bounds.ts';
import { visitRevisionsSince } from '#shared/ops/store/changes.ts';
import { timeText } from '#shared/ops/text.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';

export async function* keysAt(
  client: StoreClient,
  span: Span,
  revision: bigint,
  signal: AbortSignal,
): AsyncGenerator<KeyValue, void, undefined> {
  try {
    for await (const { kvs } of readPages(client, span, { revision })) {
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

/**
 * Returns the revision that the store had at a given time. Throws OUT_OF_RANGE if its history does not reach back that
 * far.
 */
export async function findRevisionAt(client: StoreClient, unixMs: number, signal: AbortSignal): Promise<number> {
  const revision = await visitRevisionsSince(client, unixMs, signal, () => undefined);
  if (revision !== undefined) return revision;
  throw new SynodError(
    'OUT_OF_RANGE',
    `the store's history does not reach back to ${timeText(unixMs)}: a backup may (--from DIR or s3://bucket/prefix)`,
  );
}

/**
 * Returns the keys that were put or deleted after revision `after` and up to `until`, as strings with one character per
 * byte.
 */
export async function listWrittenKeys(
  client: StoreClient,
  span: Span,
  { after, until }: { readonly after: bigint; readonly until: bigint },
  signal: AbortSignal,
): Promise<Set<string>> {
  const keys = new Set<string>();
  // Return early for an empty range: a watch from a future revision would block until the next write.
  if (after >= until) return keys;
  for await (const { events } of watch(client, span, { from: after + 1n, until, signal })) {
    for (const { kv } of events) if (kv !== undefined) keys.add(keyToText(kv.key));
    if ((events.at(-1)?.kv?.modRevision ?? 0n) >= until) break;
  }
  // Ctrl-C also ends the watch, and the incomplete set must not be returned.
  signal.throwIfAborted();
  return keys;
}
