/**
 * Allocates the round numbers of a proposer's ballots. Each log counts its rounds separately, because a round seen in
 * one log is irrelevant to another. An incarnation never uses a round twice in a log (R2).
 */
import { LIMITS } from '#shared/base/limits.ts';
import type { Ballot } from '../ballot.ts';

/**
 * The last round that this incarnation has used in each log. It is kept even after all other state of the log is
 * dropped.
 */
export class Rounds {
  readonly #last = new Map<string, number>();
  /** An upper bound on the rounds used in all logs that are not in `#last`. */
  #forgotten = 0;
  readonly #logsMax: number;

  /** At most `logsMax` logs are tracked individually. The default is the limit on logs in a cluster. */
  constructor(logsMax: number = LIMITS.logsMax) {
    this.#logsMax = logsMax;
  }

  /** Returns the last round used in the log, or an upper bound on it. */
  last(log: string): number {
    return this.#last.get(log) ?? this.#forgotten;
  }

  /** Allocates a round that is higher than `above` and than every round used in the log. */
  next(log: string, above: number): number {
    const round = Math.max(above, this.last(log)) + 1;
    this.#last.set(log, round);
    if (this.#last.size > this.#logsMax) this.#forget();
    return round;
  }

  /**
   * Forgets the half of the logs with the lowest rounds. Untracked logs then start above all of those rounds, which
   * only skips some numbers.
   */
  #forget(): void {
    const rounds = Float64Array.from(this.#last.values()).sort();
    this.#forgotten = rounds[rounds.length >> 1] ?? 0;
    for (const [log, round] of this.#last) if (round <= this.#forgotten) this.#last.delete(log);
  }

  /** The number of logs that are tracked individually. */
  get size(): number {
    return this.#last.size;
  }
}

/** The highest round that other members have reported for one log. The next ballot in that log must exceed it. */
export class HighestRound {
  greatest = 0;

  observe({ round }: Ballot): void {
    // Cap the round at the limit. Acceptors reject all higher rounds anyway, and a far higher number could not be
    // encoded in a message.
    this.greatest = Math.max(this.greatest, Math.min(round, LIMITS.roundMax));
  }
}
