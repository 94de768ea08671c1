/**
 * The types of a learner's stored data: chosen batches, each log's session table (R12) and digests (R11), records about
 * acceptors (R5), and the learner's identity.
 *
 * A log has three positions. Entries below `next` are applied and readable. Entries below `held` are also durable, so
 * they survive a power loss; only `held` may be reported to acceptors. Entries below `first` have been dropped.
 */
import type { Outcome } from '#shared/kv/apply.ts';
import type { Batch } from '#shared/base/batch.ts';
import type { Command, Entry } from '#shared/machine/entry.ts';
import type { Applied } from '#shared/machine/sessions.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';

/** The owner of a replica. The disk id is generated at the first start and never changes. */
export interface ReplicaIdentity {
  readonly cluster: string;
  readonly learner: string;
  readonly disk: string;
}

/** Values of consecutive slots that are known to be chosen. */
export interface ChosenBatch {
  readonly log: string;
  readonly first: number;
  readonly ballot: Ballot;
  readonly batch: Batch;
}

export interface LogProgress {
  readonly log: string;
  /** The first slot that can be read. */
  readonly first: number;
  /** Bytes of the log's stored entries. */
  readonly bytes: number;
  /** All slots below this one are applied. */
  readonly next: number;
  /** All slots below this one are durable on this learner's disk. */
  readonly held: number;
  /**
   * The id of the learner from which this log was copied, until other learners have confirmed its digest; otherwise 0.
   */
  readonly source: number;
}

/** A log that is stopped at this learner. All others continue. */
export interface Stopped {
  readonly log: string;
  /** The slots below this one are intact and can still be read. */
  readonly slot: number;
  /** A message for the operator, with the cause and the remedy. */
  readonly reason: string;
  /** The stack frames of the state machine's exception, for the learner's log output. */
  readonly stack?: string;
  /** The data of the log is damaged here: it can be replaced by a copy from another learner. */
  readonly isDamaged?: boolean;
  /** The learner has reached its limit of logs, and stores nothing of this one. */
  readonly isFull?: boolean;
  /** The log was ended, and nothing of it is left. */
  readonly isEnded?: boolean;
}

/** One slot as it is read. Subscribers receive only entries that took effect: `applied` and `decree`, never a duplicate. */
export interface StoredEntry {
  readonly slot: number;
  readonly ballot: Ballot;
  /** The entry as it was proposed, encoded. */
  readonly bytes: Uint8Array;
  readonly entry: Entry;
  readonly applied: Applied;
}

export interface ReadLimits {
  /** Maximum number of slots to read. */
  readonly slots: number;
  /** Reading stops once the entries total this many bytes. At least one entry is read. */
  readonly bytes: number;
}

/** What a state machine returned, or what a command has done to a store. */
export type CommandResult = Uint8Array | Outcome;

/** The events that a replica emits to its listeners. */
export type ReplicaEvent =
  /** A command of a state machine took effect, and its changes can be read. */
  | {
      readonly kind: 'result';
      readonly log: string;
      readonly slot: number;
      readonly command: Command;
      readonly result: CommandResult;
    }
  /** The log is durable below the slot `held`. */
  | { readonly kind: 'held'; readonly log: string; readonly held: number }
  /** A log's old entries below `below` were dropped because some were corrupt. The log continues. */
  | { readonly kind: 'dropped'; readonly log: string; readonly below: number }
  /** A log has stopped. This may be emitted more than once for the same log. */
  | { readonly kind: 'stopped'; readonly stopped: Stopped }
  /** The whole replica has failed, and its owner must end the process. This is emitted once. */
  | { readonly kind: 'failed'; readonly error: Error };
