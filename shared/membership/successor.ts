/**
 * The next change of a cluster is one decree, which its acceptors choose by Basic Paxos: either a successor of the configuration (R17), or
 * of the list of members (R18). So the two cannot change at the same time. The promise and the vote are stored beside the journal, not in
 * a log. So no proposer can fill the place with a no-op, and a full journal does not stand in the way.
 */
import { BALLOT_ZERO, compareBallots } from '../paxos/ballot.ts';
import type { Ballot } from '../paxos/ballot.ts';
import { HISTORY_MAX } from './configuration.ts';
import type { Configuration } from './configuration.ts';
import { NO_MEMBERS } from './member-list.ts';
import type { ClusterMembers } from './member-list.ts';

/** What a decree follows: the id of a configuration, and the number of a list of members. */
export interface Decree {
  readonly configuration: string;
  readonly memberList: number;
}

export type Successor = Configuration | ClusterMembers;

export function isConfiguration(successor: Successor): successor is Configuration {
  return 'quorum' in successor;
}

/** One acceptor's part in the decree. */
export interface Register {
  readonly promised: Ballot;
  readonly vote: { readonly ballot: Ballot; readonly successor: Successor } | undefined;
}

/** What an acceptor's disk keeps about configurations. */
export interface ConfigurationState {
  /** The newest last. Empty before the first change, unless a standby has changed its cluster. Every configuration but the newest is closed. */
  readonly history: readonly Configuration[];
  /** The journals on this disk, by the number of their configuration. Without a history there is only that of the first. */
  readonly journals: readonly { readonly number: number; readonly isComplete: boolean }[];
  readonly members: ClusterMembers;
  /** About the decree that follows the newest configuration and this list. */
  readonly register: Register;
}

export const NO_CHANGE: ConfigurationState = {
  history: [],
  journals: [],
  members: NO_MEMBERS,
  register: { promised: BALLOT_ZERO, vote: undefined },
};

/** Phase 1 without a successor, phase 2 with one. The request is granted if its ballot is the promise afterwards. */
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
 * The state of an acceptor that hears of newer configurations. Of its journals it keeps that of the configuration before the newest. Older
 * ones are not needed: only complete acceptors vote on a successor, so a phase-2 quorum has inherited from them.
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

/** The state of an acceptor that knows this list to be chosen. A newer one ends the decree that the register was about. */
export function withMembers(state: ConfigurationState, members: ClusterMembers): ConfigurationState {
  return members.number > state.members.number ? { ...state, members, register: NO_CHANGE.register } : state;
}
