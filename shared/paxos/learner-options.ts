/** Limits for the votes that a learner keeps, and its timeouts. */
export interface LearnerOptions {
  /** Votes are kept for this many slots above the applied ones. Later slots are fetched when their turn comes. */
  readonly windowSlots: number;
  /** The same limit in bytes of values, per log. */
  readonly windowBytes: number;
  /** The same over all logs: above it, a log keeps only the votes for its next slots. At twice as much, not even those. */
  readonly heldBytes: number;
  /** A gap that closes on its own within this time is ignored: acceptors send many votes in batches. Milliseconds. */
  readonly gapMs: number;
  /** Without a reply or progress for this long, the next source is asked. Milliseconds. */
  readonly retryMs: number;
  /** A request that has no answer for so long counts as lost. Milliseconds. */
  readonly answerMs: number;
  /** Number of slots that are requested at once. */
  readonly fetchSlots: number;
  /** Number of logs that catch up at once. */
  readonly catchUpLogs: number;
}

export const LEARNER_DEFAULTS: LearnerOptions = {
  windowSlots: 20_000,
  windowBytes: 16 * 1024 * 1024,
  heldBytes: 128 * 1024 * 1024,
  gapMs: 100,
  retryMs: 300,
  answerMs: 4_000,
  fetchSlots: 10_000,
  catchUpLogs: 64,
};

/** Limit for the slots that a proposer is asked to complete at once. */
export const FINISH_SLOTS = 1_000;
