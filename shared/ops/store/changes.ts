/** Looks up who changed which keys of a store and when, as far back as the store's history goes. */
import { CHANGES_MAX, REVISIONS_MAX } from '#shared/kv/changes-limits.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { ChangesRequest, ChangesServiceService } from '#shared/wire/gen-store/synod/store/v1/changes.ts';
import type { Change, ChangesResponse } from '#shared/wire/gen-store/synod/store/v1/changes.ts';
import { KVService, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';

export interface Author {
  /** Unix time in milliseconds. */
  readonly unixMs: number;
  /** The user who made the change. Empty if authentication was off, and for deletions by an ending lease. */
  readonly user: string;
}

export interface Revision extends Author {
  readonly revision: number;
  /** The changes that the caller may read, in the order in which they were made. */
  readonly changes: readonly Change[];
}

function ask(client: StoreClient, request: Partial<ChangesRequest>): Promise<ChangesResponse> {
  return client.call(ChangesServiceService.changes, ChangesRequest.create(request), { repeatable: true });
}

function isEtcd(error: unknown): boolean {
  return error instanceof SynodError && error.code === 'UNIMPLEMENTED';
}

/**
 * Returns who wrote a revision and when. Undefined if the revision is compacted or was imported, or if the server is
 * etcd.
 */
export async function findAuthor(client: StoreClient, revision: bigint): Promise<Author | undefined> {
  try {
    const [change] = (await ask(client, { first: revision, last: revision, limit: 1 })).changes;
    return change === undefined || change.unixMs === 0n
      ? undefined
      : { unixMs: Number(change.unixMs), user: change.user };
  } catch (error) {
    if (isEtcd(error)) return undefined;
    throw error;
  }
}

/** Yields the revisions from the newest one back, and returns the revision at which the store is compacted, or 0. */
async function* revisionsBackwards(
  client: StoreClient,
  signal: AbortSignal,
): AsyncGenerator<Revision, number, undefined> {
  // A learner answers Changes from what it has applied, so make a linearizable read first to bring it up to date.
  const barrier = RangeRequest.create({ key: Uint8Array.of(0), countOnly: true });
  await client.call(KVService.range, barrier, { repeatable: true }).catch((error: unknown) => {
    if (!(error instanceof SynodError) || error.code !== 'PERMISSION_DENIED') throw error;
  });
  for (let last = BigInt(Number.MAX_SAFE_INTEGER); ;) {
    signal.throwIfAborted();
    const answer = await ask(client, { last, limit: CHANGES_MAX }).catch((error: unknown) => {
      throw isEtcd(error)
        ? new SynodError('UNIMPLEMENTED', 'this store is an etcd, whose history has no times')
        : error;
    });
    const groups = [...Map.groupBy(answer.changes, ({ revision }) => revision)];
    // The oldest revision of a full page may be incomplete, so drop it here and fetch it again with the next page.
    if (answer.more && groups.length > 1) groups.pop();
    for (const [revision, changes] of groups) {
      const { unixMs, user } = changes[0] as Change;
      yield { revision: Number(revision), unixMs: Number(unixMs), user, changes: changes.reverse() };
    }
    const searchedFrom = (last < answer.revision ? last : answer.revision) - BigInt(REVISIONS_MAX) + 1n;
    last = (answer.more ? (groups.at(-1)?.[0] as bigint) : searchedFrom) - 1n;
    if (last < 1n || last < answer.compacted) return Number(answer.compacted);
  }
}

/**
 * Visits the revisions written after a given time, newest first. Resolves with the store's revision at that time, or
 * with undefined if its timestamped history does not go back that far.
 */
export async function visitRevisionsSince(
  client: StoreClient,
  unixMs: number,
  signal: AbortSignal,
  visit: (revision: Revision) => void,
): Promise<number | undefined> {
  const revisions = revisionsBackwards(client, signal);
  for (;;) {
    const { done, value } = await revisions.next();
    // A store that was never compacted begins empty, at revision 1.
    if (done === true) return value === 0 ? 1 : undefined;
    if (value.unixMs <= unixMs) return value.unixMs === 0 ? undefined : value.revision;
    visit(value);
  }
}

/** Returns the number of keys that a change affects: 1 for a put, and the number of deleted keys for a delete. */
export function countKeys({ deleted }: Change): number {
  return Math.max(1, deleted);
}
