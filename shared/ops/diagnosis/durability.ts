/** How many machines can be lost without losing data. Values that acceptors have trimmed exist only on learners, so these count too. */
import { toleratedLosses } from '../../paxos/quorum/losses.ts';
import { answering, heardBy } from '../member.ts';
import type { Member } from '../member.ts';
import { maskOf } from './voters.ts';
import type { Voters } from './voters.ts';

/** What the acceptors know about the learners. */
export interface Holding {
  /** The number of learners on record, running or not. */
  readonly learners: number;
  /** How many running learners hold every trimmed value of a log, for the log where they are fewest. */
  readonly copies: number;
}

/** Undefined if no acceptor has answered that takes part and knows all logs. */
export function findHolding(members: readonly Member[]): Holding | undefined {
  const reports = answering('acceptor', members).flatMap(({ said, standby }) => {
    const { journal, speaks } = said.status;
    if (journal?.copies === undefined || !speaks || standby !== undefined) return [];
    return { learners: journal.learners, copies: journal.copies, heard: heardBy(said, 'learner').length };
  });
  if (reports.length === 0) return undefined;
  // An acceptor that is cut off from a learner counts too few copies, so only the best connected ones are believed.
  const heard = Math.max(...reports.map((report) => report.heard));
  const copies = reports.filter((report) => report.heard === heard).map((report) => report.copies);
  // A paused learner stays connected, but is no longer heard.
  return { learners: Math.max(...reports.map((report) => report.learners)), copies: Math.min(heard, ...copies) };
}

/** Lowers the losses that the acceptors survive to those after which a learner still has every trimmed value. */
export function limitByLearners(acceptorLosses: number, holding: Holding | undefined): number {
  return Math.min(acceptorLosses, Math.max(0, (holding?.copies ?? Infinity) - 1));
}

/** How many more machines may be lost now, whichever they are. Null without a quorum, or if the members do not tell. */
export function survivedLosses({ quorum, ids, up }: Voters, holding: Holding | undefined): number | null {
  if (quorum === undefined || holding === undefined) return null;
  const losses = toleratedLosses(quorum, maskOf(ids, up));
  return losses < 0 ? null : limitByLearners(losses, holding);
}
