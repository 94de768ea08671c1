/**
 * Makes each restored store skip ahead in its revisions. The old cluster may have handed out revisions, which clients
 * use as fencing tokens, that the restored learner never received. So two entries are appended to each store's log to
 * run the last step of an install (`shared/kv/install.ts`).
 */
import { randomBytes } from 'node:crypto';
import { encodeCommand, encodeRequest } from '#shared/kv/command.ts';
import { atOnce } from '#shared/kv/steps.ts';
import type { Steps } from '#shared/kv/steps.ts';
import { Batch } from '#shared/base/batch.ts';
import { SynodError } from '#shared/base/errors.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { CLASSIC } from '#shared/paxos/ballot.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import { newId } from '#shared/process/clock.ts';
import type { Replica } from '#shared/replica/replica.ts';

/** The entries that `skipRevisions` appends to a log: one opens a session, and one holds the command. */
const ENTRIES = 2;
/** A restore pauses to save the replica whenever this many bytes are unsaved. */
export const UNSAVED_BYTES = 16 * 1024 * 1024;

/** Returns the end slot that each log will have after `skipRevisions`. */
export function endsAfterSkipping(ends: ReadonlyMap<string, number>): Map<string, number> {
  return new Map([...ends].map(([log, end]) => [log, isStoreLog(log) ? end + ENTRIES : end]));
}

/**
 * Raises the revision of every store. `ends` has the current end slot of each log. `reached` has, by log, a later
 * revision that the store is known to have reached, and must now exceed.
 */
export async function skipRevisions(
  store: Replica,
  ends: ReadonlyMap<string, number>,
  reached?: ReadonlyMap<string, number>,
): Promise<void> {
  for (const [log, first] of ends) {
    if (!isStoreLog(log)) continue;
    const revision = store.storeRevision(log);
    const later = reached?.get(log);
    const requests = [
      ...(later === undefined ? [] : [encodeRequest({ request: { $case: 'begin', value: BigInt(later) } })]),
      encodeRequest({ request: { $case: 'skipRevisions', value: {} } }),
    ];
    // Save along the way: for a store written by an earlier release, this command also converts the store, which can
    // write more than fits in memory.
    for (const _pause of appending(store, log, first, [encodeCommand({ unixMs: BigInt(Date.now()) }, requests)]))
      if (store.unsavedBytes >= UNSAVED_BYTES) await store.save();
    if (store.storeRevision(log) <= revision)
      throw new SynodError('INTERNAL', `the store of log "${log}" is still at revision ${revision}`, 'none');
  }
}

/**
 * Returns a ballot for the entries that a restore appends. Its random incarnation differs from that of every real
 * proposer.
 */
export function restoreBallot(): Ballot {
  return { round: 1, proposer: 1, incarnation: randomBytes(8).toString('hex'), kind: CLASSIC };
}

/** Opens a session in slot `first`, and applies one command in each slot after it. */
export function appendCommands(store: Replica, log: string, first: number, payloads: readonly Uint8Array[]): void {
  atOnce(appending(store, log, first, payloads));
}

function* appending(store: Replica, log: string, first: number, payloads: readonly Uint8Array[]): Steps<void> {
  const ballot = restoreBallot();
  const client = newId();
  const entries = [
    encodeEntry({ kind: 'open-session', client }),
    ...payloads.map((payload, at) =>
      encodeEntry({ kind: 'command', client, session: first, sequence: at + 1, acknowledged: at, payload }),
    ),
  ];
  for (const [at, entry] of entries.entries())
    yield* store.apply({ log, first: first + at, ballot, batch: Batch.of([entry]) });
}
