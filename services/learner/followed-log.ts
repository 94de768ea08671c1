/** All that a learner keeps about one log beside its data. Only `FollowedLogs.transition` changes its state. */
import type { Fifo } from '../../shared/base/fifo.ts';
import type { Copy, CopyQuestion } from '../../shared/replica/parts.ts';
import type { ChosenBatch, Stopped } from '../../shared/replica/types.ts';

export type LogState =
  /** Chosen values are applied as they come. */
  | 'following'
  /** Only another learner can help: the log is damaged here, or lacks values that acceptors have dropped. It lasts until the copy is durable. */
  | 'copying'
  /** The disk is nearly full, and this is a large plain log. Its new values stay at the acceptors. */
  | 'out of space'
  /** An entry cannot be applied, a slot has two values (R9), or the digests of learners differ (R11). */
  | 'stopped'
  /** A command has ended the log. */
  | 'ended';

/** What waits to be applied. */
export interface Work {
  readonly batches: Fifo<ChosenBatch>;
  /** Bytes of these batches, and of the one that is being applied. */
  bytes: number;
  /** The steps of that batch, or of the load of a store, while they have paused. */
  running: { readonly steps: Generator<void, void>; readonly bytes: number } | undefined;
  /** The slot of the command that has paused, and when it first did. */
  paused: { readonly slot: number; readonly since: number } | undefined;
  isScheduled: boolean;
}

/** How the attempts to copy the log have gone. */
export interface CopyAttempts {
  running: Copy | undefined;
  /** Copies that have failed in a row, and how often the log was asked for since the last of them. */
  failures: number;
  passed: number;
  /** Counts through the learners, so that each attempt asks another one. */
  turn: number;
  /** The learner to ask next: it gave the last copy and keeps the entries that follow, or it has just connected. */
  giver: number | undefined;
  /** The learners that have no more of the log than this one, with what each was asked. */
  readonly lacking: Map<number, CopyQuestion>;
}

export class FollowedLog {
  readonly name: string;
  state: LogState = 'following';
  work: Work | undefined;
  attempts: CopyAttempts | undefined;
  /** Why nothing more is applied. A copy repairs damage; any other fault lasts until the process ends. */
  fault: Stopped | undefined;
  /** Set while its digests differ from those of other learners, unless a majority is on this learner's side. */
  differing: Stopped | undefined;
  /** The learners that share the state of the majority, while this log is to be replaced by that state (R11). */
  majority: readonly number[] | undefined;
  /** A log that differs again after such a copy has a cause that no copy removes, and stays stopped. */
  wasOutvoted = false;
  /** The slots below this one can only come from other learners, and are not durable here yet. */
  missingBelow = 0;
  /** A copy has replaced the log, and is not durable yet. */
  isCopyUnsaved = false;
  /** The bytes of the rows that a running copy has brought so far. */
  copiedBytes = 0;
  lacksSpace = false;
  hasTwoValues = false;

  constructor(name: string) {
    this.name = name;
  }

  /** Where and why it is stopped. Of two reasons the lower slot counts, because only the slots below both are sound. */
  get stop(): Stopped | undefined {
    const { fault, differing } = this;
    if (fault === undefined || differing === undefined || fault.slot <= differing.slot) return fault ?? differing;
    // Damage explains the difference, and must stay visible so that a copy replaces the log.
    return fault.isDamaged === true ? { ...fault, slot: differing.slot } : differing;
  }

  get isDamaged(): boolean {
    return this.fault?.isDamaged === true;
  }

  /** Whether a copy may replace it. After two values in a slot, or an entry that cannot be applied, it may not (R9). */
  get isReplaceable(): boolean {
    return this.fault === undefined || this.isDamaged;
  }

  /** Whether it waits for an operator. Acceptors then give it only a small part of their journals. */
  get isIrreparable(): boolean {
    return this.differing !== undefined || !this.isReplaceable;
  }
}
