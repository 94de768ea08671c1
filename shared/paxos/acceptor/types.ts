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

/** What the acceptor asks before it writes. Any answer is safe: a refusal is like a lost message. */
export interface Space {
  /** The bytes that the journal still takes. */
  readonly room: number;
  /** Why a log that is not here may not begin; undefined if it may. */
  whyNoLog(name: string, state: AcceptorState): 'logs' | 'space' | undefined;
  /** Whether the log gets a vote from this slot on that reaches beyond its last one. */
  mayGrow(log: LogRecord, slot: number, state: AcceptorState): boolean;
  /** The bytes of `room` that are not for this log. */
  reservedFrom(log: LogRecord): number;
}

export interface AcceptorOptions {
  /** A Prepare is refused if the leader of the log was heard from within this time. Milliseconds. */
  readonly graceMs: number;
  /** An override of the grace period is honoured once per log and this time. Milliseconds. */
  readonly overrideMs: number;
  /** Minimum time between two moves of floors and trims of the journal. Milliseconds. */
  readonly trimMs: number;
  /** Limit for the bytes of votes in one reply; a single batch always fits. */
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
  /** Its number. Without one, its disk is not recorded. */
  readonly learner?: number | undefined;
}

/** `from`: the stream or call that the event came from, to which replies are sent. */
export type AcceptorEvent =
  | { readonly kind: 'proposer'; readonly from: string; readonly owner: Owner; readonly message: ToAcceptor }
  | { readonly kind: 'proposer-gone'; readonly owner: Owner }
  | { readonly kind: 'learner'; readonly from: string; readonly disk: string; readonly message: LearnerToAcceptor }
  | ({ readonly kind: 'learner-joined'; readonly from: string } & JoinedLearner)
  | { readonly kind: 'question'; readonly from: string; readonly message: TipQuestion }
  /** Without votes: the load has waited too long, and nothing was read (R14). */
  | { readonly kind: 'loaded'; readonly id: number; readonly votes: readonly VoteRange[] | undefined }
  /**
   * Writes those votes of a log again whose pieces begin below this position, so that the journal can drop their old place.
   * Unless all of them fit, `reserve` bytes stay free.
   */
  | { readonly kind: 'rewrite'; readonly log: string; readonly below: number; readonly reserve: number }
  /** R17: the configuration has a successor. From now on nothing is promised, voted for, trimmed or read. */
  | { readonly kind: 'close' }
  /** R17: reports the votes of a log from a slot on, for a member of the next configuration. */
  | { readonly kind: 'hand-over'; readonly from: string; readonly log: string; readonly slot: number }
  /** R17: stores records from `inheritance.ts`. `learners`: the streams that are told of the logs that are whole then. */
  | {
      readonly kind: 'inherit';
      readonly from: string;
      readonly records: readonly AcceptorRecord[];
      /** Logs that are still to be inherited. They count towards the limit of logs. */
      readonly coming?: number;
      readonly learners: readonly string[];
    }
  /** R18: no floor rises for so long, because learners are about to leave the list. */
  | { readonly kind: 'pause-trimming'; readonly ms: number }
  | { readonly kind: 'tick' };

export type AcceptorEffect =
  | { readonly kind: 'persist'; readonly record: AcceptorRecord }
  | { readonly kind: 'reply'; readonly to: string; readonly message: FromAcceptor }
  | { readonly kind: 'reply-learner'; readonly to: string; readonly message: ToLearner | Ended }
  | { readonly kind: 'reply-tip'; readonly to: string; readonly message: Tip }
  /** False: the journal has no room for the records, and none is stored. */
  | { readonly kind: 'reply-inherit'; readonly to: string; readonly isStored: boolean }
  /** A vote, for all learners that follow. */
  | { readonly kind: 'publish'; readonly votes: Votes; readonly awaitedBy?: number | undefined }
  /** Read the votes of `log` in [from, to) from these pieces of the journal. The last record of a slot is its vote. */
  | {
      readonly kind: 'load';
      readonly id: number;
      readonly log: string;
      readonly from: number;
      readonly to: number;
      /** In the order of the journal. */
      readonly pieces: readonly Piece[];
      /** Of the values in these pieces. */
      readonly bytes: number;
      /** Of the values of an Accept that waits for them. */
      readonly waitingBytes: number;
      /** The stream or call that asked; `hand-over` for all new members, `rewrite` for the acceptor itself. */
      readonly sender: string;
    }
  /** Journal entries below the position are no longer needed. */
  | { readonly kind: 'trim'; readonly below: number }
  | NoteEffect;

/** What leaves an acceptor. */
export type Outgoing = Exclude<AcceptorEffect, { kind: 'persist' | 'load' | 'note' | 'trim' }>;

export function valueBytesOf(event: AcceptorEvent): number {
  return event.kind === 'proposer' && event.message.kind === 'accept' ? event.message.batch.bytes.length : 0;
}
