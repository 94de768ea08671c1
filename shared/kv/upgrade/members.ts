/**
 * The members of an old store, as etcd's clients list them. A learner registers itself (`publish`), or claims a member
 * that an operator has added for it. As in etcd, an added member has no name until it is claimed.
 */
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import { Member } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { MemberUpdateRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { Refusal } from '../errors.ts';
import { isStarted } from '../members.ts';
import { KIND, rowKeys } from './rows.ts';

/** Maximum number of members that were added but have not started. */
const UNSTARTED_MAX = 100;

/** From this version of commands on, the last member is not removed. */
const LAST_MEMBER_VERSION = 5;

/** Returns all members, sorted by id. */
export function membersOf(rows: ReadableRows): Member[] {
  return [...rows.range(...rowKeys.all(KIND.member))].map(({ value }) => Member.decode(value));
}

export function setMember(rows: WritableRows, member: Member): void {
  rows.set(rowKeys.member(member.ID), Member.encode(member).finish());
}

export function addMember(rows: WritableRows, { ID, peerURLs, isLearner }: Member): void {
  const members = membersOf(rows);
  if (members.some((member) => member.ID === ID)) throw new Refusal('member ID already exist');
  requireUnused(members, peerURLs);
  if (members.filter((member) => !isStarted(member)).length >= UNSTARTED_MAX) throw new Refusal('too many requests');
  setMember(rows, { ID, name: '', peerURLs, clientURLs: [], isLearner });
}

/**
 * Lets a learner claim an added member. If two learners claim the same member, the first wins. A learner cannot claim
 * two.
 */
export function startMember(rows: WritableRows, { ID, name, clientURLs }: Member): void {
  const member = memberOf(rows, ID);
  if (isStarted(member) || membersOf(rows).some((other) => other.name === name))
    throw new Refusal('member ID already exist');
  setMember(rows, { ...member, name, clientURLs });
}

export function updateMember(rows: WritableRows, { ID, peerURLs }: MemberUpdateRequest): void {
  const member = memberOf(rows, ID);
  const others = membersOf(rows).filter((other) => other.ID !== ID);
  requireUnused(others, peerURLs);
  setMember(rows, { ...member, peerURLs });
}

/**
 * Promotes an etcd learner member to a full member. It counts as in sync once it has started, because a learner claims
 * a member only after catching up.
 */
export function promoteMember(rows: WritableRows, id: bigint): void {
  const member = memberOf(rows, id);
  if (!member.isLearner) throw new Refusal('can only promote a learner member');
  if (!isStarted(member)) throw new Refusal('can only promote a learner member which is in sync with leader');
  setMember(rows, { ...member, isLearner: false });
}

/** Refuses to remove the last started full member, because clients get their endpoints from those. */
function requireNotLast(rows: ReadableRows, id: bigint): void {
  const started = membersOf(rows).filter((member) => isStarted(member) && !member.isLearner);
  if (started.length === 1 && started[0]?.ID === id)
    throw new Refusal('re-configuration failed due to not enough started members');
}

export function removeMember(rows: WritableRows, id: bigint, version: number): void {
  if (version >= LAST_MEMBER_VERSION) requireNotLast(rows, id);
  rows.delete(rowKeys.member(memberOf(rows, id).ID));
}

/**
 * Implements `MoveLeader`. The member is reported to clients as the leader while it responds, but has no special
 * duties.
 */
export function nameLeader(rows: WritableRows, id: bigint): void {
  const member = membersOf(rows).find(({ ID }) => ID === id);
  if (member === undefined || member.isLearner) throw new Refusal('bad leader transferee');
  rows.set(rowKeys.leader, Member.encode(Member.fromPartial({ ID: id })).finish());
}

export function namedLeader(rows: ReadableRows): bigint | undefined {
  const row = rows.get(rowKeys.leader);
  return row && Member.decode(row).ID;
}

function memberOf(rows: ReadableRows, id: bigint): Member {
  const row = rows.get(rowKeys.member(id));
  if (row === undefined) throw new Refusal('member not found');
  return Member.decode(row);
}

function requireUnused(members: readonly Member[], urls: readonly string[]): void {
  if (members.some(({ peerURLs }) => peerURLs.some((url) => urls.includes(url))))
    throw new Refusal('Peer URLs already exists');
}
