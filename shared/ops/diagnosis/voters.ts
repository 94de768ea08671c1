/** Which acceptors can vote now, for each proposer, and whether that is a quorum. */
import { hasBothQuorums, idsOf } from '../../membership/configuration.ts';
import { bitCount } from '../../paxos/quorum/quorum.ts';
import type { QuorumSystem } from '../../paxos/quorum/quorum.ts';
import { quorumSystem } from '../../paxos/quorum/setting.ts';
import { unknownAcceptors } from '../configured.ts';
import { laterOf, unlessMalformed } from '../later.ts';
import { answering, failsCheck, heardBy, isHeard, linkOf, linksTo, ofRole } from '../member.ts';
import type { Member, Said, SaidBy } from '../member.ts';
import type { Votes } from './findings.ts';

/** A proposer that answers. */
export interface Proposer {
  readonly id: number;
  readonly said: SaidBy<'proposer'>;
  /** The acceptors that it hears, and that hear it. */
  readonly reached: readonly number[];
  /** Those of them that can vote. */
  readonly voting: readonly number[];
  /** It hears no learner, so it cannot begin to lead a log. */
  readonly lacksLearner: boolean;
}

export class Voters {
  /** Of all acceptors, in order. */
  readonly ids: readonly number[];
  /** The values of the setting `quorum` that are in force. More than one is an error. */
  readonly settings: readonly string[];
  /** Undefined: the members do not tell, or differ. */
  readonly quorum: QuorumSystem | undefined;
  /** The acceptors that take part, or may: some were perhaps not asked. */
  readonly up: readonly number[];
  /** Those of them that vote in no new slot. */
  readonly full: readonly number[];
  readonly proposers: readonly Proposer[];
  /** The acceptors that are known to be able to vote for the proposer that is best off, if any answers. */
  readonly voting: readonly number[];
  readonly #members: readonly Member[];

  constructor(all: readonly Member[]) {
    const members = all.filter(({ standby }) => standby !== 'unlisted');
    const answers = members.flatMap(({ said }) => (typeof said === 'string' ? [] : said));
    const asked = ofRole('acceptor', members);
    // R17: members that have not heard of a change yet follow it by themselves.
    const later = laterOf(all);
    // Where no acceptor was asked, what the others hear has to do.
    const known = asked.length > 0 ? asked : answers.flatMap((said) => linksTo('acceptor', said));
    const up =
      asked.length > 0
        ? asked.filter(takesPart).map(({ id }) => id)
        : answers.flatMap((said) => heardBy(said, 'acceptor'));
    this.#members = members;
    this.ids = later === undefined ? [...new Set(known.map(({ id }) => id))].sort((a, b) => a - b) : idsOf(later);
    this.settings = later === undefined ? [...new Set(answers.map(settingOf))].filter(Boolean) : [later.quorum];
    this.quorum = this.settings.length === 1 ? this.#system(this.settings.join()) : undefined;
    this.up = this.ids.filter((id) => up.includes(id));
    this.full = answering('acceptor', members)
      .filter((each) => takesPart(each) && each.said.status.journal?.hasRoom === false)
      .map(({ id }) => id);
    const pending = asked.filter(({ isPending }) => isPending).map(({ id }) => id);
    const able = without(this.up, [...this.full, ...pending, ...unknownAcceptors(members)]);
    this.proposers = answering('proposer', members).map(({ id, said }) => proposerOf(id, said, able, members));
    const ranked = this.proposers
      .map(({ voting }) => voting)
      .sort((a, b) => Number(this.canChoose(b)) - Number(this.canChoose(a)) || b.length - a.length);
    this.voting = ranked[0] ?? able;
  }

  canChoose(some: readonly number[]): boolean {
    return this.quorum?.isPhase2(maskOf(this.ids, some)) ?? false;
  }

  canElect(some: readonly number[]): boolean {
    return this.quorum?.isPhase1(maskOf(this.ids, some)) ?? false;
  }

