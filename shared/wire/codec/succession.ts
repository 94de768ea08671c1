/**
 * Encodes and validates the messages of ConfigurationService, with which acceptors move from one configuration to the
 * next (R17).
 */
import type { Configuration } from '#shared/membership/configuration.ts';
import type { ClusterMembers, MemberName } from '#shared/membership/member-list.ts';
import { isConfiguration } from '#shared/membership/successor.ts';
import type { Register, Successor } from '#shared/membership/successor.ts';
import type { Promised, RecordedLearner } from '#shared/paxos/messages.ts';
import { shortened } from '#shared/base/errors.ts';
import type * as wire from '../gen/synod/v1/configuration_service.ts';
import { readPromised, writePromised } from './acceptor.ts';
import { readConfiguration, readHistory, writeConfiguration } from './configuration.ts';
import {
  bytesOf,
  hexOf,
  ID_BYTES,
  INCARNATION_BYTES,
  logName,
  member,
  need,
  readBallot,
  refuse,
  whole,
  writeBallot,
} from './fields.ts';
import { readRecordedLearner, writeRecordedLearner } from './learner.ts';
import { readMemberNames, readMembers, readZone, writeMemberName, writeMembers } from './members.ts';

/** An acceptor's state with respect to its newest configuration. configuration_service.proto describes the fields. */
export interface Standing {
  readonly acceptor: number;
  readonly disk: string;
  /** The number of the newest configuration that the acceptor knows; 0 for none. */
  readonly number: number;
  readonly isMember: boolean;
  readonly speaks: boolean;
  readonly isComplete: boolean;
  readonly copied: number;
  readonly logs: number;
  readonly holdsPrevious: boolean;
  readonly trouble: string;
  /** Whether the disk is too full for the journal of another configuration. */
  readonly lacksSpace: boolean;
  readonly memberList: number;
  readonly zone: string;
  readonly unwanted: readonly MemberName[];
}

export interface Exchange {
  readonly number: number;
  readonly history: readonly Configuration[];
  readonly reserve: boolean;
  readonly memberList: number;
  readonly members?: ClusterMembers | undefined;
}

export interface Exchanged {
  readonly standing: Standing;
  readonly history: readonly Configuration[];
  /** The successor that the answering acceptor has voted for. */
  readonly proposed?: Configuration | undefined;
  readonly members?: ClusterMembers | undefined;
}

/** Identifies the journal that a response was read from. */
export interface Source {
  readonly disk: string;
  /** The id of the journal's configuration. */
  readonly configuration: string;
}

export interface Listing {
  /** The number of the new configuration, for which the caller is copying logs. */
  readonly number: number;
  readonly tombstones: boolean;
  readonly after: string;
}

export interface Listed {
  readonly source: Source;
  /** Log names or tombstones, in ascending order. */
  readonly names: readonly string[];
  readonly more: boolean;
  readonly learners: readonly RecordedLearner[];
}

export interface Wanted {
  readonly log: string;
  readonly from: number;
}

export interface HandedOver {
  readonly source: Source;
  readonly pages: readonly Promised[];
  readonly ended: readonly string[];
  /** How many logs the source has. */
  readonly logs: number;
}

/** Maximum number of logs in one HandOver request. */
export const WANTED_MAX = 256;

export function writeStanding(s: Standing): wire.Standing {
  const { isMember: member, isComplete: complete } = s;
  return {
    ...s,
    member,
    complete,
    unwanted: s.unwanted.map(writeMemberName),
    disk: bytesOf(s.disk, ID_BYTES, 'standing.disk'),
  };
}

export function readStanding(standing: wire.Standing | undefined): Standing {
  const { member: isMember, complete: isComplete, ...s } = need(standing, 'standing');
  const [acceptor, disk] = [member(s.acceptor, 'standing.acceptor'), hexOf(s.disk, ID_BYTES, 'standing.disk')];
  const [zone, unwanted] = [readZone(s.zone, 'standing.zone'), readMemberNames(s.unwanted, 'standing.unwanted')];
  return { ...s, acceptor, disk, isMember, isComplete, zone, unwanted, trouble: shortened(s.trouble) };
}

export function writeExchange({ history, members, ...rest }: Exchange): Omit<wire.ExchangeRequest, 'header'> {
  return { ...rest, history: history.map(writeConfiguration), members: members && writeMembers(members) };
}

