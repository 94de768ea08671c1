/** Events, effects and status of an acceptor. */
import type { Owner } from '../ballot.ts';
import type {
  AcceptorRecord,
  Ended,
  FromAcceptor,
  LearnerToAcceptor,
  Tip,
  TipQuestion,
  ToAcceptor,
  ToLearner,
  VoteRange,
  Votes,
} from '../messages.ts';
import type { NoteEffect } from '../notes.ts';
import type { LogRecord } from './log.ts';
import type { AcceptorState } from './state.ts';
import type { Piece } from './vote-index.ts';

/**
 * The space limits that the acceptor checks before it writes. They cannot affect safety, because a refusal has the same
 * effect as a lost message.
 */
export interface Space {
  /** The number of bytes that the journal can still take. */
  readonly room: number;
  /** Returns why a new log with this name may not be created, or undefined if it may. */
  whyNoLog(name: string, state: AcceptorState): 'logs' | 'space' | undefined;
  /** Whether the log may get a vote that begins at `slot` and extends beyond the log's highest voted slot. */
  mayGrow(log: LogRecord, slot: number, state: AcceptorState): boolean;
  /** Returns the bytes of `room` that this log may not use. */
  reservedFrom(log: LogRecord): number;
}

export interface AcceptorOptions {
  /**
   * The grace period, in milliseconds. Another proposer's Prepare is refused if the log's leader has sent a message
   * within this time.
   */
  readonly graceMs: number;
  /** Minimum milliseconds between two Prepares for one log that override the grace period. */
  readonly overrideMs: number;
  /** Minimum milliseconds between two rounds of raising floors and trimming the journal. */
  readonly trimMs: number;
  /** Maximum bytes of values in one reply. A single batch is always sent, whatever its size. */
  readonly pageBytes: number;
  readonly space: Space;
}

export const ACCEPTOR_DEFAULTS: AcceptorOptions = {
  graceMs: 250,
  overrideMs: 10_000,
  trimMs: 1_000,
  pageBytes: 1024 * 1024,
  space: { room: Infinity, whyNoLog: () => undefined, mayGrow: () => true, reservedFrom: () => 0 },
};

/** A learner that has connected. */
export interface JoinedLearner {
  readonly disk: string;
  /** The learner's id. If it is absent, the disk is not recorded in the journal. */
  readonly learner?: number | undefined;
}

/** `from`: the stream or call that the event came from, to which replies are sent. */
export type AcceptorEvent =
  | { readonly kind: 'proposer'; readonly from: string; readonly owner: Owner; readonly message: ToAcceptor }
  | { readonly kind: 'proposer-gone'; readonly owner: Owner }
  | { readonly kind: 'learner'; readonly from: string; readonly disk: string; readonly message: LearnerToAcceptor }
  | ({ readonly kind: 'learner-joined'; readonly from: string } & JoinedLearner)
  | { readonly kind: 'question'; readonly from: string; readonly message: TipQuestion }
  /** The result of a `load` effect. `votes` is undefined if the load waited too long and was abandoned (R14). */
  | { readonly kind: 'loaded'; readonly id: number; readonly votes: readonly VoteRange[] | undefined }
  /**
   * Copies a log's votes from the pieces that begin below position `below` to the end of the journal, so that old
   * segments can be deleted. If not all of the votes fit, copying stops while `reserve` bytes are still free.
   */
  | { readonly kind: 'rewrite'; readonly log: string; readonly below: number; readonly reserve: number }
  /**
   * R17: a successor of the configuration was chosen. The acceptor stops promising, voting, trimming and answering
   * reads.
   */
  | { readonly kind: 'close' }
  /** R17: a member of the next configuration requests the votes of a log from `slot` on. */
  | { readonly kind: 'hand-over'; readonly from: string; readonly log: string; readonly slot: number }
  /**
   * R17: stores records inherited from the previous configuration. `learners` are the learner streams to notify of each
   * log that becomes whole.
   */
  | {
      readonly kind: 'inherit';
      readonly from: string;
      readonly records: readonly AcceptorRecord[];
      /** The number of logs that have yet to be inherited. They count towards the limit on logs. */
      readonly coming?: number;
      readonly learners: readonly string[];
    }
  /** R18: no floor may rise for `ms` milliseconds, because learners are about to be removed from the member list. */
  | { readonly kind: 'pause-trimming'; readonly ms: number }
  | { readonly kind: 'tick' };

export type AcceptorEffect =
  | { readonly kind: 'persist'; readonly record: AcceptorRecord }
  | { readonly kind: 'reply'; readonly to: string; readonly message: FromAcceptor }
  | { readonly kind: 'reply-learner'; readonly to: string; readonly message: ToLearner | Ended }
  | { readonly kind: 'reply-tip'; readonly to: string; readonly message: Tip }
  /** The reply to `inherit`. `isStored` is false if the journal had no room, in which case no record was stored. */
  | { readonly kind: 'reply-inherit'; readonly to: string; readonly isStored: boolean }
  /** Send a vote to all learners that follow the log. */
  | { readonly kind: 'publish'; readonly votes: Votes; readonly awaitedBy?: number | undefined }
  /** Read the votes of `log` in [from, to) from these pieces of the journal. The last record of a slot is its vote. */
  | {
      readonly kind: 'load';
      readonly id: number;
      readonly log: string;
      readonly from: number;
      readonly to: number;
      /** Sorted by journal position. */
      readonly pieces: readonly Piece[];
      /** The estimated memory that the votes in these pieces take once they are read. */
      readonly bytes: number;
      /** The bytes of the values in the Accept that waits for this load; 0 for other events. */
      readonly waitingBytes: number;
      /**
       * The stream or call that caused the load. All new members share the name `hand-over`, and the acceptor itself is
       * `rewrite`.
       */
      readonly sender: string;
    }
  /** Journal entries below the position are no longer needed. */
  | { readonly kind: 'trim'; readonly below: number }
  | NoteEffect;

/** The effects that send a message to another member. */
export type Outgoing = Exclude<AcceptorEffect, { kind: 'persist' | 'load' | 'note' | 'trim' }>;

export function valueBytesOf(event: AcceptorEvent): number {
  return event.kind === 'proposer' && event.message.kind === 'accept' ? event.message.batch.bytes.length : 0;
}
