/**
 * The consensus messages between the roles, as plain data. `wire` turns these into protobuf and back; nothing here
 * knows bytes on a network. Slots are whole numbers from 0; ranges are [first, first + count) or [from, to).
 *
 *   proposer                         acceptor                                learner
 *      │ ── prepare(ballot, from) ──────▶ │   promise made durable                │
 *      │ ◀────────── promised(votes) ──── │   or rejected(higher ballot)          │
 *      │ ── accept(ballot, slot, batch) ▶ │   vote made durable                   │
 *      │ ◀──────────────── accepted ───── │ ── votes(ballot, slots, batch?) ────▶ │  counts a quorum
 */
import type { Batch } from '#shared/base/batch.ts';
import { LIMITS } from '#shared/base/limits.ts';
import type { Ballot } from './ballot.ts';

/**
 * The purpose of a Prepare. Only `lead` gives the log a leader. After `decree` and `finish` the log is `closed`. `open`
 * is the only purpose at a fast ballot; the log is `closed` until the Any message follows.
 */
export type Purpose = 'lead' | 'decree' | 'finish' | 'open';

/**
 * The state of a log at an acceptor. `open`: for fast voting, at ballot zero if it was never prepared, otherwise at the promised fast
 * ballot. `closed`: prepared, but without a leader.
 */
export type LogState = 'open' | 'closed' | 'led';

/** Phase 1, request: promise this ballot for the whole log, and report the votes of [from, to). */
export interface Prepare {
  readonly kind: 'prepare';
  readonly log: string;
  readonly ballot: Ballot;
  readonly from: number;
  /** End of the requested slots; undefined requests all. The promise itself always covers the whole log. */
  readonly to: number | undefined;
  readonly purpose: Purpose;
  /** Report from the acceptor's own watermark if that is above `from` (R10). */
  readonly fromWatermark: boolean;
  /**
   * Asks for a promise even within the current leader's grace period. An acceptor allows this once per log every 10 s.
   */
  readonly override: boolean;
  /** Makes this a pre-vote: the acceptor only reports whether it would promise, and changes no state. */
  readonly ask: boolean;
}

/** Phase 2, request: vote for these values in consecutive slots from `first`; at a fast ballot, for one value in one slot. */
export interface Accept {
  readonly kind: 'accept';
  readonly log: string;
  readonly ballot: Ballot;
  readonly first: number;
  readonly batch: Batch;
  /** As far as the sender knows, all slots below this one are chosen. */
  readonly watermark: number;
  /** Only from a leader: the slots from here up to the watermark were chosen at this ballot. */
  readonly chosenFrom?: number | undefined;
  /**
   * The learners that wait for these votes, as a bit mask of `learnerBit`s. It affects only how soon acceptors send
   * them the votes.
   */
  readonly awaitedBy?: number | undefined;
}

/**
 * Returns a learner's bit in `awaitedBy`. Two learners may share a bit; both then get at once the votes that either
 * waits for.
 */
export function learnerBit(learner: number): number {
  return 1 << (learner % 31);
}

export const ALL_LEARNERS = 2 ** 31 - 1;

/**
 * A proposer's report that it has counted a phase-2 quorum for the slots [from, to) at this classic ballot. Such a
 * ballot has one value per slot, so a single vote at it is enough for a learner (R9). Like a vote, the report is valid
 * only in the configuration in which it was made.
 */
export interface ChosenAt {
  readonly ballot: Ballot;
  readonly from: number;
  readonly to: number;
}

/** The leader steps down: its grace period ends, and the log is closed. */
export interface Resign {
  readonly kind: 'resign';
  readonly log: string;
  readonly ballot: Ballot;
}

/** All slots below the watermark are chosen. Sent when there is no Accept to carry it. */
export interface Tell {
  readonly kind: 'tell';
  readonly log: string;
  readonly watermark: number;
  readonly chosen?: ChosenAt | undefined;
}

/** The heartbeat of a leader to the acceptors. It renews the grace period of all logs that the sender leads. */
export interface Alive {
  readonly kind: 'alive';
}

/**
 * Opens the log for fast voting at this fast ballot, from slot `from` on. A phase-1 quorum has promised the ballot, and
 * has no vote, watermark or floor above that slot. It is valid as long as this ballot is the promise of the log.
 */
export interface Any {
  readonly kind: 'any';
  readonly log: string;
  readonly ballot: Ballot;
  readonly from: number;
}

export type ToAcceptor = Prepare | Accept | Resign | Tell | Alive | Any;

/** A vote for consecutive slots at one ballot. */
export interface VoteRange {
  readonly first: number;
  readonly ballot: Ballot;
  readonly batch: Batch;
}

