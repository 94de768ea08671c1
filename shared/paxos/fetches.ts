/**
 * Flow control for a learner's requests for missing values (R14). Only a limited number of logs may wait for a reply,
 * so the replies set the pace.
 *
 * The window shrinks while large values are arriving. Votes that seem to be missing are then mostly queued behind those
 * values. Each request would transfer them once more and delay other logs, which would then send requests too.
 */
import type { Batch } from '#shared/base/batch.ts';
import { SMALL_VALUE_BYTES } from '#shared/base/limits.ts';

/** Maximum number of logs that may wait for a reply. */
export const FETCHES_MAX = 64;
/**
 * How many logs may wait for a reply, normally and while large values arrive. The rest of `FETCHES_MAX` above `usual`
 * is reserved for logs that a reader waits for.
 */
const WINDOW = { usual: 48, large: 4 };
/** A message is large if its values exceed `bytes` in total or `bytesEach` on average. */
const LARGE = { bytes: 64 * 1024, bytesEach: SMALL_VALUE_BYTES };

export class FetchWindow {
  readonly #answerMs: number;
  /**
   * The pending request of each log, oldest first. `acceptors` is the bit mask of the acceptors that were asked for
   * values.
   */
  readonly #unanswered = new Map<string, { readonly acceptors: number; readonly at: number }>();
  /**
   * Bit mask of the acceptors that are expected to reply. A request to other acceptors takes no place in the window;
   * the log only moves on to asking learners.
   */
  #answering = 0;
  /** When the last message from each acceptor arrived, by position. */
  readonly #receivedAt = new Map<number, number>();
  #largeAt = -Infinity;

  /** A request counts as lost after `answerMs` milliseconds without a reply. */
  constructor(answerMs: number) {
    this.#answerMs = answerMs;
  }

  hasCapacity(isWanted: boolean, now: number): boolean {
    const usual = isWanted ? FETCHES_MAX : WINDOW.usual;
    return this.#unanswered.size < (this.#isNarrow(now) ? WINDOW.large : usual);
  }

  /**
   * Whether the log must wait for the reply to its last request instead of repeating it. This applies only while large
   * values arrive.
   */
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

  /** Frees the place of an ended log in the window, because replies for that log no longer reach the learner. */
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
