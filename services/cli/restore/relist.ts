/**
 * A new list of stores, for a learner whose list is damaged. It is made from the logs of the stores, and takes nothing from the old list:
 * learners end the log of a store that is missing from it.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { encodeJson } from '../../../shared/machine/json.ts';
import { STORES_LOG } from '../../../shared/machine/machines.ts';
import {
  DEFAULT_STORE,
  lastStoreIn,
  lowestFreePort,
  PORT_OFFSET_MAX,
  portOf,
  STORES_VERSION,
} from '../../../shared/machine/stores.ts';
import type { StoreEntry, StoresCommand } from '../../../shared/machine/stores.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import { revisionBeyond } from '../../../shared/kv/first-revision.ts';
import { storeNumber } from '../../../shared/kv/log.ts';
import { appendCommands } from './revisions.ts';

export type Relisted = readonly Pick<StoreEntry, 'name' | 'number' | 'port'>[];

export const RELIST = 'make a new list of the stores: --relist-stores';

/** The created stores among these logs, in the order of their creation. Each gets the port of its number, if there is one. */
export function relisted(logs: Iterable<string>): Relisted {
  const taken = new Set<number>();
  return [...logs]
    .flatMap((log) => storeNumber(log) ?? [])
    .filter((number) => number !== DEFAULT_STORE.number)
    .sort((a, b) => a - b)
    .map((number) => {
      const port = portOf(number) <= PORT_OFFSET_MAX ? portOf(number) : lowestFreePort(taken);
      taken.add(port);
      return { name: `store-${number}`, number, port };
    });
}

/**
 * The names and revisions of deleted stores went with the old list. So one more store comes and goes nameless, and all later
 * ones begin above any revision that those can have reached.
 */
function commandsFor(list: Relisted): StoresCommand[] {
  return [
    ...list.map(({ name, number, port }) => ({ create: name, used: number - 1, port, version: STORES_VERSION })),
    { create: 'deleted' },
    { delete: 'deleted', revision: revisionBeyond(DEFAULT_STORE.from, Date.now()) },
  ];
}

/** Where the logs end after `writeList`. */
export function endsWithList(
  ends: ReadonlyMap<string, number>,
  list: Relisted | undefined,
): ReadonlyMap<string, number> {
  return list === undefined ? ends : new Map(ends).set(STORES_LOG, 1 + commandsFor(list).length);
}

/** `store` must know the state machine of the list, and not have its log yet. */
export function writeList(store: Replica, list: Relisted | undefined): void {
  if (list === undefined) return;
  const commands = commandsFor(list);
  appendCommands(
    store,
    STORES_LOG,
    0,
    commands.map((command) => encodeJson(command)),
  );
  if (store.view(STORES_LOG, lastStoreIn) < (list.at(-1)?.number ?? 0))
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${list.length} stores are too many for a list: leave some out with --without`,
    );
}
