/** Encodes and validates the list of members (R18), for messages and for an acceptor's disk. */
import { isStoreLog } from '#shared/machine/stores.ts';
import { GROUP_FORM, GROUP_NAME } from '#shared/membership/groups.ts';
import type { Placement } from '#shared/membership/groups.ts';
import { checkList, MEMBER_ROLES, MEMBERS_MAX, ZONE_FORM, ZONE_NAME } from '#shared/membership/member-list.ts';
import type { ClusterMembers, ListedMember, MemberName } from '#shared/membership/member-list.ts';
import type * as wire from '../gen/synod/v1/members.ts';
import { logName, member, need, readAddress, refuse, whole } from './fields.ts';
import { ROLES, writeRole } from './header.ts';

export function writeMembers(list: ClusterMembers): wire.MemberList {
  return {
    ...list,
    members: list.members.map(writeListedMember),
    removed: list.removed.map(writeMemberName),
    placements: list.placements.map(writePlacement),
  };
}

export function writePlacement({ log, groups }: Placement): wire.Placement {
  return { log, groups: [...groups] };
}

export function writeMemberName({ role, id }: MemberName): wire.MemberName {
  return { role: writeRole(role), id };
}

export function writeListedMember(listed: ListedMember): wire.ListedMember {
  const { address, zone, isPinned: pinned, group = '' } = listed;
  return { ...writeMemberName(listed), address, zone, pinned, group };
}

/** Validates a list of members. Like all the `read` functions below, it throws INVALID_ARGUMENT. */
export function readMembers(given: wire.MemberList | undefined, field = 'members'): ClusterMembers {
  const { number, configuration, members, removed, leaderZone, placements } = need(given, field);
  const list = {
    number: whole(number, `${field}.number`),
    configuration: whole(configuration, `${field}.configuration`),
    members: readListedMembers(members, `${field}.members`),
    removed: readMemberNames(removed, `${field}.removed`),
    leaderZone: readZone(leaderZone, `${field}.leader_zone`),
    placements: readPlacements(placements, `${field}.placements`),
  };
  checkList(list);
  return list;
}

export function readMemberNames(names: readonly wire.MemberName[], field: string): MemberName[] {
  if (names.length > MEMBER_ROLES.length * MEMBERS_MAX) refuse(`${field} has more members than a cluster can have`);
  return names.map(({ role, id }) => ({
    role: MEMBER_ROLES.find((each) => each === ROLES[role]) ?? refuse(`${field}.role is no role of a member`),
    id: member(id, `${field}.id`),
  }));
}

export function readListedMembers(members: readonly wire.ListedMember[], field: string): ListedMember[] {
  return readMemberNames(members, field).map((name, at) => {
    const { address, zone, pinned, group } = members[at] as wire.ListedMember;
    return {
      ...name,
      address: address === '' ? '' : readAddress(address, `${field}.address`),
      zone: readZone(zone, `${field}.zone`),
      isPinned: pinned,
      ...(group !== '' && { group: readGroup(group, `${field}.group`) }),
    };
  });
}

export function readPlacements(placements: readonly wire.Placement[], field: string): Placement[] {
  return placements.map(({ log, groups }) => {
    if (!isStoreLog(logName(log))) refuse(`${field}.log is not the log of a store`);
    if (groups.length < 1 || groups.length > 2 || groups[0] === groups[1])
      refuse(`${field}.groups must name one group, or two for a move`);
    return { log, groups: groups.map((group) => readGroup(group, `${field}.groups`)) };
  });
}

export function readGroup(group: string, field: string): string {
  return GROUP_NAME.test(group) ? group : refuse(`${field} must be ${GROUP_FORM}`);
}

/** Validates a zone's name. An empty name means no zone. */
export function readZone(zone: string, field: string): string {
  return zone === '' || ZONE_NAME.test(zone) ? zone : refuse(`${field} must be ${ZONE_FORM}`);
}
