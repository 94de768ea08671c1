/** What a restore keeps of a store beside its log: its limits, its privacy and its group (R19). */
import { storeLog } from '../../../shared/kv/log.ts';
import { decodeJson, encodeJson } from '../../../shared/machine/json.ts';
import { STORES_LOG } from '../../../shared/machine/machines.ts';
import { DEFAULT_STORE, stores as storesMachine } from '../../../shared/machine/stores.ts';
import type { StoreEntry, StoreLimits, StorePrivacy, StoresList } from '../../../shared/machine/stores.ts';
import { DEFAULT_GROUP, groupsOf } from '../../../shared/membership/groups.ts';
import type { Placement } from '../../../shared/membership/groups.ts';
import type { Replica } from '../../../shared/replica/replica.ts';

export type NamedStore = Pick<StoreEntry, 'name' | 'number'>;

export interface PlacedStore {
  readonly name: string;
  readonly log: string;
  readonly group: string;
}

type Settings = StoreLimits & StorePrivacy;

/** The result has every field, so the compiler notices a new setting that restores would drop. */
export function settingsOf({ quota, keepMs, keepRevisions, rate, owner, ca }: Settings): {
  [Field in keyof Required<Settings>]: Settings[Field];
} {
  return { quota, keepMs, keepRevisions, rate, owner, ca };
}

/** All stores, with the default one. A damaged list gives only that one, and is refused when its log is copied. */
export function listStores(replica: Replica): StoreEntry[] {
  try {
    const answer = replica.view(STORES_LOG, (rows) => storesMachine.read(encodeJson({}), rows));
    return [DEFAULT_STORE, ...(decodeJson(answer) as StoresList).stores];
  } catch (error) {
    if ([...replica.stopped()].some(({ log }) => log === STORES_LOG)) return [DEFAULT_STORE];
    throw error;
  }
}

/** A store that was moving counts as in its old group. */
export function withGroups(stores: readonly NamedStore[], placements: readonly Placement[]): PlacedStore[] {
  return stores.map(({ name, number }) => {
    const log = storeLog(number);
    return { name, log, group: groupsOf({ placements }, log)[0] as string };
  });
}

/** The stores that the new cluster must place, because they are not in the default group. */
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
