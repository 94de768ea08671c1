/** The stores in a learner's list, and what keeps a deleted one from answering. */
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import type { Outcome } from '../../../shared/base/errors.ts';
import { storeLog } from '../../../shared/kv/log.ts';
import { decodeJson, encodeJson } from '../../../shared/machine/json.ts';
import { STORES_LOG } from '../../../shared/machine/machines.ts';
import type { StoreEntry, StoresList } from '../../../shared/machine/stores.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { ReplicatedLog } from '../replicated-log.ts';
import type { FollowedLogs } from '../followed-logs.ts';

/** Every store asks for its own entry, so the list is decoded only once for each change. */
const known = new WeakMap<Replica, { readonly slots: number; readonly byLog: ReadonlyMap<string, StoreEntry> }>();

/** By the names of their logs. Throws SynodError if the list has to be read and cannot be. */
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
 * The log of a store, whose commands and barriers fail if the store was deleted before they began. A new store may be
 * given the port of a deleted one, which a learner that is behind serves a little longer: what a client writes or reads
 * there must not concern the old one.
 */
export function unlessDeleted({ replica, followed, logs }: Learner, log: string): ReplicatedLog {
  const [own, list] = [logs.of(log), logs.of(STORES_LOG)];
  const isDeleted = (): boolean => {
    try {
      return !listedStores(replica).has(log);
    } catch (error) {
      // While the log that says which stores there are is stopped here, the stores go on.
      if (!(error instanceof SynodError)) throw error;
      return false;
    }
  };
  const readList = async (timeoutMs: number, outcome: Outcome): Promise<void> => {
    try {
      await list.barrier(timeoutMs);
    } catch (error) {
      if (followed.stopOf(STORES_LOG) !== undefined) return;
      // That this learner is busy or behind says nothing about the cluster: `LeaderCheck` must not take it for one
      // without a leader.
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
