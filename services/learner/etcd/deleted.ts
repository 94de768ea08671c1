/**
 * A new store may be given the port of a deleted one, which a learner serves a little longer: it may be behind, or busy with ending others. What a
 * client writes there for the new store must not be acknowledged by the old one, and what it reads there must not come from the old one.
 */
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import type { Outcome } from '../../../shared/base/errors.ts';
import { STORES_LOG } from '../../../shared/machine/machines.ts';
import type { WaiterKind } from '../barrier.ts';
import type { LearnerNode } from '../node.ts';
import { listedStores } from './listed.ts';
import type { StorePorts } from './server.ts';

const BUSY: ReadonlySet<SynodError['code']> = new Set(['RESOURCE_EXHAUSTED', 'DEADLINE_EXCEEDED']);

/** The same ways to propose and to read, but a command or a linearizable read is refused if its store was deleted before it began. */
export function unlessDeleted(
  { barrier, store, stopped }: LearnerNode,
  propose: StorePorts['propose'],
): Pick<Required<StorePorts>, 'propose' | 'barrier'> {
  const isDeleted = (log: string): boolean => {
    try {
      return !listedStores(store).has(log);
    } catch (error) {
      // While the log that says which stores there are is stopped here, the stores go on.
      if (!(error instanceof SynodError)) throw error;
      return false;
    }
  };
  const readList = async (timeoutMs: number, outcome: Outcome, waiter: WaiterKind | undefined): Promise<void> => {
    try {
      await barrier.linearizable(STORES_LOG, Infinity, timeoutMs, waiter);
    } catch (error) {
      if (stopped.of(STORES_LOG) !== undefined) return;
      const message = `it is not known whether this store still exists: ${messageOf(error)}`;
      // A read that finds this learner busy or behind says nothing about the cluster: `LedStreams` must not take it for one without a leader.
      const code =
        outcome === 'none' && error instanceof SynodError && BUSY.has(error.code) ? error.code : 'UNAVAILABLE';
      throw new SynodError(code, message, outcome, error);
    }
  };
  // A read of a quorum each time, while the work is under way.
  const guarded = async <T>(
    log: string,
    timeoutMs: number,
    outcome: Outcome,
    waiter: WaiterKind | undefined,
    work: () => Promise<T>,
  ): Promise<T> => {
    // The work begins first: if it throws, no read is left whose failure nobody would hear.
    const [result] = await Promise.all([work(), readList(timeoutMs, outcome, waiter)]);
    if (isDeleted(log)) throw new SynodError('UNAVAILABLE', 'the store at this port was deleted', outcome);
    return result;
  };
  return {
    propose: (log, command, timeoutMs) =>
      guarded(log, timeoutMs, 'unknown', 'command', () => propose(log, command, timeoutMs)),
    barrier: {
      linearizable: (log, to, timeoutMs, waiter) =>
        guarded(log, timeoutMs, 'none', waiter, () => barrier.linearizable(log, to, timeoutMs, waiter)),
      applied: (log, next, timeoutMs, waiter) => barrier.applied(log, next, timeoutMs, waiter),
    },
  };
}
