/**
 * The data of a learner: chosen batches, the session table of every log (R12), a chain of digests (R11), its records about acceptors
 * (R5), and its identity.
 *
 * Below the slot `next` of a log, entries are applied and can be read. Below `held`, they are on disk and survive a loss of power. Only
 * `held` may be reported to acceptors. Below `first`, entries are gone.
 */
import type { Outcome } from '../kv/apply.ts';
import type { Batch } from '../base/batch.ts';
import type { Command, Entry } from '../machine/entry.ts';
import type { Applied } from '../machine/sessions.ts';
import type { Ballot } from '../paxos/ballot.ts';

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
  /** Bytes of its stored entries. */
  readonly bytes: number;
  /** All slots below are applied. */
  readonly next: number;
  /** All slots below are durable. */
  readonly held: number;
  /** The learner whose state this is a copy of, until others have confirmed it; otherwise 0. */
  readonly source: number;
}

/** A log that is stopped at this learner. All others continue. */
export interface Stopped {
  readonly log: string;
  /** The slots below are sound and can still be read. */
  readonly slot: number;
  /** The cause, and what to do, for people. */
  readonly reason: string;
  /** Where its state machine has thrown, for the learner's log. */
  readonly stack?: string;
  /** The data of the log is damaged here: it can be replaced by a copy from another learner. */
  readonly isDamaged?: boolean;
  /** This learner has as many logs as it may, and nothing of this one. */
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
  /** Slots at most. */
  readonly slots: number;
  /** Stops once the entries have this many bytes. At least one entry is read. */
  readonly bytes: number;
}

/** What a state machine returned, or what a command has done to a store. */
export type CommandResult = Uint8Array | Outcome;

/** What a replica tells its listeners. */
export type ReplicaEvent =
  /** A command of a state machine took effect, and its changes can be read. */
  | {
      readonly kind: 'result';
      readonly log: string;
      readonly slot: number;
      readonly command: Command;
      readonly result: CommandResult;
    }
  /** More of a log is durable. */
  | { readonly kind: 'held'; readonly log: string; readonly held: number }
  /** Damage has cost a state machine its entries below a slot. The log goes on. */
  | { readonly kind: 'dropped'; readonly log: string; readonly below: number }
  /** May come more than once for a log. */
  | { readonly kind: 'stopped'; readonly stopped: Stopped }
  /** Comes once. The owner must end the process. */
  | { readonly kind: 'failed'; readonly error: Error };
