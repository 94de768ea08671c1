/** Messages between proposers, and the answers to proposals. */
import type { Batch } from '#shared/base/batch.ts';
import type { Code, Outcome } from '#shared/base/errors.ts';
import type { Reason } from '#shared/base/reasons.ts';
import type { Ballot } from './ballot.ts';

/** Maximum number of logs in each of the two lists of one `led-change` message. */
export const LED_PAGE = 1_000;

export interface LedLog {
  readonly log: string;
  readonly ballot: Ballot;
}

/**
 * Sent between proposers every 100 ms, on a separate connection. Summarises the sender's logs by a count and a digest.
 */
export interface Heartbeat {
  readonly kind: 'heartbeat';
  readonly proposer: number;
  readonly incarnation: string;
  /** Number of logs that the sender leads, and the exclusive or of 32-bit hashes over (log, ballot). */
  readonly ledCount: number;
  readonly ledDigest: number;
  /** The sender is in the zone that the cluster prefers for its leaders, and is able to lead. */
  readonly isPreferred?: true;
}

/** The logs that the sender began or ceased to lead; with `full`, all logs that it leads. */
export interface LedChange {
  readonly kind: 'led-change';
  /** Set on the first page of a complete list. The receiver discards what it knew about the sender's logs. */
  readonly full: boolean;
  readonly added: readonly LedLog[];
  readonly removed: readonly string[];
}

/** Requests the complete list of logs that the receiver leads, because the digest in its heartbeat did not match. */
export interface LedQuestion {
  readonly kind: 'led?';
}

/** Asks the receiver to campaign for a log at once: a handover after SIGTERM, or by an operator. */
export interface TakeOver {
  readonly kind: 'take-over';
  readonly log: string;
}

/** A proposal forwarded to the leader, once. The receiver leads the log, campaigns for it, or refuses. */
export interface Forward {
  readonly kind: 'forward';
  /** The sender's id for this message, unique within one incarnation. */
  readonly id: number;
  /** The sender's incarnation. Ids repeat after a restart, so the reply echoes this to prevent a mix-up. */
  readonly incarnation: string;
  readonly log: string;
  readonly entries: Batch;
  /** Whether this proposal was sent before, by the client, a forwarding proposer or a leader (R12). */
  readonly retry: boolean;
  /**
   * Whether the sender itself got the proposal from another proposer. It is not forwarded a third time: the receiver
   * must lead the log or refuse.
   */
  readonly relayed: boolean;
  /** Whether the client asked for Fast Paxos. */
  readonly fast?: boolean | undefined;
  /** The remaining time until the caller's deadline. */
  readonly timeoutMs: number;
  /** Whether the caller wants progress reports. */
  readonly progress: boolean;
  /** The learners that wait for the votes; see `Accept.awaitedBy`. */
  readonly awaitedBy?: number | undefined;
}

export interface Forwarded {
  readonly kind: 'forwarded';
  readonly id: number;
  readonly incarnation: string;
  readonly answer: Answer;
}

/** Progress of a forwarded proposal whose caller follows it. */
export interface ForwardedProgress {
  readonly kind: 'progress';
  readonly id: number;
  readonly incarnation: string;
  readonly progress: Progress;
}

/**
 * Asks any proposer to get every slot of [from, to) chosen: there are votes, but apparently no leader that completes
 * them.
 */
export interface Finish {
  readonly kind: 'finish';
  readonly log: string;
  readonly from: number;
  readonly to: number;
}

export type PeerMessage =
  Heartbeat | LedChange | LedQuestion | TakeOver | Forward | Forwarded | ForwardedProgress | Finish;

/** The progress of a proposal. It is only informative; the answer decides. Acceptors are named by their position. */
export type Progress =
  | { readonly kind: 'forwarded'; readonly to: number }
  /** The acceptor has promised the ballot at which the value is, or will be, proposed. */
  | { readonly kind: 'promised'; readonly acceptor: number; readonly ballot: Ballot }
  | { readonly kind: 'accepted'; readonly acceptor: number; readonly ballot: Ballot; readonly slot: number }
  /** No more progress will be reported for this proposal, because too many reports are being requested. */
  | { readonly kind: 'untold' };

/**
 * The outcome of a proposal. Unless `rest` is set, either all its entries are chosen in consecutive slots, or all are
 * refused.
 */
export type Answer = Chosen | Refused;

interface Uneven {
  /**
   * Set if the entries had different outcomes. The enclosing answer is then for the first entry, and `rest` has one
   * answer for each other entry.
   */
  readonly rest?: readonly Answer[] | undefined;
}

/** Returns the answer for the entry at index `at` of a proposal. */
export function answerAt(answer: Answer, at: number): Answer {
  if (answer.rest !== undefined) return answer.rest[at - 1] ?? { ...answer, rest: undefined };
  return at === 0 || answer.kind === 'refused' ? answer : { ...answer, slot: answer.slot + at };
}

/** Splits the answer for `count` entries into ranges with a uniform outcome, and calls `visit` for each range. */
export function eachRange(
  answer: Answer,
  count: number,
  visit: (answer: Answer, at: number, count: number) => void,
): void {
  if (answer.rest === undefined) return visit(answer, 0, count);
  for (let at = 0; at < count; at++) visit(answerAt(answer, at), at, 1);
}

export interface Chosen extends Uneven {
  readonly kind: 'chosen';
  readonly slot: number;
  /**
   * The ballot at which the answering proposer saw the value chosen. Undefined if it found the value chosen earlier, as
   * with a retry.
   */
  readonly ballot: Ballot | undefined;
  /** For a decree: the chosen entry, which may be another client's. */
  readonly entry: Uint8Array | undefined;
  /** The leader that answered, undefined for a decree. */
  readonly leader: number | undefined;
  /** For FAST proposals: how it was chosen. */
  readonly path?: Path | undefined;
  /**
   * For a decree: the number of ballots that this proposer tried, including the fast one. In a log: how often the value
   * was sent. Undefined if unknown.
   */
  readonly rounds?: number | undefined;
}

/**
 * `fast`: a fast quorum voted for one value at a fast ballot · `recovered`: proposals collided and a classic ballot
 * decided · `classic`: the log was not open for fast voting, or too few acceptors replied for a fast quorum.
 */
export type Path = 'fast' | 'recovered' | 'classic';

export interface Refused extends Uneven {
  readonly kind: 'refused';
  readonly code: Code;
  readonly message: string;
  readonly outcome: Outcome;
  /** Default: the general reason of the code. */
  readonly reason?: Reason | undefined;
  /**
   * Set if the log has no room for another request id. All slots below this one are chosen, which lets the proposer
   * work out when older ids expire.
   */
  readonly chosenBelow?: number | undefined;
  /** The proposer to try instead, if known. */
  readonly leader: number | undefined;
}
