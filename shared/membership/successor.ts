/**
 * The acceptors choose the next change of a cluster as a single decree of Basic Paxos. The decree is either a new
 * configuration (R17) or a new member list (R18), so the two cannot change at the same time. Its promise and vote are
 * stored outside the journal and in no log. So no proposer can fill its place with a no-op, and a full journal does not
 * block a change.
 */
import { BALLOT_ZERO, compareBallots } from '#shared/paxos/ballot.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import { HISTORY_MAX } from './configuration.ts';
import type { Configuration } from './configuration.ts';
import { NO_MEMBERS } from './member-list.ts';
import type { ClusterMembers } from './member-list.ts';

/**
 * Identifies a decree by the state that it changes: the id of the current configuration, and the number of the current
 * member list.
 */
export interface Decree {
  readonly configuration: string;
  readonly memberList: number;
}

export type Successor = Configuration | ClusterMembers;

export function isConfiguration(successor: Successor): successor is Configuration {
  return 'quorum' in successor;
}

/** One acceptor's promise and vote in a decree. */
export interface Register {
  readonly promised: Ballot;
  readonly vote: { readonly ballot: Ballot; readonly successor: Successor } | undefined;
}

/** What an acceptor's disk keeps about configurations. */
export interface ConfigurationState {
  /**
   * The known configurations, oldest first; all but the newest are closed. It is empty before the first change, unless
   * a standby has changed its cluster.
   */
  readonly history: readonly Configuration[];
  /** The journals on this disk, by the number of their configuration. Without a history there is only that of the first. */
  readonly journals: readonly { readonly number: number; readonly isComplete: boolean }[];
  readonly members: ClusterMembers;
  /** The promise and vote for the decree that follows the newest configuration and `members`. */
  readonly register: Register;
}

export const NO_CHANGE: ConfigurationState = {
  history: [],
  journals: [],
  members: NO_MEMBERS,
  register: { promised: BALLOT_ZERO, vote: undefined },
};

/**
 * Applies a Prepare (without `successor`) or an Accept (with one), and returns the new register. The request was
 * granted if the result's promise equals `ballot`.
 */
export function grant(register: Register, ballot: Ballot, successor: Successor | undefined): Register {
  if (compareBallots(ballot, register.promised) < 0) return register;
  return { promised: ballot, vote: successor === undefined ? register.vote : { ballot, successor } };
}

/** R8: the value of the highest vote in these promises; undefined if any value may be proposed. */
export function highestVote(promises: readonly Register[]): Successor | undefined {
  const votes = promises.flatMap(({ vote }) => vote ?? []);
  return votes.sort((a, b) => compareBallots(b.ballot, a.ballot))[0]?.successor;
}

/**
 * Returns an acceptor's state after it has learned of newer configurations. Of its journals, it keeps only that of the
 * second newest configuration. Older ones are not needed: only acceptors that have inherited everything vote on a
 * successor, so a phase-2 quorum already has their contents.
 */
export function withNewer(state: ConfigurationState, reported: readonly Configuration[]): ConfigurationState {
  const oldest = reported[0]?.number ?? Infinity;
  const newest = reported.at(-1)?.number ?? 0;
  return {
    ...state,
    history: [...state.history.filter(({ number }) => number < oldest), ...reported].slice(-HISTORY_MAX),
    journals: state.journals.filter(({ number }) => number === newest - 1),
    register: NO_CHANGE.register,
  };
}

/**
 * Returns an acceptor's state after it has learned that this member list is chosen. A newer list decides the current
 * decree, so the register is reset.
 */
export function withMembers(state: ConfigurationState, members: ClusterMembers): ConfigurationState {
  return members.number > state.members.number ? { ...state, members, register: NO_CHANGE.register } : state;
}
