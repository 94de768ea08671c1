/** Encodes, decodes and validates configurations (R17), for messages and for an acceptor's disk. */
import { BALLOT_ZERO } from '#shared/paxos/ballot.ts';
import { checkMembers, HISTORY_MAX, idOf, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '#shared/membership/configuration.ts';
import { NO_MEMBERS } from '#shared/membership/member-list.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { isConfiguration } from '#shared/membership/successor.ts';
import type { ConfigurationState } from '#shared/membership/successor.ts';
import { ConfigurationRecord } from '../gen/journal/v1/record.ts';
import type { ConfigurationMember as WireMember } from '../gen/synod/v1/configuration.ts';
import { Configuration as WireConfiguration } from '../gen/synod/v1/configuration.ts';
import { MemberList } from '../gen/synod/v1/members.ts';
import {
  bytesOf,
  hexOf,
  ID_BYTES,
  INCARNATION_BYTES,
  member,
  need,
  NOTHING,
  parse,
  readAddress,
  readBallot,
  readText,
  refuse,
  whole,
  writeBallot,
} from './fields.ts';
import { readMembers, writeMembers } from './members.ts';

export function writeConfiguration(c: Configuration): WireConfiguration {
  return {
    ...c,
    id: bytesOf(c.id, INCARNATION_BYTES, 'configuration.id'),
    previous: c.previous === '' ? NOTHING : bytesOf(c.previous, INCARNATION_BYTES, 'configuration.previous'),
    origin: c.origin === undefined ? NOTHING : bytesOf(c.origin, ID_BYTES, 'configuration.origin'),
    members: c.members.map(writeMember),
    memberList: c.memberList ?? 0,
  };
}

export function writeMember({ acceptor, disk, address, isPinned: pinned }: ConfigurationMember): WireMember {
  return { acceptor, disk: bytesOf(disk, ID_BYTES, 'configuration.members.disk'), address, pinned };
}

/** Validates one member of a configuration. Throws INVALID_ARGUMENT. */
export function readMember(wire: WireMember | undefined, field: string): ConfigurationMember {
  const { acceptor, disk, address, pinned } = need(wire, field);
  return {
    acceptor: member(acceptor, `${field}.acceptor`),
    disk: hexOf(disk, ID_BYTES, `${field}.disk`),
    address: readAddress(address, `${field}.address`),
    isPinned: pinned,
  };
}

/**
 * Maximum length of a quorum system's text. It exceeds anything that seven acceptors need, and keeps out very long
 * ones, which take seconds to parse.
 */
export const QUORUM_MAX = 4_096;

/**
 * Validates a configuration. Throws INVALID_ARGUMENT unless its members and quorum system are usable and its id matches
 * its contents.
 */
export function readConfiguration(wire: WireConfiguration | undefined, field = 'configuration'): Configuration {
  const c = need(wire, field);
  const number = whole(c.number, `${field}.number`);
  const read: Configuration = {
    number: number < 1 ? refuse(`${field}.number is 0: configurations are counted from 1`) : number,
    id: hexOf(c.id, INCARNATION_BYTES, `${field}.id`),
    previous: number === 1 ? '' : hexOf(c.previous, INCARNATION_BYTES, `${field}.previous`),
    ...(c.origin.length > 0 && { origin: hexOf(c.origin, ID_BYTES, `${field}.origin`) }),
    members: c.members.map((each) => readMember(each, `${field}.members`)),
    quorum: readText(c.quorum, `${field}.quorum`, QUORUM_MAX),
    by: readText(c.by, `${field}.by`),
    change: readText(c.change, `${field}.change`),
    atMs: whole(c.atMs, `${field}.at_ms`),
    ...(c.memberList > 0 && { memberList: whole(c.memberList, `${field}.member_list`) }),
  };
  quorumOf(read);
  checkMembers(read.members);
  if (number > 1 && idOf(read) !== read.id) refuse(`${field}.id is ${read.id}, and its contents have ${idOf(read)}`);
  return read;
}

/**
 * Validates a list of configurations. Throws INVALID_ARGUMENT unless their numbers ascend and the newest is preceded by
 * its direct predecessor, from which its members copy the logs. Older entries may have gaps.
 */
export function readHistory(wire: readonly WireConfiguration[]): Configuration[] {
  if (wire.length > HISTORY_MAX)
    refuse(`history has ${wire.length} configurations: the limit is ${String(HISTORY_MAX)}`);
  const history = wire.map((each) => readConfiguration(each, 'history'));
  for (const [at, { number, previous }] of history.entries()) {
    const before = history[at - 1];
    const isNext = before?.number === number - 1 && before.id === previous;
    const isLast = at === history.length - 1;
    const mayHaveGap = (!isLast || number === 1) && (before === undefined || before.number < number - 1);
    if (!isNext && !mayHaveGap) refuse(`configuration ${number} does not follow the one before it in history`);
  }
  return history;
}

export function encodeConfiguration(configuration: Configuration): Uint8Array {
  return WireConfiguration.encode(writeConfiguration(configuration)).finish();
}

function decodeWire(bytes: Uint8Array): WireConfiguration {
  return parse('synod.v1.Configuration', (b) => WireConfiguration.decode(b), bytes);
}

function encodeMembers(members: ClusterMembers): Uint8Array {
  // An empty provisional list is stored as no bytes. List 0 is not always empty: a restored cluster has placements
  // before it has chosen a list.
  return members.number === 0 && members.placements.length === 0
    ? NOTHING
    : MemberList.encode(writeMembers(members)).finish();
}

function decodeMembers(bytes: Uint8Array): ClusterMembers {
  return bytes.length === 0
    ? NO_MEMBERS
    : readMembers(parse('synod.v1.MemberList', (b) => MemberList.decode(b), bytes));
}

/** Encodes the state as a journal.v1.ConfigurationRecord. */
export function encodeConfigurationState({ history, journals, members, register }: ConfigurationState): Uint8Array {
  const { promised, vote } = register;
  return ConfigurationRecord.encode({
    history: history.map(encodeConfiguration),
    journals: journals.map(({ number, isComplete: complete }) => ({ number, complete })),
    promised: writeBallot(promised),
    voted: vote === undefined ? undefined : writeBallot(vote.ballot),
    successor: vote !== undefined && isConfiguration(vote.successor) ? encodeConfiguration(vote.successor) : NOTHING,
    nextMembers: vote === undefined || isConfiguration(vote.successor) ? NOTHING : encodeMembers(vote.successor),
    members: encodeMembers(members),
  }).finish();
}

/** Decodes a journal.v1.ConfigurationRecord. Throws INVALID_ARGUMENT if it is malformed. */
export function decodeConfigurationState(bytes: Uint8Array): ConfigurationState {
  const record = parse('journal.v1.ConfigurationRecord', (b) => ConfigurationRecord.decode(b), bytes);
  const { promised, voted, successor, nextMembers } = record;
  return {
    history: readHistory(record.history.map(decodeWire)),
    journals: record.journals.map(({ number, complete: isComplete }) => ({ number, isComplete })),
    members: decodeMembers(record.members),
    register: {
      promised: promised === undefined ? BALLOT_ZERO : readBallot(promised, 'promised'),
      vote:
        voted === undefined
          ? undefined
          : {
              ballot: readBallot(voted, 'voted'),
              successor: nextMembers.length > 0 ? decodeMembers(nextMembers) : readConfiguration(decodeWire(successor)),
            },
    },
  };
}
