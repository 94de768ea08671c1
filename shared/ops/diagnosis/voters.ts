/** Determines which acceptors can currently vote for each proposer, and whether they form a quorum. */
import { hasBothQuorums, idsOf } from '#shared/membership/configuration.ts';
import { bitCount } from '#shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { unknownAcceptors } from '../configured.ts';
import { findLatestConfiguration, unlessMalformed } from '../latest-configuration.ts';
import { answering, failsCheck, heardBy, isHeard, linkOf, linksTo, ofRole } from '../member.ts';
import type { Member, MemberResponse, ResponseOf } from '../member.ts';
import type { Votes } from './findings.ts';

/** A proposer that responded to the poll. */
export interface Proposer {
  readonly id: number;
  readonly response: ResponseOf<'proposer'>;
  /** The acceptors that exchange messages with this proposer in both directions. */
  readonly reached: readonly number[];
  /** The acceptors in `reached` that can vote. */
  readonly voting: readonly number[];
  /** True if the proposer hears from no learner, so that it cannot become a log's leader. */
  readonly lacksLearner: boolean;
}

export class Voters {
  /** The ids of all acceptors, ascending. */
  readonly ids: readonly number[];
  /** The distinct values of the setting `quorum` that members use. More than one is an error. */
  readonly settings: readonly string[];
  /** Undefined if the members report no quorum system, or different ones. */
  readonly quorum: QuorumSystem | undefined;
  /** The acceptors that take part in consensus. Those that were not polled are assumed to. */
  readonly up: readonly number[];
  /** The acceptors in `up` whose journals have no room, so that they vote in no new slot. */
  readonly full: readonly number[];
  readonly proposers: readonly Proposer[];
  /**
   * The acceptors known to be able to vote for the best-connected proposer. If no proposer responded, all that are
   * known to be able to vote.
   */
  readonly voting: readonly number[];
  readonly #members: readonly Member[];

  constructor(all: readonly Member[]) {
    const members = all.filter(({ standby }) => standby !== 'unlisted');
    const answers = members.flatMap(({ response }) => (typeof response === 'string' ? [] : response));
    const asked = ofRole('acceptor', members);
    // R17: use the latest configuration, since members that have not seen it yet will switch to it on their own.
    const later = findLatestConfiguration(all);
    // If no acceptor was polled, rely on what the other members report about them.
    const known = asked.length > 0 ? asked : answers.flatMap((response) => linksTo('acceptor', response));
    const up =
      asked.length > 0
        ? asked.filter(takesPart).map(({ id }) => id)
        : answers.flatMap((response) => heardBy(response, 'acceptor'));
    this.#members = members;
    this.ids = later === undefined ? [...new Set(known.map(({ id }) => id))].sort((a, b) => a - b) : idsOf(later);
    this.settings = later === undefined ? [...new Set(answers.map(settingOf))].filter(Boolean) : [later.quorum];
    this.quorum = this.settings.length === 1 ? this.#system(this.settings.join()) : undefined;
    this.up = this.ids.filter((id) => up.includes(id));
    this.full = answering('acceptor', members)
      .filter((each) => takesPart(each) && each.response.status.journal?.hasRoom === false)
      .map(({ id }) => id);
    const pending = asked.filter(({ isPending }) => isPending).map(({ id }) => id);
    const able = without(this.up, [...this.full, ...pending, ...unknownAcceptors(members)]);
    this.proposers = answering('proposer', members).map(({ id, response }) => proposerOf(id, response, able, members));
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

  /** Whether enough acceptors are up for a configuration change, which needs no proposer. */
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

  /** Whether some acceptors refuse new values for this log, and the rest of `voting` do not form a quorum. */
  lacksRoom(log: string, voting = this.voting): boolean {
    const refusing = this.#members.filter(({ response }) => refusedLogs(response).includes(log)).map(({ id }) => id);
    return refusing.length > 0 && !this.canChoose(without(voting, refusing));
  }

  /**
   * For members that disagree on the cluster id or quorum system: whether some group that agrees may still have a
   * proposer and a quorum.
   */
  get hasWorkingSide(): boolean {
    const members = this.#members;
    const setting = (response: MemberResponse): string =>
      this.settings.length > 1 ? settingOf(response) : this.settings.join();
    const sideOf = (response: MemberResponse): string =>
      `${setting(response)} ${response.status.header?.cluster ?? ''}`;
    return members.some(({ response: one }) => {
      if (typeof one === 'string') return false;
      const side = members.filter(({ response, absent }) =>
        typeof response === 'string' ? absent === 'not asked' : sideOf(response) === sideOf(one),
      );
      const up = ofRole('acceptor', side).flatMap((each) => (takesPart(each) ? each.id : []));
      const isQuorum = this.#system(setting(one))?.isPhase2(maskOf(this.ids, up)) ?? true;
      return (
        (isQuorum || ofRole('acceptor', members).length === 0) &&
        (ofRole('proposer', side).length > 0 || ofRole('proposer', members).length === 0)
      );
    });
  }

  /** Parses a quorum setting. Returns undefined if it is empty or does not fit the known acceptors. */
  #system(setting: string): QuorumSystem | undefined {
    return setting === '' ? undefined : unlessMalformed(() => quorumSystem(setting, this.ids));
  }
}

/** Converts acceptor ids to the bit mask that quorum systems take: bit i stands for `ids[i]`. */
export function maskOf(ids: readonly number[], some: readonly number[]): number {
  return ids.reduce((mask, id, at) => (some.includes(id) ? mask | (1 << at) : mask), 0);
}

export function without(ids: readonly number[], others: readonly number[]): number[] {
  return ids.filter((id) => !others.includes(id));
}

/** The logs for which an acceptor takes no new values, though its journal has room. */
export function refusedLogs(response: MemberResponse | string): readonly string[] {
  if (typeof response === 'string' || response.role !== 'acceptor' || response.status.journal?.hasRoom !== true)
    return [];
  return response.status.journal.refusedLogs;
}

function proposerOf(
  id: number,
  response: ResponseOf<'proposer'>,
  able: readonly number[],
  members: readonly Member[],
): Proposer {
  // Assume that an acceptor receives the proposer's messages unless it reports otherwise.
  const deaf = answering('acceptor', members).flatMap((acceptor) => {
    const link = linkOf(acceptor.response, 'proposer', id);
    return link === undefined || isHeard(acceptor.response, link) ? [] : acceptor.id;
  });
  const reached = without(heardBy(response, 'acceptor'), deaf);
  // A proposer that finds learners by DNS may know of none, so fall back on its readiness check.
  const lacksLearner =
    linksTo('learner', response).length === 0
      ? failsCheck(response, 'learners')
      : heardBy(response, 'learner').length === 0;
  return { id, response, reached, voting: able.filter((each) => reached.includes(each)), lacksLearner };
}

function takesPart({ response, absent, standby }: Member): boolean {
  if (standby !== undefined) return false;
  return typeof response === 'string' ? absent === 'not asked' : response.role === 'acceptor' && response.status.speaks;
}

function settingOf({ status }: MemberResponse): string {
  return status.process?.quorumSetting ?? '';
}
