/** Which learners hold a store (R19). Each learner is in one group, and so is each store. All other logs are at every learner. */
import { isStoreLog } from '#shared/machine/stores.ts';

/** The group of every learner and every store that names no other. */
export const DEFAULT_GROUP = 'default';

/** The name of a group is part of the names of its objects on Kubernetes. */
export const GROUP_NAME = /^[a-z](?:[a-z0-9-]{0,18}[a-z0-9])?$/;
export const GROUP_FORM = '1 to 20 lower-case letters, digits or dashes, with a letter first and no dash last';

export interface Placement {
  readonly log: string;
  /** The first is the group of the store. During a move, the second is the group that it moves to. */
  readonly groups: readonly string[];
}

export interface Placed {
  /** The placements of all stores, except those that are only in the default group. */
  readonly placements: readonly Placement[];
}

const IN_DEFAULT_GROUP: readonly string[] = [DEFAULT_GROUP];
/** An index of each list's placements by log name, because an acceptor looks up the groups for every vote. */
const indexes = new WeakMap<readonly Placement[], ReadonlyMap<string, readonly string[]>>();

export function groupOf(learner: { readonly group?: string | undefined } | undefined): string {
  return learner?.group === undefined || learner.group === '' ? DEFAULT_GROUP : learner.group;
}

/** The groups of a store's log, as in `Placement`. Without a list, every store is in the default group. */
export function groupsOf(list: Placed | undefined, log: string): readonly string[] {
  if (list === undefined || list.placements.length === 0) return IN_DEFAULT_GROUP;
  const index = indexes.getOrInsertComputed(
    list.placements,
    (all) => new Map(all.map((each) => [each.log, each.groups])),
  );
  return index.get(log) ?? IN_DEFAULT_GROUP;
}

/**
 * Whether the learners of a group receive this log. For a store that moves to the group, this is true from the start of
 * the move.
 */
export function follows(list: Placed | undefined, group: string, log: string): boolean {
  return !isStoreLog(log) || groupsOf(list, log).includes(group);
}

/**
 * Whether the learners of a group count as holders of this log. For a store that moves to the group, this is true only
 * once the move has ended.
 */
export function owns(list: Placed | undefined, group: string, log: string): boolean {
  return !isStoreLog(log) || groupsOf(list, log)[0] === group;
}

export function isDefaultPlacement({ groups }: Placement): boolean {
  return groups.length === 1 && groups[0] === DEFAULT_GROUP;
}
