/**
 * What the roles say to one another about consensus, as plain data. `wire` turns these into protobuf and back; nothing here
 * knows bytes on a network. Slots are whole numbers from 0; ranges are [first, first + count) or [from, to).
 *
 *   proposer                         acceptor                                learner
 *      │ ── prepare(ballot, from) ──────▶ │   promise made durable                │
 *      │ ◀────────── promised(votes) ──── │   or rejected(higher ballot)          │
 *      │ ── accept(ballot, slot, batch) ▶ │   vote made durable                   │
 *      │ ◀──────────────── accepted ───── │ ── votes(ballot, slots, batch?) ────▶ │  counts a quorum
 */
import type { Batch } from '../base/batch.ts';
import { LIMITS } from '../base/limits.ts';
import type { Ballot } from './ballot.ts';

/**
 * The purpose of a Prepare. Only `lead` gives the log a leader. `decree` and `finish` leave it closed; so does `open`, the only purpose
 * at a fast ballot, until Any follows.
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
  /** Overrides the grace period of a leader; honoured once per 10 s and log. */
  readonly override: boolean;
  /** Only asks whether this would be promised. Nothing changes at the acceptor. */
  readonly ask: boolean;
}

/** Phase 2, request: vote for these values in consecutive slots from `first`; at a fast ballot, for one value in one slot. */
export interface Accept {
  readonly kind: 'accept';
  readonly log: string;
  readonly ballot: Ballot;
  readonly first: number;
  readonly batch: Batch;
  /** All slots below are chosen, as far as the sender knows. */
  readonly watermark: number;
  /** Only from a leader: the slots from here up to the watermark were chosen at this ballot. */
  readonly chosenFrom?: number | undefined;
  /** The learners that wait for these votes, as a set of `learnerBit`s. It decides only how soon they hear of them. */
  readonly awaitedBy?: number | undefined;
}

/** Two learners may share a bit, and then both hear at once what one of them waits for. */
export function learnerBit(learner: number): number {
  return 1 << (learner % 31);
}

export const ALL_LEARNERS = 2 ** 31 - 1;

/**
 * A proposer has counted a phase-2 quorum for the slots [from, to) at this classic ballot. Such a ballot has one value in each slot, so one
 * vote at it is enough for a learner (R9). Like a vote, it holds only in the configuration in which it was said.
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

/** A proposer that leads logs, but had nothing else to send, is alive. Renews the grace period of all its logs. */
export interface Alive {
  readonly kind: 'alive';
}

/**
 * The log is open for fast voting at this fast ballot from this slot on: a phase-1 quorum has promised it, and has no vote, watermark or
 * floor above. Valid while this ballot is the promise of the log.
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
 * `ballot`: a higher ballot is promised or has a vote · `led`: a leader was heard from within its grace period · `floor`: the slots are
 * below the trim floor · `space`: the journal is full · `logs`: there is no room for another log · `round`: the round is above the limit
 * · `busy`: too many requests wait here · `conflict`: this acceptor has voted for another value at this ballot (R2), which is a collision
 * at a fast ballot · `ahead`: the slots are too far above the watermark · `not-open`: the slot is not open at this fast ballot · `ended`:
 * the log was ended, and nothing is promised or voted for in it any more.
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
  /** Only at a fast ballot: identifies the value with the vote (`identityOf`). */
  readonly identity?: string | undefined;
  /** Only at a fast ballot, and only to the proposer that opened it, if another proposer sent the value. */
  readonly voted?: Uint8Array | undefined;
  /** Only at a fast ballot: the watermark that this acceptor was told. */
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
  /** The greatest watermark that this acceptor was told. */
  readonly watermark: number;
  /** Only at a fast ballot: identifies the value with the vote, with or without the batch (R9). */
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
  /** What proposers have said of the requested slots. */
  readonly chosen?: readonly ChosenAt[] | undefined;
}

export type ToLearner = Votes | Head | Fetched;

/** A learner requests the votes of [from, to) again. The acceptor replies with votes and one `fetched`, limited in bytes. */
export interface Fetch {
  readonly kind: 'fetch';
  readonly log: string;
  readonly from: number;
  readonly to: number;
  /** With the batches, or only votes. */
  readonly values: boolean;
}

/** Whether live votes from this acceptor include their values. One acceptor sends values, the others only votes. */
export interface Wish {
  readonly kind: 'wish';
  readonly values: boolean;
}

/** Whether somebody at a learner waits for all votes of a log, which are then not gathered. */
export interface Awaited {
  readonly kind: 'awaited';
  readonly log: string;
  readonly isAll: boolean;
}

/** What a learner's disk holds durably: all slots below `held`; below `agreed`, another learner has the same digest. */
export interface Held {
  readonly kind: 'held';
  readonly log: string;
  readonly held: number;
  readonly agreed: number;
  /** The log is stopped at this learner, and no copy can mend it. */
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
 * A question for the read index of a log (R13), and its reply: the greatest slot with a vote, or the floor less one if that is greater. An ended
 * log has no end that a learner could reach (`ENDED_TIP`).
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
  /** Only in the answer to a probe: the acceptor has not inherited all logs yet (R17). */
  readonly isIncomplete?: true;
}

/** The id of the question with which a learner probes an acceptor. Those of reads begin at 1. */
export const PROBE_ID = 0;
export const PROBE = { kind: 'tip?', log: 'synod.probe', id: PROBE_ID } as const;

/** A learner with its latest disk, which may hold trimmed values (R10). Acceptors keep it durably. */
export interface RecordedLearner {
  readonly learner: number;
  readonly disk: string;
}

/** Above every slot. The log was ended: a learner refuses the read once that is confirmed. */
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
  /** Only journals of a release have this record, which deletes that of a learner. */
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
