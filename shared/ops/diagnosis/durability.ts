/**
 * Computes how many machines can fail without data loss. Values that acceptors have trimmed exist only on learners, so
 * learners count too.
 */
import { toleratedLosses } from '#shared/paxos/quorum/losses.ts';
import { answering, heardBy } from '../member.ts';
import type { Member } from '../member.ts';
import { maskOf } from './voters.ts';
import type { Voters } from './voters.ts';

/** What the acceptors know about the learners. */
export interface Holding {
  /** The number of registered learners, running or not. */
  readonly learners: number;
  /** The number of running learners that hold all trimmed values of a log, minimized over all logs. */
  readonly copies: number;
}

/**
 * Combines the acceptors' reports about learners. Undefined if no voting acceptor that knows all logs has responded.
 */
export function findHolding(members: readonly Member[]): Holding | undefined {
  const reports = answering('acceptor', members).flatMap(({ response, standby }) => {
    const { journal, speaks } = response.status;
    if (journal?.copies === undefined || !speaks || standby !== undefined) return [];
    return { learners: journal.learners, copies: journal.copies, heard: heardBy(response, 'learner').length };
  });
  if (reports.length === 0) return undefined;
  // An acceptor that is cut off from a learner counts too few copies, so use only the best-connected acceptors.
  const heard = Math.max(...reports.map((report) => report.heard));
  const copies = reports.filter((report) => report.heard === heard).map((report) => report.copies);
  // Cap the copies at the learners that are heard from, because a paused learner stays connected.
  return { learners: Math.max(...reports.map((report) => report.learners)), copies: Math.min(heard, ...copies) };
}

/** Limits the losses that the acceptors survive, so that at least one learner with all trimmed values remains. */
export function limitByLearners(acceptorLosses: number, holding: Holding | undefined): number {
  return Math.min(acceptorLosses, Math.max(0, (holding?.copies ?? Infinity) - 1));
}

/**
 * Returns how many more machines can fail now, in any combination. Null if there is no quorum, or if the responses do
 * not show it. An acceptor that runs but cannot vote, because it is cut off or its journal is full, counts as failed.
 */
export function survivedLosses({ quorum, ids, voting }: Voters, holding: Holding | undefined): number | null {
  if (quorum === undefined || holding === undefined) return null;
  const losses = toleratedLosses(quorum, maskOf(ids, voting));
  return losses < 0 ? null : limitByLearners(losses, holding);
}
