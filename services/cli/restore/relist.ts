/**
 * A new list of stores, for a learner whose list is damaged. The logs say which stores there are, because learners end the log of a store
 * that is missing from the list. The sound rows of the old list only add limits, and keep private stores private.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { decodeJson, encodeJson } from '../../../shared/machine/json.ts';
import { STORES_LOG } from '../../../shared/machine/machines.ts';
import {
  DEFAULT_STORE,
  isPrivate,
  lastStoreIn,
  lowestFreePort,
  PORT_OFFSET_MAX,
  portOf,
  STORES_VERSION,
} from '../../../shared/machine/stores.ts';
import type { StoreEntry, StoresCommand } from '../../../shared/machine/stores.ts';
import { CHECKPOINT_SPACING } from '../../../shared/replica/digest.ts';
import { keys, KINDS } from '../../../shared/replica/keys.ts';
import { keepingOwner } from '../../../shared/replica/lmdb/lock-file.ts';
import { OfflineDisk } from '../../../shared/replica/lmdb/offline.ts';
import { LogNumbers } from '../../../shared/replica/log-numbers.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import { DAMAGED, Rows } from '../../../shared/replica/rows.ts';
import { revisionBeyond } from '../../../shared/kv/first-revision.ts';
import { storeNumber } from '../../../shared/kv/log.ts';
import { settingsOf } from './stores.ts';
import { appendCommands } from './revisions.ts';

/** `isKnown` is false if the old entry of a store is lost, so that nobody can tell whether the store was private. */
export type Relisted = readonly (Omit<StoreEntry, 'from'> & { readonly isKnown: boolean })[];

export const RELIST = 'make a new list of the stores: --relist-stores';

/** The entries of a damaged list whose own rows are sound. The caller holds the folder's lock. */
export async function readSoundEntries(folder: string): Promise<StoreEntry[]> {
  const disk = keepingOwner(folder, () => new OfflineDisk(folder, false));
  try {
    const rows = new Rows(disk);
    const list = new LogNumbers(rows)
      .readLogs(CHECKPOINT_SPACING.slots, () => undefined)
      .find(({ name }) => name === STORES_LOG);
    if (list === undefined) return [];
    return [...rows.range(...keys.ofLog(KINDS.machine, list.number))]
      .flatMap(({ value }) => (value === DAMAGED ? [] : (decodeJson(value) as Partial<StoreEntry>)))
      .filter((row): row is StoreEntry => row.name !== undefined);
  } finally {
    await disk.close();
  }
}

/** The created stores among these logs, in the order of their creation. Each gets the port of its number, if there is one. */
export function relisted(logs: Iterable<string>, sound: readonly StoreEntry[]): Relisted {
  const taken = new Set<number>();
  return [...logs]
    .flatMap((log) => storeNumber(log) ?? [])
    .filter((number) => number !== DEFAULT_STORE.number)
    .sort((a, b) => a - b)
    .map((number) => {
      const port = portOf(number) <= PORT_OFFSET_MAX ? portOf(number) : lowestFreePort(taken);
      taken.add(port);
      const old = sound.find((each) => each.number === number);
      // The certificates of tenants name their store.
      const name =
        old !== undefined && isPrivate(old) ? old.name : unusedName(`store-${number}`, sound.filter(isPrivate));
      return { name, number, port, ...(old && settingsOf(old)), isKnown: old !== undefined };
    });
}

function unusedName(name: string, taken: readonly Pick<StoreEntry, 'name'>[]): string {
  return taken.some((each) => each.name === name) ? unusedName(`${name}-new`, taken) : name;
}

/**
 * The names and revisions of deleted stores went with the old list. So one more store comes and goes nameless, and all later
 * ones begin above any revision that those can have reached.
 */
function commandsFor(list: Relisted): StoresCommand[] {
  const deleted = unusedName('deleted', list);
  return [
    ...list.map((store) => ({
      create: store.name,
      used: store.number - 1,
      port: store.port,
      ...settingsOf(store),
      version: STORES_VERSION,
    })),
    { create: deleted },
    { delete: deleted, revision: revisionBeyond(DEFAULT_STORE.from, Date.now()) },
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