export function readExchange({ number, history, reserve, memberList, members }: wire.ExchangeRequest): Exchange {
  return { number, history: readHistory(history), reserve, memberList, members: members && readMembers(members) };
}

export function writeExchanged({ standing, history, proposed, members }: Exchanged): wire.ExchangeResponse {
  return {
    standing: writeStanding(standing),
    history: history.map(writeConfiguration),
    proposed: proposed && writeConfiguration(proposed),
    members: members && writeMembers(members),
  };
}

export function readExchanged({ standing, history, proposed, members }: wire.ExchangeResponse): Exchanged {
  return {
    standing: readStanding(standing),
    history: readHistory(history),
    proposed: proposed && readConfiguration(proposed, 'proposed'),
    members: members && readMembers(members),
  };
}

/** The two alternative fields for a decree's value, which a Ballot request and its response both have. */
type SuccessorFields = Pick<wire.BallotResponse, 'successor' | 'members'>;

export function writeSuccessor(value: Successor | undefined): SuccessorFields {
  if (value === undefined) return {};
  return isConfiguration(value) ? { successor: writeConfiguration(value) } : { members: writeMembers(value) };
}

export function readSuccessor({ successor, members }: SuccessorFields): Successor | undefined {
  return successor === undefined ? members && readMembers(members) : readConfiguration(successor, 'successor');
}

export function writeRegister({ disk, promised, vote }: Register & { disk: string }): wire.BallotResponse {
  return {
    disk: bytesOf(disk, ID_BYTES, 'disk'),
    promised: writeBallot(promised),
    voted: vote === undefined ? undefined : writeBallot(vote.ballot),
    ...writeSuccessor(vote?.successor),
  };
}

export function readRegister({ disk, promised, voted, ...value }: wire.BallotResponse): Register & { disk: string } {
  return {
    disk: hexOf(disk, ID_BYTES, 'disk'),
    promised: readBallot(promised, 'promised'),
    vote:
      voted === undefined
        ? undefined
        : { ballot: readBallot(voted, 'voted'), successor: need(readSuccessor(value), 'successor') },
  };
}

function writeSource({ disk, configuration }: Source): wire.Source {
  return {
    disk: bytesOf(disk, ID_BYTES, 'source.disk'),
    configuration: bytesOf(configuration, INCARNATION_BYTES, 'source.configuration'),
  };
}

function readSource(source: wire.Source | undefined): Source {
  const { disk, configuration } = need(source, 'source');
  return {
    disk: hexOf(disk, ID_BYTES, 'source.disk'),
    configuration: hexOf(configuration, INCARNATION_BYTES, 'source.configuration'),
  };
}

export function writeListed(listed: Listed): wire.ListResponse {
  return {
    ...listed,
    source: writeSource(listed.source),
    names: [...listed.names],
    learners: listed.learners.map(writeRecordedLearner),
  };
}

/**
 * Validates a page of names. Throws INVALID_ARGUMENT unless they are of the requested kind, and ascend from
 * `asked.after`.
 */
export function readListed({ source, names, more, learners }: wire.ListResponse, asked: Listing): Listed {
  for (const [at, name] of names.entries()) {
    if (asked.tombstones ? !/^[\da-f]{32}$/.test(name) : logName(name) !== name) refuse('names has no tombstone');
    if (name <= (names[at - 1] ?? asked.after)) refuse('names do not ascend from where they were asked for');
  }
  if (more && names.length === 0) refuse('names is empty, and more are said to follow');
  return { source: readSource(source), names, more, learners: learners.map(readRecordedLearner) };
}

export function readWanted(logs: readonly wire.WantedLog[]): Wanted[] {
  if (logs.length > WANTED_MAX) refuse(`logs has ${logs.length} entries: the limit is ${String(WANTED_MAX)}`);
  if (new Set(logs.map(({ log }) => log)).size < logs.length) refuse('logs names a log twice');
  return logs.map(({ log, from }) => ({ log: logName(log), from: whole(from, 'logs.from') }));
}

export function writeHandedOver({ source, pages, ended, logs }: HandedOver): wire.HandOverResponse {
  return { source: writeSource(source), pages: pages.map(writePromised), ended: [...ended], logs };
}

export function readHandedOver({ source, pages, ended, logs }: wire.HandOverResponse): HandedOver {
  return { source: readSource(source), pages: pages.map(readPromised), ended, logs: whole(logs, 'logs') };
}
