/**
 * Holds back a learner's requests while large values fill its streams (R14).
 *
 * Votes that look missing then mostly wait behind those values. Every request brings their values once more, which delays more logs, and
 * these ask as well. So only a few requests may be unanswered, and none is repeated: the answers set the pace.
 */

import type { Batch } from '../base/batch.ts';
import { SMALL_VALUE_BYTES } from '../base/limits.ts';
import { ANSWER_MS, Places } from './places.ts';
import type { QuorumSystem } from './quorum/quorum.ts';

/** A message with more bytes of values, in all or for each, shows that the streams may be full, for so many milliseconds. */
const LARGE = { bytes: 64 * 1024, bytesEach: SMALL_VALUE_BYTES, ms: 2_000 };
/** How many logs may wait for an answer then. */
const UNANSWERED_MAX = 4;

/** R14: a tick looks at so many logs that are behind. If there are more, these go to the end of the line. */
const IN_LINE_MAX = 2_000;

export class Fetches {
  readonly places: Places;
  /** By log, the oldest first. `acceptors`: the positions of those that were asked for values, as bits. */
  readonly #unanswered = new Map<string, { readonly acceptors: number; readonly at: number }>();
  /** Logs that somebody waits for. Each asks once before the others, of which there may be hundreds. */
  readonly #wanted = new Set<string>();
  /** The same after their first requests have failed. Perhaps no member can help them, so only one goes ahead in a tick, and never two in a row. */
  readonly #wantedAgain = new Set<string>();
  #isTurnOfOthers = false;
  #largeAt = -Infinity;

  constructor(quorum: QuorumSystem) {
    this.places = new Places(quorum);
  }

  onValues({ bytes, count }: Batch, now: number): void {
    if (bytes.length > Math.min(LARGE.bytes, count * LARGE.bytesEach)) this.#largeAt = now;
  }

  onWanted(log: string, hasFailed: boolean): void {
    (hasFailed ? this.#wantedAgain : this.#wanted).add(log);
  }

  /** A log from `inLine` is about to ask. */
  onTurn(log: string): void {
    if (!this.#wanted.has(log)) this.#isTurnOfOthers = this.#wantedAgain.delete(log);
  }

  /** Some places are kept for the first requests of logs that somebody waits for. `heard`: positions of acceptors, as bits. */
  hasPlace(log: string, heard: number): boolean {
    return this.#wanted.has(log) || this.places.isFree(heard);
  }

  /** The logs that are `behind`, in the order in which they may ask. Those that are added meanwhile wait for the next time. */
  *inLine<Log>(behind: Set<Log>, byName: ReadonlyMap<string, Log>): IterableIterator<Log> {
    for (const name of this.#wanted) {
      const log = byName.get(name);
      if (log !== undefined && behind.has(log)) yield log;
      else this.#wanted.delete(name);
    }
    for (const name of this.#wantedAgain) {
      const log = byName.get(name);
      if (log === undefined || !behind.has(log)) this.#wantedAgain.delete(name);
      else if (this.#isTurnOfOthers) break;
      else yield log;
    }
    const isLong = behind.size > IN_LINE_MAX;
    let left = Math.min(behind.size, IN_LINE_MAX);
    for (const log of behind) {
      if (left-- === 0) return;
      yield log;
      // Only for a log that the caller has passed: one at which it stops keeps its place.
      if (isLong && behind.delete(log)) behind.add(log);
    }
  }

  onAsked(log: string, acceptors: number, now: number): void {
    this.#wanted.delete(log);
    this.#unanswered.delete(log);
    this.#unanswered.set(log, { acceptors, at: now });
  }

  onAnswer(log: string, acceptor: number): void {
    this.places.onAnswer(log, acceptor);
    const acceptors = this.#unanswered.get(log)?.acceptors ?? 0;
    if ((acceptors & (1 << acceptor)) !== 0) this.#unanswered.delete(log);
  }

  onDown(acceptor: number): void {
    this.places.onDown(acceptor);
    for (const log of this.#unanswered.keys()) this.onAnswer(log, acceptor);
  }

  onTick(now: number): void {
    this.places.onTick(now);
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
