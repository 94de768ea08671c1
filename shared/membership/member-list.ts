/**
 * The list of a cluster's members, with their zones (R18). It is one numbered value, which the acceptors choose as they choose a
 * configuration (`successor.ts`). Which acceptors vote is a matter of the configuration, so the list has an acceptor only for its zone.
 */
import { SynodError } from '../base/errors.ts';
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
  /** It is empty if the member has no zone. */
  readonly zone: string;
  /** An operator has added the member, so it stays at this address whatever any settings say. */
  readonly isPinned: boolean;
  /** Only a learner has a group, and that may be absent for the default group. */
  readonly group?: string | undefined;
}

export interface ClusterMembers extends Placed {
  /** Chosen lists are counted from 1. Until there is one, each acceptor goes by a list with number 0, which follows from its settings. */
  readonly number: number;
  /** The number of the configuration whose acceptors have chosen this list. */
  readonly configuration: number;
  /** In the order of their roles and ids. */
  readonly members: readonly ListedMember[];
  /** The latest members that an operator has removed. Running acceptors may still have them in their settings, and must not let them back in. */
  readonly removed: readonly MemberName[];
  /** Proposers in this zone lead while one of them can. It is empty if no zone is preferred. */
  readonly leaderZone: string;
}

export interface MembersChange {
  /** Each takes the place of the member with its role and id, if there is one. */
  readonly add?: readonly ListedMember[];
  /** These leave the list, and return only if an operator adds them or DNS names them. */
  readonly remove?: readonly MemberName[];
  /** These leave the list, and return when they connect to an acceptor whose settings name them. */
  readonly drop?: readonly MemberName[];
  readonly leaderZone?: string | undefined;
  /** Each takes the place of the placement of its log. */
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

/** A cluster can have 1,000 stores, and a deleted one keeps its placement until a command removes that. */
const PLACEMENTS_MAX = 2_000;

/** A zone is named as a label value of Kubernetes is, because the chart takes it from one. */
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

/** The list with a change, and still with its old number. Throws INVALID_ARGUMENT if a role would have too many members. */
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

/** Whether two lists say the same, whatever their numbers. */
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
