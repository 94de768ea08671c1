/**
 * The types shared by the nodes and the search: the actions that can happen to a node, and their outcomes.
 */
import type { FromAcceptor, ToAcceptor, ToLearner } from '#shared/paxos/messages.ts';

/** The content of a message, or of an entry in the checker's record. */
export type Body =
  | ToAcceptor
  | FromAcceptor
  | ToLearner
  /** Not a message, only an entry in the record: a client asked this proposer to propose the value. */
  | { readonly kind: 'asked'; readonly value: string };

/** The destination of a message: a node's index, 'all' for every acceptor, or 'record' for the checker's record. */
export type Place = number | 'all' | 'record';

/** An action that happens to one node. `from` is the sender's position among the nodes of its role. */
export type Action =
  | { readonly kind: 'hear'; readonly from: number; readonly body: Body }
  /** A client asks for the value, as a decree or in the log. */
  | { readonly kind: 'ask'; readonly value: string; readonly protocol: 'basic' | 'multi' | 'fast' }
  /** Time advances until every pending timer has fired. */
  | { readonly kind: 'tick' }
  /** A learner asks to have the slots [0, to) finished. */
  | { readonly kind: 'finish'; readonly to: number }
  /** A proposer or learner switches to the next configuration (see change.ts). */
  | { readonly kind: 'configured' }
  /** The journal reports what was written as synced. */
  | { readonly kind: 'sync' }
  /**
   * The process crashes and restarts. With `keeps`, unsynced writes survive. `higher` says whether a proposer's new
   * incarnation sorts above its old one.
   */
  | { readonly kind: 'restart'; readonly keeps: boolean; readonly higher: boolean };

export interface Out {
  readonly to: Place;
  readonly body: Body;
}

/**
 * A proposer's or learner's report that a value is chosen in a slot. The checker compares it with the votes actually
 * sent.
 */
export interface Claim {
  readonly who: string;
  readonly slot: number;
  readonly value: string;
}

/** The result of one action at one node. */
export interface Outcome {
  readonly outs: readonly Out[];
  readonly claims: readonly Claim[];
  /** The coverage events that this action reached. */
  readonly marks: readonly string[];
  /** The message of a failed assertion, or of a rule violation that is visible at this node alone. */
  readonly complaint: string | undefined;
  /** True if the action uses more ballots than the world allows, so the search does not continue from it. */
  readonly isBeyond: boolean;
}
