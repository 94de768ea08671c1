/** Which acceptors each proposer and learner reaches, and whether those sets are quorums, alone and together. */
import { idsOf, newcomersOf, quorumOf } from '../membership/configuration.ts';
import type { Configuration } from '../membership/configuration.ts';
import type { QuorumSystem } from '../paxos/quorum/quorum.ts';
import { Role } from '../wire/gen/synod/v1/common.ts';
import type { Link } from '../wire/gen/synod/v1/common.ts';
import { answeringOf, isHeard, linkOf, missesAmong } from './hearing.ts';
import type { Member, Said } from './member.ts';

export interface Reach {
  /** Of the proposer. */
  readonly id: number;
  /** The acceptors that it hears, and that hear it. */
  readonly reached: readonly number[];
  /** The acceptors that get its messages, whether or not it hears their answers. */
  readonly told: readonly number[];
  /** It hears no learner, so it cannot begin to lead a log. */
  readonly lacksLearner: boolean;
  /** It hears no learner that hears an acceptor, so it may get no session table that is recent enough. */
  readonly lacksFollower: boolean;
}

/** Positions in the list of all ids, as quorum systems take them. */
export function maskOf(ids: readonly number[], some: readonly number[]): number {
  return ids.reduce((mask, id, at) => (some.includes(id) ? mask | (1 << at) : mask), 0);
}

/** A reason for not being ready begins with the name of its check. */
export function failsCheck({ status: { process } }: Said, check: string): boolean {
  return process?.failedChecks.includes(check) ?? false;
}

export function acceptorLinks({ status }: Said): Link[] {
  return status.links.filter(({ role }) => role === Role.ROLE_ACCEPTOR);
}

/** The acceptors that a member hears. */
export function heardBy(said: Said): number[] {
  return acceptorLinks(said).flatMap((link) => (isHeard(said, link) ? [link.id] : []));
}

/** For each proposer that answers. An acceptor is taken to hear it unless it says otherwise. */
export function reachedByProposers(members: readonly Member[]): Reach[] {
  const misses = (acceptor: number, proposer: number): boolean =>
    members.some(({ id, said }) => {
      if (id !== acceptor || typeof said === 'string' || said.role !== 'acceptor') return false;
      const link = linkOf(said, 'proposer', proposer);
      return link !== undefined && !isHeard(said, link);
    });
  const deaf = answeringOf('learner', members).flatMap(({ id, said }) => (heardBy(said).length === 0 ? id : []));
  return members.flatMap(({ id, said }) => {
    if (typeof said === 'string' || said.role !== 'proposer') return [];
    const learners = said.status.links.filter(({ role }) => role === Role.ROLE_LEARNER);
    const heard = learners.filter((link) => isHeard(said, link));
    // Where learners are found by DNS, it may know none.
    const lacksLearner = learners.length === 0 ? failsCheck(said, 'learners') : heard.length === 0;
    const lacksFollower = heard.length === 0 ? lacksLearner : heard.every((link) => deaf.includes(link.id));
    const told = acceptorLinks(said).flatMap((link) => (link.connected && !misses(link.id, id) ? link.id : []));
    return [{ id, reached: heardBy(said).filter((each) => told.includes(each)), told, lacksLearner, lacksFollower }];
  });
}

/**
 * Whether some proposer and some learner hear quorums that have an acceptor in common now, and none would after a change. Each member is
 * given by the acceptors that it hears. New acceptors count as heard.
 */
export function endsLearning(
  present: Configuration,
  successor: Configuration,
  proposers: readonly (readonly number[])[],
  learners: readonly (readonly number[])[],
): boolean {
  const learnsIn = (of: Configuration, added: readonly number[]): boolean => {
    const [ids, quorum] = [idsOf(of), quorumOf(of)];
    const hears = (heard: readonly number[]): number => maskOf(ids, [...heard, ...added]);
    const quorums = (members: typeof proposers): number[] => members.map(hears).filter((set) => quorum.isPhase2(set));
    return quorums(proposers).some((proposer) => quorums(learners).some((learner) => (proposer & learner) !== 0));
  };
  return learnsIn(present, []) && !learnsIn(successor, idsOf({ members: newcomersOf(present, successor) }));
}

/** With a flexible quorum, a member may have enough acceptors to go on, but too few to be elected or to read. In words; empty if none has. */
export function withoutPhase1(members: readonly Member[], ids: readonly number[], quorum: QuorumSystem): string {
  const short = members.flatMap(({ id, said }) => {
    if (typeof said === 'string' || said.role === 'acceptor') return [];
    const heard = maskOf(ids, heardBy(said));
    return quorum.isPhase2(heard) && !quorum.isPhase1(heard) ? `${said.role} ${id}` : [];
  });
  return short.length === 0 ? '' : `no phase-1 quorum is heard by ${short.join(', ')}`;
}

/** Whether a proposer that answers does not hear another one that does. */
export function areProposersApart(members: readonly Member[]): boolean {
  const proposers = answeringOf('proposer', members);
  const misses = missesAmong('proposer', members);
  return proposers.some((hearer) => proposers.some(({ id }) => misses(hearer.id, id)));
}