  /** A reconfiguration needs no proposer. */
  get canReconfigure(): boolean {
    return this.quorum !== undefined && hasBothQuorums(this.quorum, maskOf(this.ids, this.up));
  }

  get votes(): Votes {
    const { quorum, ids, voting } = this;
    const counts = { voting: voting.length, acceptors: ids.length };
    if (quorum === undefined) return { ...counts, needed: null };
    const fewest = Math.min(...quorum.minimal('phase2').map(bitCount));
    const masks = Array.from({ length: 1 << ids.length }, (_, mask) => mask);
    const isBySize = masks.every((mask) => bitCount(mask) !== fewest || quorum.isPhase2(mask));
    return { ...counts, needed: isBySize ? fewest : null };
  }

  /** Whether acceptors refuse a log, and the rest of `voting` are no quorum. */
  lacksRoom(log: string, voting = this.voting): boolean {
    const refusing = this.#members.filter(({ said }) => refusedLogs(said).includes(log)).map(({ id }) => id);
    return refusing.length > 0 && !this.canChoose(without(voting, refusing));
  }

  /** Where members differ in cluster or quorum system: whether some that agree may have a proposer and a quorum. */
  get hasWorkingSide(): boolean {
    const members = this.#members;
    const setting = (said: Said): string => (this.settings.length > 1 ? settingOf(said) : this.settings.join());
    const sideOf = (said: Said): string => `${setting(said)} ${said.status.header?.cluster ?? ''}`;
    return members.some(({ said: one }) => {
      if (typeof one === 'string') return false;
      const side = members.filter(({ said, absent }) =>
        typeof said === 'string' ? absent === 'not asked' : sideOf(said) === sideOf(one),
      );
      const up = ofRole('acceptor', side).flatMap((each) => (takesPart(each) ? each.id : []));
      const isQuorum = this.#system(setting(one))?.isPhase2(maskOf(this.ids, up)) ?? true;
      return (
        (isQuorum || ofRole('acceptor', members).length === 0) &&
        (ofRole('proposer', side).length > 0 || ofRole('proposer', members).length === 0)
      );
    });
  }

  /** Undefined where the setting does not fit the acceptors that are known. */
  #system(setting: string): QuorumSystem | undefined {
    return setting === '' ? undefined : unlessMalformed(() => quorumSystem(setting, this.ids));
  }
}

/** Positions in the list of all ids, as quorum systems take them. */
export function maskOf(ids: readonly number[], some: readonly number[]): number {
  return ids.reduce((mask, id, at) => (some.includes(id) ? mask | (1 << at) : mask), 0);
}

export function without(ids: readonly number[], others: readonly number[]): number[] {
  return ids.filter((id) => !others.includes(id));
}

/** The logs for which an acceptor takes no new values, though its journal has room. */
export function refusedLogs(said: Said | string): readonly string[] {
  if (typeof said === 'string' || said.role !== 'acceptor' || said.status.journal?.hasRoom !== true) return [];
  return said.status.journal.refusedLogs;
}

function proposerOf(
  id: number,
  said: SaidBy<'proposer'>,
  able: readonly number[],
  members: readonly Member[],
): Proposer {
  // An acceptor is taken to hear it unless it says otherwise.
  const deaf = answering('acceptor', members).flatMap((acceptor) => {
    const link = linkOf(acceptor.said, 'proposer', id);
    return link === undefined || isHeard(acceptor.said, link) ? [] : acceptor.id;
  });
  const reached = without(heardBy(said, 'acceptor'), deaf);
  // Where learners are found by DNS, it may know none.
  const lacksLearner =
    linksTo('learner', said).length === 0 ? failsCheck(said, 'learners') : heardBy(said, 'learner').length === 0;
  return { id, said, reached, voting: able.filter((each) => reached.includes(each)), lacksLearner };
}

function takesPart({ said, absent, standby }: Member): boolean {
  if (standby !== undefined) return false;
  return typeof said === 'string' ? absent === 'not asked' : said.role === 'acceptor' && said.status.speaks;
}

function settingOf({ status }: Said): string {
  return status.process?.quorumSetting ?? '';
}
