/** Reads a learner's list of stores, and keeps a deleted store from serving requests. */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { Outcome } from '#shared/base/errors.ts';
import { storeLog } from '#shared/kv/log.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { STORES_LOG } from '#shared/machine/machines.ts';
import type { StoreEntry, StoresList } from '#shared/machine/stores.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ReplicatedLog } from '../replicated-log.ts';
import type { FollowedLogs } from '../followed-logs.ts';

/** A cache of the decoded list, because every store looks up its own entry. */
const known = new WeakMap<Replica, { readonly slots: number; readonly byLog: ReadonlyMap<string, StoreEntry> }>();

/** Returns the stores by the names of their logs. Throws a SynodError if the list is not cached and cannot be read. */
export function listedStores(replica: Replica): ReadonlyMap<string, StoreEntry> {
  const slots = replica.progress(STORES_LOG)?.next ?? 0;
  const last = known.get(replica);
  if (last?.slots === slots) return last.byLog;
  const { stores } = decodeJson(replica.ask(STORES_LOG, encodeJson({}))) as StoresList;
  const byLog = new Map(stores.map((entry) => [storeLog(entry.number), entry]));
  known.set(replica, { slots, byLog });
  return byLog;
}

const BUSY: ReadonlySet<SynodError['code']> = new Set(['RESOURCE_EXHAUSTED', 'DEADLINE_EXCEEDED']);

interface Learner {
  readonly replica: Replica;
  readonly followed: Pick<FollowedLogs, 'stopOf'>;
  readonly logs: { of(log: string): ReplicatedLog };
}

/**
 * Wraps a store's log, so that commands and barriers fail if the store was deleted before they began. A new store may
 * reuse the port of a deleted one, which a lagging learner still serves for a while. Clients of the new store must not
 * read or write the old one there.
 */
export function unlessDeleted({ replica, followed, logs }: Learner, log: string): ReplicatedLog {
  const [own, list] = [logs.of(log), logs.of(STORES_LOG)];
  const isDeleted = (): boolean => {
    try {
      return !listedStores(replica).has(log);
    } catch (error) {
      // If the stores log is stopped here, assume that the store still exists.
      if (!(error instanceof SynodError)) throw error;
      return false;
    }
  };
  const readList = async (timeoutMs: number, outcome: Outcome): Promise<void> => {
    try {
      await list.barrier(timeoutMs);
    } catch (error) {
      if (followed.stopOf(STORES_LOG) !== undefined) return;
      // Keep the error code if this learner is merely busy or behind, because `LeaderCheck` takes UNAVAILABLE to mean
      // that there is no quorum.
      const code =
        outcome === 'none' && error instanceof SynodError && BUSY.has(error.code) ? error.code : 'UNAVAILABLE';
      throw new SynodError(
        code,
        `it is not known whether this store still exists: ${messageOf(error)}`,
        outcome,
        error,
      );
    }
  };
  const guarded = async <T>(work: Promise<T>, timeoutMs: number, outcome: Outcome): Promise<T> => {
    const [result] = await Promise.all([work, readList(timeoutMs, outcome)]);
    if (isDeleted()) throw new SynodError('UNAVAILABLE', 'the store at this port was deleted', outcome);
    return result;
  };
  return {
    execute: (command, deadline, onApplied) =>
      guarded(own.execute(command, deadline, onApplied), deadline.timeoutMs, 'unknown'),
    barrier: (timeoutMs) => guarded(own.barrier(timeoutMs), timeoutMs, 'none'),
  };
}
