/**
 * The old cluster may have given revisions, and so fencing tokens, that the learner never heard of. So each store goes on far above its
 * last one, as after etcd's `--bump-revision` with `--mark-compacted`. Two more entries in its log do that.
 * An earlier restore from the same folder has left no trace in it, so only the clock can put this one above that.
 */
import { randomBytes } from 'node:crypto';
import { Batch } from '../../../shared/base/batch.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { encodeEntry } from '../../../shared/machine/entry.ts';
import { isStoreLog } from '../../../shared/machine/stores.ts';
import { CLASSIC } from '../../../shared/paxos/ballot.ts';
import type { Ballot } from '../../../shared/paxos/ballot.ts';
import { newId } from '../../../shared/platform/clock.ts';
import type { LearnerStore } from '../../../shared/replica/store.ts';
import { readHead, revisionOfTime } from '../../../shared/store/head.ts';
import { Command } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';

/** More than a day of 10,000 writes a second. */
export const SKIPPED_REVISIONS = 1_000_000_000;
/** One opens a session, the other holds the command. */
const ENTRIES = 2;

/** Where the logs end after `skipRevisions`. */
export function endsAfterSkipping(ends: ReadonlyMap<string, number>): Map<string, number> {
  return new Map([...ends].map(([log, end]) => [log, isStoreLog(log) ? end + ENTRIES : end]));
}

/** `store` must know the state machine of stores. `ends`: where its logs end now. */
export function skipRevisions(store: LearnerStore, ends: ReadonlyMap<string, number>): void {
  for (const [log, first] of ends) {
    if (!isStoreLog(log)) continue;
    const revision = Math.max(store.view(log, readHead).revision + SKIPPED_REVISIONS, revisionOfTime(Date.now()));
    const requests = [{ request: { $case: 'begin', value: BigInt(revision) } } as const];
    // From version 7 on, the history is swept. Otherwise a store that is full of it could make no revision to compact at.
    const payload = Command.encode(Command.fromPartial({ version: 7, requests })).finish();
    appendCommands(store, log, first, [payload]);
    if (store.view(log, readHead).revision < revision)
      throw new SynodError(
        'INTERNAL',
        `the store of log "${log}" did not go on at revision ${String(revision)}`,
        'none',
      );
  }
}

/** For entries that a restore adds. No proposer ever uses it. */
export function restoreBallot(): Ballot {
  return { round: 1, proposer: 1, incarnation: randomBytes(8).toString('hex'), kind: CLASSIC };
}

/** Opens a session in slot `first`, and applies one command in each slot after it. */
export function appendCommands(store: LearnerStore, log: string, first: number, payloads: readonly Uint8Array[]): void {
  const ballot = restoreBallot();
  const client = newId();
  const entries = [
    encodeEntry({ kind: 'open-session', client }),
    ...payloads.map((payload, at) =>
      encodeEntry({ kind: 'command', client, session: first, sequence: at + 1, acknowledged: at, payload }),
    ),
  ];
  for (const [at, entry] of entries.entries())
    for (const _pause of store.apply({ log, first: first + at, ballot, batch: Batch.of([entry]) }));
}
