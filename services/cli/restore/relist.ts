/**
 * A new list of stores, for a learner whose list is damaged. It is made from the logs of the stores, and takes nothing from the old list:
 * learners end the log of a store that is missing from it.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { encodeJson } from '../../../shared/machine/json.ts';
import { STORES_LOG } from '../../../shared/machine/machines.ts';
import { DEFAULT_STORE, lastStoreIn, PORT_STEP } from '../../../shared/machine/stores.ts';
import type { StoreEntry, StoresCommand } from '../../../shared/machine/stores.ts';
import type { LearnerStore } from '../../../shared/replica/store.ts';
import { storeNumber } from '../../../shared/store/log.ts';
import { appendCommands } from './revisions.ts';

export type Relisted = readonly Pick<StoreEntry, 'name' | 'number' | 'port'>[];

export const RELIST = 'make a new list of the stores: --relist-stores';

/** The created stores among these logs, in the order of their creation. */
export function relisted(logs: Iterable<string>): Relisted {
  return [...logs]
    .flatMap((log) => storeNumber(log) ?? [])
    .filter((number) => number !== DEFAULT_STORE.number)
    .sort((a, b) => a - b)
    .map((number, at) => ({ name: `store-${String(number)}`, number, port: (at + 1) * PORT_STEP }));
}

/** Where the logs end after `writeList`. */
export function endsWithList(ends: ReadonlyMap<string, number>, list: Relisted): ReadonlyMap<string, number> {
  return list.length === 0 ? ends : new Map(ends).set(STORES_LOG, 1 + list.length);
}

/** `store` must know the state machine of the list, and not have its log yet. */
export function writeList(store: LearnerStore, list: Relisted): void {
  const last = list.at(-1)?.number;
  if (last === undefined) return;
  const commands = list.map(({ name, number }): StoresCommand => ({ create: name, used: number - 1 }));
  appendCommands(
    store,
    STORES_LOG,
    0,
    commands.map((command) => encodeJson(command)),
  );
  if (store.view(STORES_LOG, lastStoreIn) !== last)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${String(list.length)} stores are too many for a list: leave some out with --without`,
    );
}
