/** Reads the changes of a source store after a given revision, and verifies that none is skipped. */
import { hasReason } from '#shared/base/errors.ts';
import { idKey } from '#shared/base/id-key.ts';
import { CompactedError } from '#shared/client/errors.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { ALL_KEYS } from '#shared/client/store/keys.ts';
import { followRevisions } from '#shared/client/store/watching.ts';
import { Event_EventType, KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import type { Event } from '#shared/wire/gen-store/etcd/kv.ts';
import { fetchLeaseIds, fetchRevision } from '../store/source.ts';

export interface RevisionRange {
  readonly after: bigint;
  /** The last revision to read. If undefined, the watch never ends and waits out any outage of the source. */
  readonly upTo?: bigint;
  readonly prevKv?: boolean;
  readonly signal: AbortSignal;
}

/**
 * Yields the events of a range in batches of whole revisions. Throws a CompactedError if the source has compacted some
 * of them.
 */
export async function* followChanges(
  source: StoreClient,
  range: RevisionRange,
): AsyncGenerator<Event[], void, undefined> {
  let { after } = range;
  for (let mayBeToken = true; ; mayBeToken = false)
    try {
      for await (const events of watchWithoutGaps(source, { ...range, after })) {
        const last = events.at(-1);
        if (last !== undefined) after = revisionIn(last);
        // A refused watch yields no batch, so this watch was accepted. A later refusal may again be due to an expired
        // token.
        mayBeToken = true;
        yield events;
      }
      return;
    } catch (error) {
      if (!mayBeToken || !hasReason(error, 'permission-denied')) throw error;
      // etcd 3.4 answers "permission denied" to a watch whose auth token has expired. A read gets the accurate error,
      // which makes the client log in again; then the watch is retried once.
      await fetchRevision(source);
    }
}

async function* watchWithoutGaps(
  source: StoreClient,
  { after, upTo, ...options }: RevisionRange,
): AsyncGenerator<Event[], void, undefined> {
  if (after === upTo) return;
  let last = after;
  // Watch from `after` instead of `after + 1`: some versions of etcd omit deletions when a watch starts exactly at the
  // compacted revision.
  const how = { ...options, from: after, lostMsMax: upTo === undefined ? Infinity : source.timeoutMs };
  for await (const all of followRevisions(source, ALL_KEYS, how)) {
    const events = all.filter((each) => revisionIn(each) > after && (upTo === undefined || revisionIn(each) <= upTo));
    for (const event of events) {
      // Every revision changes at least one key, so a jump in revisions means that events are missing.
      if (revisionIn(event) > last + 1n) throw new CompactedError(Number(revisionIn(event)));
      last = revisionIn(event);
    }
    yield events;
    if (last === upTo) return;
  }
}

export function revisionIn({ kv }: Event): bigint {
  return kv?.modRevision ?? 0n;
}

/**
 * Returns the first key that a client has changed in the range. Deletions caused by an ended lease do not count,
 * because leases expire on their own once their clients are stopped.
 */
export async function findFirstWrite(source: StoreClient, range: RevisionRange): Promise<KeyValue | undefined> {
  if (range.after === range.upTo) return undefined;
  const alive = new Set((await fetchLeaseIds(source)).map(idKey));
  for await (const events of followChanges(source, { ...range, prevKv: true }))
    for (const { type, kv = KeyValue.create(), prevKv } of events) {
      const lease = prevKv?.lease ?? 0n;
      if (type !== Event_EventType.DELETE || lease === 0n || alive.has(idKey(lease))) return kv;
    }
  return undefined;
}
