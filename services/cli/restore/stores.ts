/**
 * The properties of a store that a restore preserves besides its log: its limits, its privacy and its group of learners
 * (R19).
 */
import { storeLog } from '#shared/kv/log.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { STORES_LOG } from '#shared/machine/machines.ts';
import { DEFAULT_STORE, stores as storesMachine } from '#shared/machine/stores.ts';
import type { StoreEntry, StoreLimits, StorePrivacy, StoresList } from '#shared/machine/stores.ts';
import { DEFAULT_GROUP, groupsOf } from '#shared/membership/groups.ts';
import type { Placement } from '#shared/membership/groups.ts';
import type { Replica } from '#shared/replica/replica.ts';

export type NamedStore = Pick<StoreEntry, 'name' | 'number'>;

export interface PlacedStore {
  readonly name: string;
  readonly log: string;
  readonly group: string;
}

type Settings = StoreLimits & StorePrivacy;

/**
 * Extracts the settings of a store. The return type requires every field, so adding a setting without copying it here
 * is a compile error.
 */
export function settingsOf({ quota, keepMs, keepRevisions, rate, owner, ca }: Settings): {
  [Field in keyof Required<Settings>]: Settings[Field];
} {
  return { quota, keepMs, keepRevisions, rate, owner, ca };
}

/**
 * Returns all stores, including the default store. If the list of stores is damaged, returns only the default store;
 * the restore then fails later, when it copies the list's log.
 */
export function listStores(replica: Replica): StoreEntry[] {
  try {
    const answer = replica.view(STORES_LOG, (rows) => storesMachine.read(encodeJson({}), rows));
    return [DEFAULT_STORE, ...(decodeJson(answer) as StoresList).stores];
  } catch (error) {
    if ([...replica.stopped()].some(({ log }) => log === STORES_LOG)) return [DEFAULT_STORE];
    throw error;
  }
}

/**
 * Returns each store with its log and group. A store that was being moved between groups is assigned to its old group.
 */
export function withGroups(stores: readonly NamedStore[], placements: readonly Placement[]): PlacedStore[] {
  return stores.map(({ name, number }) => {
    const log = storeLog(number);
    return { name, log, group: groupsOf({ placements }, log)[0] as string };
  });
}

/** Returns the stores outside the default group, for which the new cluster needs explicit placements. */
export function placeStores(stores: readonly NamedStore[], placements: readonly Placement[]): PlacedStore[] {
  return withGroups(stores, placements).filter(({ group }) => group !== DEFAULT_GROUP);
}

export function describePlaced(placed: readonly PlacedStore[]): string[] {
  if (placed.length === 0) return [];
  return [
    ...Array.from(
      Map.groupBy(placed, ({ group }) => group),
      ([group, stores]) => `Start learners with --group ${group} for: ${stores.map(({ name }) => name).join(', ')}.`,
    ),
    'A store whose group has no learner is not served, and the restored learner keeps its data. To do without the group:',
    `synodctl store move NAME ${DEFAULT_GROUP} --finish`,
  ];
}