/**
 * Phase 1, reply: reports every vote of [from, until); `until` is undefined if there are no votes from there on. Slots outside this range
 * are unknown, never free (R10): ask again from `until` if it is below the requested end.
 */
export interface Promised {
  readonly kind: 'promised';
  readonly log: string;
  readonly ballot: Ballot;
  readonly from: number;
  readonly until: number | undefined;
  readonly votes: readonly VoteRange[];
  /** Greatest slot in which this acceptor ever voted, −1 for none, even beyond the requested slots. */
  readonly highest: number;
  readonly watermark: number;
  readonly floor: number;
}

/** The reply to a Prepare with `ask`: it would be promised now. */
export interface WouldPromise {
  readonly kind: 'would-promise';
  readonly log: string;
  readonly ballot: Ballot;
  readonly highest: number;
  readonly watermark: number;
}

/**
 * Why an acceptor rejects a request:
 * - `ballot`: a higher ballot is promised or has a vote.
 * - `led`: the log's leader has sent a message within its grace period.
 * - `floor`: the slots are below the trim floor.
 * - `space`: the journal is full.
 * - `logs`: there is no room for another log.
 * - `round`: the round is above the limit.
 * - `busy`: too many requests are waiting at this acceptor.
 * - `conflict`: this acceptor has voted for another value at this ballot (R2). At a fast ballot, that is a collision.
 * - `ahead`: the slots are too far above the watermark.
 * - `not-open`: the slot is not open at this fast ballot.
 * - `ended`: the log was ended, and gets no more promises or votes.
 */
export type RejectReason =
  'ballot' | 'led' | 'floor' | 'space' | 'logs' | 'round' | 'busy' | 'conflict' | 'ahead' | 'not-open' | 'ended';

/** A refusal. It reports the state of the log, so that the proposer knows where to continue. */
export interface Rejected {
  readonly kind: 'rejected';
  readonly log: string;
  /** The ballot that was refused. */
  readonly ballot: Ballot;
  /** The first slot of the refused Accept; undefined for a Prepare. */
  readonly first: number | undefined;
  readonly reason: RejectReason;
  /** The greatest ballot promised for this log, or with a vote at or above these slots. */
  readonly promised: Ballot;
  readonly state: LogState;
  /** The leader, if the log has one: the proposer that owns `promised`. */
  readonly leader: number | undefined;
  readonly highest: number;
  readonly watermark: number;
  readonly floor: number;
  /** With `conflict` at a fast ballot: the value that this acceptor voted for. */
  readonly voted?: Uint8Array | undefined;
}

/** Phase 2, reply: has voted durably for all of [first, first + count) at the ballot. */
export interface Accepted {
  readonly kind: 'accepted';
  readonly log: string;
  readonly ballot: Ballot;
  readonly first: number;
  readonly count: number;
  /** The hash of the value that got the vote (`identityOf`). It is set only at a fast ballot. */
  readonly identity?: string | undefined;
  /**
   * The value itself. It is set only at a fast ballot, in the copy that the ballot's opener gets of a vote for another
   * proposer's value.
   */
  readonly voted?: Uint8Array | undefined;
  /** The acceptor's watermark. It is set only at a fast ballot. */
  readonly watermark?: number | undefined;
}

/** The reply to Any: the log is durably open for fast voting at this ballot. */
export interface Opened {
  readonly kind: 'opened';
  readonly log: string;
  readonly ballot: Ballot;
}

export type FromAcceptor = Promised | WouldPromise | Rejected | Accepted | Opened;

/** From an acceptor to learners, as votes become durable. Includes the batch only for learners that asked for values. */
export interface Votes {
  readonly kind: 'votes';
  readonly log: string;
  readonly ballot: Ballot;
  readonly first: number;
  readonly count: number;
  readonly batch: Batch | undefined;
  /** The greatest watermark that this acceptor has received. */
  readonly watermark: number;
  /** The hash of the value, whether or not `batch` is included. It is set only at a fast ballot (R9). */
  readonly identity?: string | undefined;
}

/** The extent of a log at an acceptor: sent for every log when a learner connects, and after it was too slow for live votes. */
export interface Head {
  readonly kind: 'head';
  readonly log: string;
  readonly highest: number;
  readonly watermark: number;
  readonly floor: number;
}

/** The reply to Fetch: all votes of [from, until) came before it as `votes` messages. Slots below `floor` were trimmed. */
export interface Fetched {
  readonly kind: 'fetched';
  readonly log: string;
  readonly from: number;
  readonly until: number;
  readonly highest: number;
  readonly watermark: number;
  readonly floor: number;
  /** The ranges among the requested slots that proposers have reported as chosen. */
  readonly chosen?: readonly ChosenAt[] | undefined;
}

