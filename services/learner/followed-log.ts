/**
 * A learner's in-memory state for one log, apart from the log's data. Only `FollowedLogs.transition` changes `state`.
 */
import type { Fifo } from '#shared/base/fifo.ts';
import type { Copy, CopyQuery } from '#shared/replica/parts.ts';
import type { ChosenBatch, Stopped } from '#shared/replica/types.ts';

export type LogState =
  /** Chosen values are applied as they come. */
  | 'following'
  /**
   * The log must be copied from another learner, because it is damaged or lacks values that the acceptors have trimmed.
   * The state lasts until the copy is durable.
   */
  | 'copying'
  /** The disk is nearly full, and this is a large log without a state machine. Its new values stay at the acceptors. */
  | 'out of space'
  /** An entry cannot be applied, a slot has two values (R9), or the digests of learners differ (R11). */
  | 'stopped'
  /** A command has ended the log. */
  | 'ended';

/** A log's queue of chosen batches that wait to be applied. */
export interface Work {
  readonly batches: Fifo<ChosenBatch>;
  /** Bytes of the queued batches, plus those of the running one. */
  bytes: number;
  /** The generator of the batch that is being applied, or of the store that is being loaded. */
  running: { readonly steps: Generator<void, void>; readonly bytes: number } | undefined;
  /** The slot of the command that has yielded, and the time of its first yield. */
  paused: { readonly slot: number; readonly since: number } | undefined;
  isScheduled: boolean;
}

/** The state of the attempts to copy a log from other learners. */
export interface CopyAttempts {
  running: Copy | undefined;
  /**
   * `failures` counts consecutive failed copies, and `skipped` counts the calls of `Copier.ask` since the last failure,
   * for backoff.
   */
  failures: number;
  skipped: number;
  /** A round robin counter, so that each attempt asks a different learner. */
  turn: number;
  /**
   * The learner to ask next: either it sent the last copy and is keeping the entries that follow, or it has just
   * connected.
   */
  preferred: number | undefined;
  /** The learners that responded that they have no more of the log, each with the request that it responded to. */
  readonly lacking: Map<number, CopyQuery>;
}

export class FollowedLog {
  readonly name: string;
  state: LogState = 'following';
  work: Work | undefined;
  attempts: CopyAttempts | undefined;
  /**
   * The fault that keeps the log from being applied. A copy repairs damage; any other fault lasts until the process
   * ends.
   */
  fault: Stopped | undefined;
  /** Set while the log's digest differs from another learner's, unless a majority has this learner's state. */
  differing: Stopped | undefined;
  /** R11: the learners of the majority that has outvoted this one, until the log has been copied from one of them. */
  majority: readonly number[] | undefined;
  /**
   * Whether the log was already replaced by the majority's state once. If it differs again, copying evidently does not
   * help, so it stays stopped.
   */
  wasOutvoted = false;
  /** The slots below this one are not durable here yet, and only other learners can supply them. */
  missingBelow = 0;
  /** A copy has replaced the log, and is not durable yet. */
  isCopyUnsaved = false;
  /** Bytes of rows that the running copy has received so far. */
  copiedBytes = 0;
  lacksSpace = false;
  hasTwoValues = false;

  constructor(name: string) {
    this.name = name;
  }

  /**
   * Where and why the log is stopped. If it has both a fault and a digest mismatch, the lower slot counts, because only
   * the slots below both can be trusted.
   */
  get stop(): Stopped | undefined {
    const { fault, differing } = this;
    if (fault === undefined || differing === undefined || fault.slot <= differing.slot) return fault ?? differing;
    // Keep reporting damage, at the lower slot: it explains the mismatch, and makes the learner request a copy.
    return fault.isDamaged === true ? { ...fault, slot: differing.slot } : differing;
  }

  get isDamaged(): boolean {
    return this.fault?.isDamaged === true;
  }

  /**
   * Whether a copy may replace the log. It may not after two values in one slot (R9), or an entry that cannot be
   * applied.
   */
  get isReplaceable(): boolean {
    return this.fault === undefined || this.isDamaged;
  }

  /** Whether the log needs an operator's help. Acceptors then allow it only a small part of their journals. */
  get isIrreparable(): boolean {
    return this.differing !== undefined || !this.isReplaceable;
  }
}
