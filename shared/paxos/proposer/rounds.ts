/**
 * Which round a proposer uses next in a log. Each log has rounds of its own, because a round that was heard of in one
 * log says nothing about another. No start of a proposer uses a round of a log twice (R2).
 */
import { LIMITS } from '../../base/limits.ts';
import type { Ballot } from '../ballot.ts';

/** The last round that this start used in each log, whether or not the log is known to anything else here. */
export class Rounds {
  readonly #last = new Map<string, number>();
  /** Logs that are not in the map used no round above this one. */
  #forgotten = 0;
  readonly #logsMax: number;

  /** More logs than `logsMax` are not kept one by one. Default: as many as a cluster has. */
  constructor(logsMax: number = LIMITS.logsMax) {
    this.#logsMax = logsMax;
  }

  /** The last round used in the log, or one that is not below it. */
  last(log: string): number {
    return this.#last.get(log) ?? this.#forgotten;
  }

  /** Takes a round above the given one, and above all that were used in the log. */
  next(log: string, above: number): number {
    const round = Math.max(above, this.last(log)) + 1;
    this.#last.set(log, round);
    if (this.#last.size > this.#logsMax) this.#forget();
    return round;
  }

  /** Forgets the half of the logs with the lowest rounds. Unknown logs begin above these, which skips a few numbers. */
  #forget(): void {
    const rounds = Float64Array.from(this.#last.values()).sort();
    this.#forgotten = rounds[rounds.length >> 1] ?? 0;
    for (const [log, round] of this.#last) if (round <= this.#forgotten) this.#last.delete(log);
  }

  /** Logs that are kept one by one. */
  get size(): number {
    return this.#last.size;
  }
}

/** The greatest round that others have named in one log. The next ballot there must exceed it. */
export class HighestRound {
  greatest = 0;

  observe({ round }: Ballot): void {
    // Above the limit all rounds are refused alike. The round after a far greater one would fit in no message.
    this.greatest = Math.max(this.greatest, Math.min(round, LIMITS.roundMax));
  }
}
