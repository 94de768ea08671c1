/** Which acceptors each proposer and learner reaches, and whether those sets are quorums, alone and together. */
import type { QuorumSystem } from '../paxos/quorum/quorum.ts';
import { Role } from '../wire/gen/synod/v1/common.ts';
import type { Link } from '../wire/gen/synod/v1/common.ts';
import { isHeard, linkOf } from './hearing.ts';
import type { Member, Said } from './member.ts';

export interface Reach {
  /** Of the proposer. */
  readonly id: number;
  /** Acceptors. */
  readonly reached: readonly number[];
  /** It hears no learner that follows the acceptors, so it cannot begin to lead a log. */
  readonly lacksLearner: boolean;
}

/** Positions in the list of all ids, as quorum systems take them. */
export function maskOf(ids: readonly number[], some: readonly number[]): number {
  return ids.reduce((mask, id, at) => (some.includes(id) ? mask | (1 << at) : mask), 0);
}

/** A reason for not being ready begins with the name of its check. */
export function failsCheck({ status: { process } }: Said, check: string): boolean {
  return process?.notReady.some((reason) => reason.startsWith(`${check}: `)) ?? false;
}

export function acceptorLinks({ status }: Said): Link[] {
  return status.links.filter(({ role }) => role === Role.ROLE_ACCEPTOR);
}

/** The acceptors that a member hears. */
export function heardBy(said: Said): number[] {
  return acceptorLinks(said).flatMap((link) => (isHeard(said, link) ? [link.id] : []));
}

function learnersOf(members: readonly Member[]): { id: number; said: Said }[] {
  return members.flatMap(({ id, said }) => (typeof said !== 'string' && said.role === 'learner' ? { id, said } : []));
}

/** For each proposer that answers, the acceptors that it hears and that do not say that they miss it. */
export function reachedByProposers(members: readonly Member[]): Reach[] {
  const misses = (acceptor: number, proposer: number): boolean =>
    members.some(({ id, said }) => {
      if (id !== acceptor || typeof said === 'string' || said.role !== 'acceptor') return false;
      const link = linkOf(said, 'proposer', proposer);
      return link !== undefined && !isHeard(said, link);
    });
  const deaf = learnersOf(members).flatMap(({ id, said }) => (heardBy(said).length === 0 ? id : []));
  return members.flatMap(({ id, said }) => {
    if (typeof said === 'string' || said.role !== 'proposer') return [];
    const learners = said.status.links.filter(({ role }) => role === Role.ROLE_LEARNER);
    // Where learners are found by DNS, it may know none.
    const lacksLearner =
      learners.length === 0
        ? failsCheck(said, 'learners')
        : !learners.some((link) => isHeard(said, link) && !deaf.includes(link.id));
    return [{ id, reached: heardBy(said).filter((each) => !misses(each, id)), lacksLearner }];
  });
}

/**
 * A learner counts only votes that it hears itself. So it needs a quorum among the acceptors that the leader reaches, and it is not enough that each
 * of the two has one. Returns the learners that have a quorum, but none in common with one of these proposers, and whether that holds for every pair.
 */
export function crossedLearners(
  members: readonly Member[],
  proposers: readonly Reach[],
  ids: readonly number[],
  quorum: QuorumSystem,
): { readonly ids: number[]; readonly areAll: boolean } {
  const learners = learnersOf(members)
    .map(({ id, said }) => ({ id, heard: maskOf(ids, heardBy(said)) }))
    .filter(({ heard }) => quorum.isPhase2(heard))
    .map(({ id, heard }) => ({
      id,
      misses: proposers.filter(({ reached }) => !quorum.isPhase2(heard & maskOf(ids, reached))).length,
    }));
  const crossed = learners.filter(({ misses }) => misses > 0).map(({ id }) => id);
  return { ids: crossed, areAll: crossed.length > 0 && learners.every(({ misses }) => misses === proposers.length) };
}

/** Whether a proposer that answers does not hear another one that does. */
export function areProposersApart(members: readonly Member[]): boolean {
  const proposers = members.flatMap(({ id, said }) =>
    typeof said !== 'string' && said.role === 'proposer' ? { id, said } : [],
  );
  return proposers.some(({ said }) =>
    proposers.some(({ id }) => {
      const link = linkOf(said, 'proposer', id);
      return link !== undefined && !isHeard(said, link);
    }),
  );
}