export type ToLearner = Votes | Head | Fetched;

/** A learner requests the votes of [from, to) again. The acceptor replies with votes and one `fetched`, limited in bytes. */
export interface Fetch {
  readonly kind: 'fetch';
  readonly log: string;
  readonly from: number;
  readonly to: number;
  /** Whether the votes should include their values. */
  readonly values: boolean;
}

/**
 * A learner's choice of whether live votes from this acceptor include their values. A learner asks only one acceptor
 * for values.
 */
export interface Wish {
  readonly kind: 'wish';
  readonly values: boolean;
}

/**
 * Whether a client of the learner waits for every vote of a log. If so, the acceptor sends each vote at once instead of
 * batching them.
 */
export interface Awaited {
  readonly kind: 'awaited';
  readonly log: string;
  readonly isAll: boolean;
}

/**
 * A learner's report that it durably holds all slots below `held`, and that another learner has the same digest for the
 * slots below `agreed`.
 */
export interface Held {
  readonly kind: 'held';
  readonly log: string;
  readonly held: number;
  readonly agreed: number;
  /** Set if the log is stopped at this learner and copying it from another learner cannot repair it. */
  readonly isStopped?: true;
}

/**
 * From a learner: the log was ended by a command that is chosen, so nobody needs it any more. From an acceptor: it has durably dropped the
 * log, and takes part in no log of that name again.
 */
export interface Ended {
  readonly kind: 'ended';
  readonly log: string;
}

export type LearnerToAcceptor = Fetch | Wish | Held | Ended;

/**
 * A request for the read index of a log (R13). The reply (`Tip`) has the greatest slot with a vote, or the floor minus
 * one if that is greater. For an ended log it has `ENDED_TIP`, which no learner can reach.
 */
export interface TipQuestion {
  readonly kind: 'tip?';
  readonly log: string;
  readonly id: number;
}
export interface Tip {
  readonly kind: 'tip';
  readonly log: string;
  readonly id: number;
  readonly tip: number;
  /**
   * Set in the reply to a probe if the acceptor has not yet inherited all logs from the previous configuration (R17).
   */
  readonly isIncomplete?: true;
}

/** The request id with which a learner probes an acceptor. The ids of real reads begin at 1. */
export const PROBE_ID = 0;
export const PROBE = { kind: 'tip?', log: 'synod.probe', id: PROBE_ID } as const;

/** A learner with its latest disk, which may hold trimmed values (R10). Acceptors keep it durably. */
export interface RecordedLearner {
  readonly learner: number;
  readonly disk: string;
}

/**
 * The read index of an ended log, which is above every slot. A learner refuses the read once the end of the log is
 * confirmed.
 */
export const ENDED_TIP = LIMITS.slotsMax;

/** The journal records of an acceptor, in the order of the events that caused them. */
export type AcceptorRecord =
  | {
      readonly kind: 'promise';
      readonly log: string;
      readonly ballot: Ballot;
      /** True if the proposer leads from now on; otherwise the log is closed. */
      readonly lead: boolean;
    }
  | {
      readonly kind: 'vote';
      readonly log: string;
      readonly ballot: Ballot;
      readonly first: number;
      readonly batch: Batch;
      readonly watermark: number;
    }
  | { readonly kind: 'resign'; readonly log: string; readonly ballot: Ballot }
  /** The log was opened for fast voting at this ballot, which is promised, from this slot on. */
  | { readonly kind: 'any'; readonly log: string; readonly ballot: Ballot; readonly from: number }
  | { readonly kind: 'floor'; readonly log: string; readonly floor: number }
  | ({ readonly kind: 'learner' } & RecordedLearner)
  /** Deletes the record of a learner's disk. Only journals from releases up to 0.3.0 contain it. */
  | { readonly kind: 'forget'; readonly learnerDisk: string }
  /** A log was ended: nothing of it is kept but its tombstone, so that its name is not used again. */
  | { readonly kind: 'ended'; readonly log: string }
  /** Logs that were ended earlier (`tombstoneOf`). Written at the head of a new segment. */
  | { readonly kind: 'tombstones'; readonly tombstones: readonly string[] }
  | {
      /** Everything that must survive when older segments are deleted. Written for every log at the head of a new segment. */
      readonly kind: 'log';
      readonly log: string;
      readonly promised: Ballot;
      readonly state: LogState;
      readonly highest: number;
      /** The greatest ballot with a vote in the log, undefined if there is none. */
      readonly voted: Ballot | undefined;
      readonly watermark: number;
      readonly floor: number;
      /** The log is open for fast voting at `promised`, from this slot on. */
      readonly openFrom?: number | undefined;
    };
