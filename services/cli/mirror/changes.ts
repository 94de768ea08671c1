/** What has happened at a source since a revision, with nothing left out. */
import { hasReason } from '../../../shared/base/errors.ts';
import { idKey } from '../../../shared/base/id-key.ts';
import { CompactedError } from '../../../shared/client/errors.ts';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { ALL_KEYS } from '../../../shared/client/store/keys.ts';
import { followRevisions } from '../../../shared/client/store/watching.ts';
import { Event_EventType, KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import type { Event } from '../../../shared/wire/gen-store/etcd/kv.ts';
import { fetchLeaseIds, fetchRevision } from '../store/source.ts';

export interface RevisionRange {
  readonly after: bigint;
  /** Default: no end. Then the source is waited for, however long it is away. */
  readonly upTo?: bigint;
  readonly prevKv?: boolean;
  readonly signal: AbortSignal;
}

/** In lists of whole revisions. Throws a CompactedError if the source no longer tells all of them. */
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
        // A watch that is refused gives no list at all.
        mayBeToken = true;
        yield events;
      }
      return;
    } catch (error) {
      if (!mayBeToken || !hasReason(error, 'permission-denied')) throw error;
      // That is what etcd 3.4 says to a watch whose token has ended. A read hears the true cause, and logs in again.
      await fetchRevision(source);
    }
}

async function* watchWithoutGaps(
  source: StoreClient,
  { after, upTo, ...options }: RevisionRange,
): AsyncGenerator<Event[], void, undefined> {
  if (after === upTo) return;
  let last = after;
  // Not from the next one: at the very revision of a compaction, some versions of etcd keep quiet about deletions.
  const how = { ...options, from: after, lostMsMax: upTo === undefined ? Infinity : source.timeoutMs };
  for await (const all of followRevisions(source, ALL_KEYS, how)) {
    const events = all.filter((each) => revisionIn(each) > after && (upTo === undefined || revisionIn(each) <= upTo));
    for (const event of events) {
      // Every revision changes some key.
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

/** The first key that a client has changed. Leases end by themselves once their holders are stopped: that is no write. */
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
