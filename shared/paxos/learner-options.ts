/** Limits for the votes that a learner keeps, and its timeouts. */
export interface LearnerOptions {
  /**
   * Votes are kept for at most this many slots above the applied ones. Votes for later slots are dropped and fetched
   * later.
   */
  readonly windowSlots: number;
  /** Maximum bytes of values in the votes kept for one log. */
  readonly windowBytes: number;
  /**
   * The memory limit for the votes of all logs, in bytes. Above it, a log keeps only the votes for its next slots.
   * Above twice the limit, it drops those too.
   */
  readonly heldBytes: number;
  /**
   * Milliseconds to wait before fetching missing slots. Acceptors send votes in batches, so most gaps close on their
   * own.
   */
  readonly gapMs: number;
  /** Milliseconds without progress before the next request for missing slots. The delay grows if that does not help. */
  readonly retryMs: number;
  /** Milliseconds after which a request without a reply counts as lost. */
  readonly answerMs: number;
  /** Maximum number of slots in one request. */
  readonly fetchSlots: number;
  /** Maximum number of logs that request missing slots in one tick. */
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
