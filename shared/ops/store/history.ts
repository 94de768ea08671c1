/**
 * The versions and deletions of a key, back to the store's compaction. `listKeyChanges` replays all of them, oldest first, for
 * `synodctl kv history`. `pageKeyHistory` reads only the newest few, for the console.
 */
import { CompactedError } from '#shared/client/errors.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { spanOf } from '#shared/client/store/keys.ts';
import { watch } from '#shared/client/store/watching.ts';
import { Event_EventType as Type } from '#shared/wire/gen-store/etcd/kv.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { KVService, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';

/** The number of changes on one page of a history. */
const ROWS = 10;
/** How many revisions a quick search for deletions covers. The store has to read all their changes, whatever the key. */
const NEAR_REVISIONS = 1_000;

export interface KeyChange {
  readonly revision: bigint;
  /** The key after the change. Undefined if the change deleted it. */
  readonly kv: KeyValue | undefined;
}

/** Reads a key at a revision (0: the current one). Also returns the store's current revision. */
export async function readKey(
  client: StoreClient,
  key: Uint8Array,
  revision: bigint,
): Promise<{ readonly kv: KeyValue | undefined; readonly revision: bigint }> {
  const request = RangeRequest.fromPartial({ key, revision });
  const { kvs, header } = await client.call(KVService.range, request, { repeatable: true });
  return { kv: kvs[0], revision: header?.revision ?? 0n };
}

/** Yields a key's changes in the revisions [from, until]. Ends early if the signal aborts. Throws CompactedError if `from` is compacted. */
async function* watchKey(
  client: StoreClient,
  key: Uint8Array,
  options: { readonly from: bigint; readonly until: bigint; readonly signal: AbortSignal },
): AsyncGenerator<KeyChange, void, undefined> {
  for await (const { events } of watch(client, spanOf(key, false), options))
    for (const { type, kv } of events) {
      if (kv === undefined) continue;
      if (kv.modRevision > options.until) return;
      yield { revision: kv.modRevision, kv: type === Type.DELETE ? undefined : kv };
    }
}

/** Yields all changes of a key that are not compacted, oldest first. */
export async function* listKeyChanges(
  client: StoreClient,
  key: Uint8Array,
  signal: AbortSignal,
): AsyncGenerator<KeyChange, void, undefined> {
  const { revision: until } = await readKey(client, key, 0n);
  let from = 1n;
  // Never watch from a future revision: that watch would block until the next write.
  while (from <= until) {
    try {
      for await (const change of watchKey(client, key, { from, until, signal })) {
        yield change;
        from = change.revision + 1n;
      }
      // Ctrl-C also ends the watch, and then the history is incomplete.
      signal.throwIfAborted();
      return;
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
      // A compaction keeps the version that was current at its revision, however old that version is.
      const first = BigInt(error.revision);
      const { kv } = await readKey(client, key, first);
      if (kv !== undefined) yield { revision: kv.modRevision, kv };
      // If the key was absent, it may have been deleted at exactly that revision, which only a watch reports.
      from = kv === undefined && from < first ? first : first + 1n;
    }
  }
}

/** Why a key has no value at a revision. */
export type Missing = 'absent' | 'compacted' | 'future';

export interface HistoryPage {
  /** The changes, newest first; version 0 is a deletion. `at` is a revision at which the version can be read, or 0 for the current one. */
  readonly rows: readonly { readonly revision: number; readonly version: number; readonly at: number }[];
  /** What precedes the oldest row. `unsearched`: the key was absent, and the limited search found no deletion. */
  readonly before: 'more' | 'nothing' | 'compacted' | 'unsearched';
}

interface Deletions {
  /** The revisions of the last few deletions, ascending. */
  readonly revisions: readonly number[];
  /** What precedes the revisions that were searched. */
  readonly before: HistoryPage['before'];
}

export interface Past {
  readonly versionAt: (revision: number) => Promise<KeyValue | Missing>;
  readonly deletionsUpTo: (revision: number) => Promise<Deletions>;
}

/**
 * Reads one page of a key's history backwards from the revision `newest`. Each version is read just below the revision of the next one,
 * so the cost does not depend on the rest of the store. `present` is the revision of the key's current version.
 */
export async function pageKeyHistory(past: Past, newest: number, present = 0): Promise<HistoryPage> {
  const rows: HistoryPage['rows'][number][] = [];
  let deletions: Deletions | undefined;
  for (let at = newest; at > 0; at = (rows.at(-1)?.revision ?? 0) - 1) {
    if (rows.length === ROWS) return { rows, before: 'more' };
    const kv = await past.versionAt(at);
    if (kv === 'compacted') return { rows, before: kv };
    if (typeof kv === 'object') {
      const revision = Number(kv.modRevision);
      rows.push({ revision, version: Number(kv.version), at: revision === present ? 0 : at });
      continue;
    }
    deletions ??= await past.deletionsUpTo(at);
    const revision = deletions.revisions.findLast((each) => each <= at);
    if (revision === undefined) return { rows, before: deletions.before };
    rows.push({ revision, version: 0, at: revision });
  }
  return { rows, before: 'nothing' };
}

/** Finds a key's last deletions up to a revision. This needs a watch, because reads do not show when a key was deleted. */
export async function findDeletions(
  client: StoreClient,
  key: Uint8Array,
  { upTo, isThorough, signal }: { readonly upTo: number; readonly isThorough: boolean; readonly signal: AbortSignal },
): Promise<Deletions> {
  const search = async (from: number, before: HistoryPage['before']): Promise<Deletions> => {
    let revisions: number[] = [];
    try {
      for await (const { revision, kv } of watchKey(client, key, { from: BigInt(from), until: BigInt(upTo), signal }))
        if (kv === undefined) revisions = [...revisions, Number(revision)].slice(-ROWS);
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
      return search(Math.max(from + 1, error.revision), 'compacted');
    }
    // An aborted watch may have missed a later deletion, so discard what it found.
    return signal.aborted ? { revisions: [], before: 'unsearched' } : { revisions, before };
  };
  return isThorough || upTo <= NEAR_REVISIONS ? search(1, 'nothing') : search(upTo - NEAR_REVISIONS, 'unsearched');
}
