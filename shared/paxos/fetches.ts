/**
 * Holds back a learner's requests while large values fill its streams (R14).
 *
 * Votes that look missing then mostly wait behind those values. Every request brings their values once more, which delays more logs, and
 * these ask as well. So only a few requests may be unanswered, and none is repeated: the answers set the pace.
 */

import type { Batch } from '../base/batch.ts';

/** A message with more bytes of values, in all or for each, shows that the streams may be full, for so many milliseconds. */
const LARGE = { bytes: 64 * 1024, bytesEach: 2 * 1024, ms: 2_000 };
/** How many logs may wait for an answer then. */
const UNANSWERED_MAX = 4;
/** An acceptor may drop a request or its answer. One that has taken so long counts as lost. Milliseconds. */
const ANSWER_MS = 4_000;

export class Fetches {
  /** By log, the oldest first. `acceptors`: the positions of those that were asked for values, as bits. */
  readonly #unanswered = new Map<string, { readonly acceptors: number; readonly at: number }>();
  #largeAt = -Infinity;

  onValues({ bytes, count }: Batch, now: number): void {
    if (bytes.length > Math.min(LARGE.bytes, count * LARGE.bytesEach)) this.#largeAt = now;
  }

  onAsked(log: string, acceptors: number, now: number): void {
    this.#unanswered.delete(log);
    this.#unanswered.set(log, { acceptors, at: now });
  }

  onAnswer(log: string, acceptor: number): void {
    const acceptors = this.#unanswered.get(log)?.acceptors ?? 0;
    if ((acceptors & (1 << acceptor)) !== 0) this.#unanswered.delete(log);
  }

  onDown(acceptor: number): void {
    for (const log of this.#unanswered.keys()) this.onAnswer(log, acceptor);
  }

  onTick(now: number): void {
    for (const [log, { at }] of this.#unanswered) {
      if (now - at < ANSWER_MS) return;
      this.#unanswered.delete(log);
    }
  }

  mayAsk(log: string, now: number): boolean {
    if (now - this.#largeAt >= LARGE.ms) return true;
    return this.#unanswered.size < UNANSWERED_MAX && !this.#unanswered.has(log);
  }
}
