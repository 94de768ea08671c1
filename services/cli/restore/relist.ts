/**
 * Rebuilds the list of stores for a learner whose list is damaged (`--relist-stores`). The existing logs show which
 * stores there are, because learners remove the log of any store that is not on the list. Intact rows of the old list
 * contribute only the stores' settings, such as limits and privacy.
 */
import { SynodError } from '#shared/base/errors.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { STORES_LOG } from '#shared/machine/machines.ts';
import {
  DEFAULT_STORE,
  isPrivate,
  lastStoreIn,
  lowestFreePort,
  PORT_OFFSET_MAX,
  portOf,
  STORES_VERSION,
} from '#shared/machine/stores.ts';
import type { StoreEntry, StoresCommand } from '#shared/machine/stores.ts';
import { CHECKPOINT_SPACING } from '#shared/replica/digest.ts';
import { keys, KINDS } from '#shared/replica/keys.ts';
import { keepingOwner } from '#shared/replica/lmdb/lock-file.ts';
import { OfflineDisk } from '#shared/replica/lmdb/offline.ts';
import { LogNumbers } from '#shared/replica/log-numbers.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { DAMAGED, Rows } from '#shared/replica/rows.ts';
import { revisionBeyond } from '#shared/kv/first-revision.ts';
import { storeNumber } from '#shared/kv/log.ts';
import { settingsOf } from './stores.ts';
import { appendCommands } from './revisions.ts';

/**
 * The rebuilt list. `isKnown` is false if a store's old entry is lost, in which case it is unknown whether the store
 * was private.
 */
export type Relisted = readonly (Omit<StoreEntry, 'from'> & { readonly isKnown: boolean })[];

export const RELIST = 'make a new list of the stores: --relist-stores';

/**
 * Returns the entries of a damaged list of stores whose rows are still intact. The caller must hold the directory's
 * lock.
 */
export async function readSoundEntries(directory: string): Promise<StoreEntry[]> {
  const disk = keepingOwner(directory, () => new OfflineDisk(directory, false));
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

/**
 * Builds a list entry for each store among these logs, except the default store, in order of creation. Each gets the
 * port that corresponds to its number, or the lowest free port if that is out of range.
 */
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
      // A private store keeps its name, because the certificates of its tenants contain that name.
      const name =
        old !== undefined && isPrivate(old) ? old.name : unusedName(`store-${number}`, sound.filter(isPrivate));
      return { name, number, port, ...(old && settingsOf(old)), isKnown: old !== undefined };
    });
}

function unusedName(name: string, taken: readonly Pick<StoreEntry, 'name'>[]): string {
  return taken.some((each) => each.name === name) ? unusedName(`${name}-new`, taken) : name;
}

/**
 * Returns the commands that recreate the list. The old list also recorded the last revisions of deleted stores, and
 * those are lost. So a placeholder store is created and deleted at a high revision, which makes all future stores start
 * above any revision that a deleted store can have reached.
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

/** Returns the end slot that each log will have after `writeList`. */
export function endsWithList(
  ends: ReadonlyMap<string, number>,
  list: Relisted | undefined,
): ReadonlyMap<string, number> {
  return list === undefined ? ends : new Map(ends).set(STORES_LOG, 1 + commandsFor(list).length);
}

/**
 * Writes the rebuilt list. `store` must have been opened with the list's state machine, and must not contain the list's
 * log yet.
 */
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
