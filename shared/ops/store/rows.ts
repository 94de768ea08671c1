/**
 * Builds one row per store from the learners' statuses. `store list`, `status`, `top` and the console all show these
 * rows.
 */
import { storeLog } from '#shared/kv/log.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import { DEFAULT_GROUP, groupOf } from '#shared/membership/groups.ts';
import { Role } from '#shared/wire/gen/synod/v1/common.ts';
import type { LearnerServiceStatusResponse, StoreUse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { answering } from '../member.ts';
import type { Member } from '../member.ts';
import { bytesText } from '../text.ts';

export type StoresReport = Pick<LearnerServiceStatusResponse, 'stores' | 'group' | 'members'>;

/** The nullable figures are null until a reachable learner has loaded the store. */
export interface StoreRow {
  readonly name: string;
  readonly number: number;
  readonly group: string;
  readonly movingTo: string | null;
  /** The ids of the learners in the store's group, running or not. */
  readonly learners: readonly number[];
  /** True if no learner of the store's group responds, or all that do have failed to serve it. */
  readonly isUnserved: boolean;
  readonly keys: number | null;
  readonly bytes: number | null;
  readonly quota: number | null;
  readonly alarms: readonly string[];
  /** The rates are sums over all learners. */
  readonly writesPerSecond: number;
  readonly readsPerSecond: number;
  readonly refusedPerSecond: number;
}

/**
 * Returns the rows in order of store number. Learners may disagree briefly, so a store's group is taken from the
 * learner with the newest list of members.
 */
export function storeRows(learners: readonly StoresReport[]): StoreRow[] {
  const newestFirst = learners.toSorted((a, b) => (b.members?.number ?? 0) - (a.members?.number ?? 0));
  const listed = newestFirst[0]?.members?.members.filter(({ role }) => role === Role.ROLE_LEARNER) ?? [];
  const reports = newestFirst.flatMap((response) =>
    response.stores.map((store) => ({ ...store, at: groupOf(response) })),
  );
  return Array.from(
    Map.groupBy(reports, ({ number }) => number),
    ([number, all]): StoreRow => {
      const { name, groups } = all[0] as (typeof all)[number];
      const [group = DEFAULT_GROUP, movingTo = null] = groups;
      const [latest] = all
        .filter(({ use }) => use !== undefined)
        .sort((a, b) => (b.use?.revision ?? 0) - (a.use?.revision ?? 0));
      const sum = (of: keyof StoreUse & `${string}PerSecond`): number =>
        all.reduce((total, { use }) => total + (use?.[of] ?? 0), 0);
      return {
        ...{ name, number, group, movingTo },
        learners: listed.flatMap((member) => (groupOf(member) === group ? member.id : [])),
        isUnserved: all.every(({ at, url, failure }) => url === '' && (at !== group || failure !== '')),
        keys: latest?.use?.keys ?? null,
        bytes: latest?.bytes ?? null,
        quota: latest?.use?.quota ?? null,
        alarms: latest?.use?.alarms ?? [],
        writesPerSecond: sum('writesPerSecond'),
        readsPerSecond: sum('readsPerSecond'),
        refusedPerSecond: sum('refusedPerSecond'),
      };
    },
  ).sort((a, b) => a.number - b.number);
}

export function storeRowsOf(members: readonly Member[]): StoreRow[] {
  return storeRows(answering('learner', members).map(({ response }) => response.status));
}

/** Maps each store's log to the store's name. Returns `known` if no learner reports any store. */
export function nameStoreLogs(
  members: readonly Member[],
  known?: ReadonlyMap<string, string>,
): ReadonlyMap<string, string> {
  const stores = answering('learner', members).flatMap(({ response }) => response.status.stores);
  if (stores.length === 0 && known !== undefined) return known;
  return new Map([DEFAULT_STORE, ...stores].map(({ number, name }) => [storeLog(number), name]));
}

/** Sorts stores with problems first, so that they stay visible in a truncated list. */
export function troubledFirst(rows: readonly StoreRow[]): StoreRow[] {
  const isWell = ({ isUnserved, alarms }: StoreRow): number => Number(!isUnserved && alarms.length === 0);
  return rows.toSorted((a, b) => isWell(a) - isWell(b));
}

export const STORE_COLUMNS = ['store', 'group', 'keys', 'size/quota', 'writes/s', 'reads/s', 'alarms'] as const;

/** Formats a row as table cells, in the order of `STORE_COLUMNS`. */
export function storeCells(row: StoreRow): string[] {
  const { name, group, movingTo, keys, bytes, quota, alarms, refusedPerSecond } = row;
  const troubles = [
    ...(row.isUnserved ? ['not served'] : []),
    ...alarms,
    ...(refusedPerSecond > 0 ? ['at its rate'] : []),
  ];
  return [
    name,
    movingTo === null ? group : `${group} → ${movingTo}`,
    keys === null ? '–' : String(keys),
    bytes === null || quota === null ? '–' : `${bytesText(bytes)}/${bytesText(quota)}`,
    String(row.writesPerSecond),
    String(row.readsPerSecond),
    troubles.join(', ') || '–',
  ];
}
