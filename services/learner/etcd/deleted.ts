/**
 * A new store may get the port of a deleted one, which a learner serves a little longer: it may be behind, or busy with ending others. What a
 * client writes there for the new store must not be acknowledged by the old one.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { decodeJson, encodeJson } from '../../../shared/machine/json.ts';
import { STORES_LOG } from '../../../shared/machine/machines.ts';
import type { StoresList } from '../../../shared/machine/stores.ts';
import type { LearnerNode } from '../../../shared/node/learner/node.ts';
import { storeLog } from '../../../shared/store/log.ts';
import type { StorePorts } from './server.ts';

/** How long a command waits to hear which stores there are. Milliseconds. */
const ASK_MS = 1_000;

/** The same way to propose, but a command is refused if its store was deleted before it began. */
export function unlessDeleted({ barrier, store }: LearnerNode, propose: StorePorts['propose']): StorePorts['propose'] {
  let known: { readonly slots: number; readonly logs: ReadonlySet<string> } | undefined;
  const isDeleted = (log: string): boolean => {
    const slots = store.progress(STORES_LOG)?.next ?? 0;
    try {
      if (slots !== known?.slots) {
        const { stores } = decodeJson(store.ask(STORES_LOG, encodeJson({}))) as StoresList;
        known = { slots, logs: new Set(stores.map(({ number }) => storeLog(number))) };
      }
      return !known.logs.has(log);
    } catch (error) {
      // While the log that says which stores there are is stopped here, the stores go on.
      if (!(error instanceof SynodError)) throw error;
      return false;
    }
  };
  return async (log, command, timeoutMs) => {
    // Side by side, so that it takes no longer. Without an answer, what is known here has to do.
    const asked = barrier.linearizable(STORES_LOG, Infinity, ASK_MS).catch(() => undefined);
    const [chosen] = await Promise.all([propose(log, command, timeoutMs), asked]);
    if (isDeleted(log)) throw new SynodError('UNAVAILABLE', 'the store at this port was deleted', 'unknown');
    return chosen;
  };
}
