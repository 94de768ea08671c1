/** The feed of the latest changes to keys with a given prefix. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CompactedError } from '#shared/client/errors.ts';
import { spanOf } from '#shared/client/store/keys.ts';
import type { Span } from '#shared/client/store/keys.ts';
import { follow } from '#shared/client/store/watching.ts';
import { linkedTo } from '#shared/client/streams.ts';
import { Event_EventType as Type } from '#shared/wire/gen-store/etcd/kv.ts';
import type { Event } from '#shared/wire/gen-store/etcd/kv.ts';
import type { Changes, KeyChange } from '../../api/store.ts';
import { PREVIEW_BYTES, keyBytes, keyText, previewOf } from './bytes.ts';
import { POLL_MS, live, revisionAt } from './live.ts';
import { readableParts } from './reader.ts';
import type { Reader } from './reader.ts';

const ROWS = 50;
/**
 * The most data that the watches may deliver between two updates of the page, counting each change as at least
 * `CHANGE_BYTES`. A watch that exceeds it is closed, and reopened after `REST_MS`.
 */
const BYTES_MAX = 2 * 1024 * 1024;
const CHANGE_BYTES = 2_048;
const REST_MS = 3 * POLL_MS;

export async function* followChanges(
  reader: Reader,
  request: { readonly prefix: string },
  gone: AbortSignal,
): AsyncGenerator<Changes> {
  const prefix = keyBytes(request.prefix);
  const over = linkedTo(gone);
  const { signal } = over;
  const since = await revisionAt(reader, prefix, signal);
  const rows: RawChange[] = [];
  let [seen, skipped, bytes] = [0, 0, 0];
  let failure: { readonly error: unknown } | undefined;

  const watchOn = async (span: Span): Promise<never> => {
    for (let [upTo, missed] = [since, 0]; ;) {
      try {
        for await (const event of follow(reader.client, span, { from: BigInt(upTo + 1), signal })) {
          const change = copyChange(event);
          // Insert in revision order, because another range's watch may already have delivered later revisions.
          rows.splice(rows.findLastIndex(({ revision }) => revision > change.revision) + 1, 0, change);
          rows.splice(ROWS);
          seen++;
          bytes += Math.max(CHANGE_BYTES, event.kv?.value.length ?? 0);
          // If the watch stops here, the rest of this revision may be missed, so count the revision as skipped.
          upTo = change.revision - Number(bytes > BYTES_MAX);
          if (bytes > BYTES_MAX) break;
        }
      } catch (error) {
        if (!(error instanceof CompactedError)) throw error;
      }
      await sleep(REST_MS, undefined, { signal });
      const now = await revisionAt(reader, prefix, signal);
      missed += now - upTo;
      // Take the maximum, not the sum: watches that pause together miss the same revisions.
      skipped = Math.max(skipped, missed);
      upTo = now;
    }
  };
  const stamp = async (): Promise<number> => {
    await revisionAt(reader, prefix, signal);
    if (failure !== undefined) throw failure.error;
    bytes = 0;
    return seen + skipped;
  };

  for (const span of readableParts(reader, spanOf(prefix, true)))
    watchOn(span).catch((error: unknown) => (failure = { error }));
  try {
    yield* live({ stamp, look: () => Promise.resolve({ rows: rows.map(changeOf), since, seen, skipped }) }, signal);
  } finally {
    over.abort();
  }
}

/** A change in raw form. Most changes are never shown, so bytes are converted to text only when the page is updated. */
interface RawChange extends Pick<KeyChange, 'type' | 'revision'> {
  readonly key: Uint8Array;
  /** The first bytes of the value, enough for its preview. */
  readonly head: Uint8Array;
}

/** Copies the bytes, because a view into the message would keep the whole message in memory. */
function copyChange({ type, kv }: Event): RawChange {
  return {
    key: new Uint8Array(kv?.key ?? []),
    type: type === Type.DELETE ? 'deleted' : kv?.version === 1n ? 'created' : 'changed',
    revision: Number(kv?.modRevision),
    head: new Uint8Array(kv?.value.subarray(0, PREVIEW_BYTES + 1) ?? []),
  };
}

function changeOf({ key, type, revision, head }: RawChange): KeyChange {
  return { key: keyText(key), type, revision, preview: previewOf(head) };
}
