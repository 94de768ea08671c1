/**
 * The list of a cluster's members, with their zones (R18). It is a single numbered value, which the acceptors choose in
 * the same way as a configuration (`successor.ts`). The configuration determines which acceptors vote, so the list
 * includes an acceptor only to record its zone.
 */
import { SynodError } from '#shared/base/errors.ts';
import { groupOf, isDefaultPlacement } from './groups.ts';
import type { Placed, Placement } from './groups.ts';

export const MEMBER_ROLES = ['acceptor', 'proposer', 'learner'] as const;

export interface MemberName {
  readonly role: (typeof MEMBER_ROLES)[number];
  readonly id: number;
}

export interface ListedMember extends MemberName {
  /** host:port. It is empty for an acceptor, and for a member that the others find by DNS. */
  readonly address: string;
  /** Empty if the member has no zone. */
  readonly zone: string;
  /** Whether an operator has added the member, so that `address` overrides all settings. */
  readonly isPinned: boolean;
  /** Only a learner has a group, and that may be absent for the default group. */
  readonly group?: string | undefined;
}

export interface ClusterMembers extends Placed {
  /**
   * Chosen lists are numbered from 1. Until one is chosen, each acceptor uses a list with number 0, which it derives
   * from its settings.
   */
  readonly number: number;
  /** The number of the configuration whose acceptors have chosen this list. */
  readonly configuration: number;
  /** In the order of their roles and ids. */
  readonly members: readonly ListedMember[];
  /** The latest members that an operator has removed. Running acceptors may still have them in their settings, and must not let them back in. */
  readonly removed: readonly MemberName[];
  /** The zone whose proposers lead whenever one of them can. Empty if no zone is preferred. */
  readonly leaderZone: string;
}

export interface MembersChange {
  /** Members to add. Each replaces any existing member with the same role and id. */
  readonly add?: readonly ListedMember[];
  /** Members to remove. They return only if an operator adds them or DNS lists them. */
  readonly remove?: readonly MemberName[];
  /** Members to remove until they next connect to an acceptor whose settings include them. */
  readonly drop?: readonly MemberName[];
  readonly leaderZone?: string | undefined;
  /** New placements of stores. Each replaces any existing placement of the same log. */
  readonly place?: readonly Placement[];
}

export const NO_MEMBERS: ClusterMembers = {
  number: 0,
  configuration: 1,
  members: [],
  removed: [],
  leaderZone: '',
  placements: [],
};

/** The maximum number of members of one role: each costs every other member a connection. */
export const MEMBERS_MAX = 256;

/**
 * Maximum number of placements. A cluster can have 1,000 stores, and a deleted store keeps its placement until a
 * command removes it.
 */
const PLACEMENTS_MAX = 2_000;

/** Zone names have the syntax of Kubernetes label values, because the Helm chart takes them from a label. */
export const ZONE_NAME = /^[A-Za-z0-9](?:[A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$/;
export const ZONE_FORM = '1 to 63 letters, digits, dots, dashes or underscores, with a letter or digit at each end';

export function isSameMember(a: MemberName, b: MemberName): boolean {
  return a.role === b.role && a.id === b.id;
}

export function findMember({ members }: ClusterMembers, name: MemberName): ListedMember | undefined {
  return members.find((member) => isSameMember(member, name));
}

export function listedIds({ members }: ClusterMembers, role: MemberName['role']): number[] {
  return members.flatMap((member) => (member.role === role ? member.id : []));
}

export function listGroups({ members }: ClusterMembers): string[] {
  return [...new Set(members.filter(({ role }) => role === 'learner').map(groupOf))].sort();
}

export function learnersIn({ members }: ClusterMembers, group: string): number[] {
  return members.flatMap((member) => (member.role === 'learner' && groupOf(member) === group ? member.id : []));
}

export function groupOfLearner(list: ClusterMembers, id: number): string {
  return groupOf(findMember(list, { role: 'learner', id }));
}

/**
 * Returns the list with the change applied and its number unchanged. Throws INVALID_ARGUMENT if a role would have too
 * many members.
 */
export function applyChange(list: ClusterMembers, change: MembersChange): ClusterMembers {
  const { add = [], remove = [], drop = [], place = [], leaderZone = list.leaderZone } = change;
  const without = <T extends MemberName>(all: readonly T[], names: readonly MemberName[]): T[] =>
    all.filter((each) => !names.some((name) => isSameMember(name, each)));
  const members = [...without(list.members, [...add, ...remove, ...drop]), ...add].sort(
    (a, b) => MEMBER_ROLES.indexOf(a.role) - MEMBER_ROLES.indexOf(b.role) || a.id - b.id,
  );
  const newlyRemoved = without(remove, list.removed).map(({ role, id }) => ({ role, id }));
  const removed = without([...list.removed, ...newlyRemoved], add).slice(-MEMBERS_MAX);
  const byLog = new Map([...list.placements, ...place].map((placement) => [placement.log, placement]));
  const placements = [...byLog.values()].filter((placement) => !isDefaultPlacement(placement));
  const changed = { ...list, members, removed, leaderZone, placements };
  checkList(changed);
  return changed;
}

/** Throws INVALID_ARGUMENT if the list names a member twice, or too many. */
export function checkList(list: ClusterMembers): void {
  for (const role of MEMBER_ROLES) {
    const ids = listedIds(list, role);
    const twice = ids.find((id, at) => ids.indexOf(id) !== at);
    if (twice !== undefined) throw new SynodError('INVALID_ARGUMENT', `${role} ${twice} is named twice`);
    if (ids.length > MEMBERS_MAX)
      throw new SynodError('INVALID_ARGUMENT', `a cluster has at most ${String(MEMBERS_MAX)} ${role}s`);
  }
  if (list.placements.length > PLACEMENTS_MAX)
    throw new SynodError('INVALID_ARGUMENT', `at most ${String(PLACEMENTS_MAX)} stores can be placed in groups`);
}

/** Whether two lists are equal apart from their numbers. */
export function hasSameContents(a: ClusterMembers, b: ClusterMembers): boolean {
  const contents = ({ members, removed, leaderZone, placements }: ClusterMembers): string =>
    JSON.stringify([
      members.map((each) => [each.role, each.id, each.address, each.zone, each.isPinned, groupOf(each)]),
      removed.map(({ role, id }) => [role, id]),
      leaderZone,
      placements.map(({ log, groups }) => [log, groups]),
    ]);
  return contents(a) === contents(b);
}

/** Where a process reaches the listed members of a role, by id. `settings` has the addresses that its own settings or DNS give. */
export function resolveAddresses(
  list: ClusterMembers,
  role: MemberName['role'],
  settings: ReadonlyMap<number, string>,
): Map<number, string> {
  const addresses = new Map<number, string>();
  for (const { id, address, isPinned } of list.members.filter((member) => member.role === role)) {
    const found = isPinned ? address : (settings.get(id) ?? address);
    if (found !== '') addresses.set(id, found);
  }
  return addresses;
}
