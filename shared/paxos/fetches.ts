/**
 * The window of a learner's requests for missing values (R14): only so many logs wait for an answer, so the answers set the pace.
 *
 * It is narrow while large values arrive. Votes that look missing then mostly wait behind those values, and every request would bring them
 * once more, which delays more logs, and these ask as well.
 */
import type { Batch } from '../base/batch.ts';
import { SMALL_VALUE_BYTES } from '../base/limits.ts';

/** How many logs may wait for an answer at most. */
export const FETCHES_MAX = 64;
/** Logs that may wait for an answer. What `usual` leaves of `FETCHES_MAX` is for logs that a reader waits for. */
const WINDOW = { usual: 48, large: 4 };
/** A message with more bytes of values, in all or for each, is large. */
const LARGE = { bytes: 64 * 1024, bytesEach: SMALL_VALUE_BYTES };

export class FetchWindow {
  readonly #answerMs: number;
  /** By log, the oldest first. `acceptors`: the positions of those that were asked for values, as bits. */
  readonly #unanswered = new Map<string, { readonly acceptors: number; readonly at: number }>();
  /** The acceptors from which an answer can be expected, as bits. Requests to others lead on to other learners, and take no capacity. */
  #answering = 0;
  /** When each was heard last, by position. */
  readonly #receivedAt = new Map<number, number>();
  #largeAt = -Infinity;

  /** `answerMs`: a request that has no answer for so long counts as lost. */
  constructor(answerMs: number) {
    this.#answerMs = answerMs;
  }

  hasCapacity(isWanted: boolean, now: number): boolean {
    const usual = isWanted ? FETCHES_MAX : WINDOW.usual;
    return this.#unanswered.size < (this.#isNarrow(now) ? WINDOW.large : usual);
  }

  /** Whether the log must not repeat its request. */
  isAwaited(log: string, now: number): boolean {
    return this.#isNarrow(now) && this.#unanswered.has(log);
  }

  onAsked(log: string, acceptors: number, now: number): void {
    this.#unanswered.delete(log);
    if ((acceptors & this.#answering) !== 0) this.#unanswered.set(log, { acceptors, at: now });
  }

  onReceived(acceptor: number, values: Batch | undefined, now: number): void {
    this.#answering |= 1 << acceptor;
    this.#receivedAt.set(acceptor, now);
    if (values !== undefined && values.bytes.length > Math.min(LARGE.bytes, values.count * LARGE.bytesEach))
      this.#largeAt = now;
  }

  onAnswer(log: string, acceptor: number): void {
    const acceptors = this.#unanswered.get(log)?.acceptors ?? 0;
    if ((acceptors & (1 << acceptor)) !== 0) this.#unanswered.delete(log);
  }

  onDown(acceptor: number): void {
    this.#answering &= ~(1 << acceptor);
    for (const log of this.#unanswered.keys()) this.onAnswer(log, acceptor);
  }

  /** Answers for a log that was ended do not reach the learner. */
  onEnded(log: string): void {
    this.#unanswered.delete(log);
  }

  onTick(now: number): void {
    for (const [log, { at }] of this.#unanswered) {
      if (now - at < this.#answerMs) return;
      this.#unanswered.delete(log);
      for (const [acceptor, receivedAt] of this.#receivedAt) if (receivedAt <= at) this.#answering &= ~(1 << acceptor);
    }
  }

  #isNarrow(now: number): boolean {
    return now - this.#largeAt < this.#answerMs / 2;
  }
}
