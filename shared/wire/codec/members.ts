/** The list of members (R18) in messages and on an acceptor's disk. */
import { checkList, MEMBER_ROLES, MEMBERS_MAX, ZONE_FORM, ZONE_NAME } from '../../membership/member-list.ts';
import type { ClusterMembers, ListedMember, MemberName } from '../../membership/member-list.ts';
import type * as wire from '../gen/synod/v1/members.ts';
import { member, need, readAddress, refuse, whole } from './fields.ts';
import { ROLES, writeRole } from './header.ts';

export function writeMembers(list: ClusterMembers): wire.MemberList {
  return { ...list, members: list.members.map(writeListedMember), removed: list.removed.map(writeMemberName) };
}

export function writeMemberName({ role, id }: MemberName): wire.MemberName {
  return { role: writeRole(role), id };
}

export function writeListedMember(listed: ListedMember): wire.ListedMember {
  return { ...writeMemberName(listed), address: listed.address, zone: listed.zone, pinned: listed.isPinned };
}

/** Throws INVALID_ARGUMENT, as do all readers below. */
export function readMembers(given: wire.MemberList | undefined, field = 'members'): ClusterMembers {
  const { number, configuration, members, removed, leaderZone } = need(given, field);
  const list = {
    number: whole(number, `${field}.number`),
    configuration: whole(configuration, `${field}.configuration`),
    members: readListedMembers(members, `${field}.members`),
    removed: readMemberNames(removed, `${field}.removed`),
    leaderZone: readZone(leaderZone, `${field}.leader_zone`),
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
    const { address, zone, pinned } = members[at] as wire.ListedMember;
    return {
      ...name,
      address: address === '' ? '' : readAddress(address, `${field}.address`),
      zone: readZone(zone, `${field}.zone`),
      isPinned: pinned,
    };
  });
}

/** An empty name stands for no zone. */
export function readZone(zone: string, field: string): string {
  return zone === '' || ZONE_NAME.test(zone) ? zone : refuse(`${field} must be ${ZONE_FORM}`);
}
