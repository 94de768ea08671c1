/**
 * Which round a proposer uses next in a log. Each log has rounds of its own, because a round that was heard of in one log says nothing
 * about another. No start of a proposer uses a round of a log twice in one configuration (R2).
 */
import { LIMITS } from '../../base/limits.ts';
import type { Ballot } from '../ballot.ts';
import type { Rejected } from '../messages.ts';
import type { QuorumSystem } from '../quorum/quorum.ts';

/** The most rounds that a proposer skips at once, well below what acceptors accept. Rounds up to this are reached in one step. */
const NEAR = LIMITS.roundsAheadMax / 2;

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

  /**
   * A newer configuration begins, in which no ballot of this start was ever used (R17). Its acceptors begin each log at round 1, and would
   * need a second for each step to a far round. So those logs begin again here, too.
   */
  beginConfiguration(): void {
    for (const [log, round] of this.#last) if (round > NEAR) this.#last.delete(log);
    if (this.#forgotten > NEAR) this.#forgotten = 0;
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

/** Ballots in a row that wait for a lagging acceptor. It may never rise, for example if its journal is full. */
const WAITS_MAX = 8;

/** The rounds that acceptors named in one log. They tell above which round a quorum can promise. */
export class HeardRounds {
  readonly #quorum: QuorumSystem;
  /** By position: the greatest round that the acceptor named, if it is above `NEAR`. */
  readonly #named: number[];
  /** The greatest round that any acceptor named. */
  #greatest = 0;
  /** The greatest round that a peer named. */
  #hint = 0;
  /** The greatest round of an acceptor that has refused a ballot as too far ahead since the last call of `above`. */
  #lagging = -Infinity;
  #waits = 0;

  constructor(quorum: QuorumSystem) {
    this.#quorum = quorum;
    this.#named = new Array<number>(quorum.size).fill(0);
  }

  /** The acceptor promised this ballot or voted at it. */
  hear(acceptor: number, { round }: Ballot): void {
    // Above the limit all rounds are refused alike. The round after a far greater one would fit in no message.
    if (round > NEAR) this.#named[acceptor] = Math.max(this.#named[acceptor] ?? 0, Math.min(round, LIMITS.roundMax));
    this.#greatest = Math.max(this.#greatest, round);
  }

  /** The acceptor refused a ballot of this proposer. */
  hearRefusal(acceptor: number, { reason, promised }: Rejected): void {
    if (reason === 'round') this.#lagging = Math.max(this.#lagging, promised.round);
    this.hear(acceptor, promised);
  }

  /** Another proposer led at this round: a hint. It counts only if it is near, since it may be from the configuration before. */
  learn(round: number): void {
    this.#hint = Math.max(this.#hint, round);
  }

  /**
   * The round that the next ballot must exceed: the greatest that was named, if it is near. A round far above the others is approached
   * in steps, since acceptors refuse to skip so many at once. So one acceptor with an absurd round cannot block the log for the others.
   * Acceptors pace large rises, so the steps are rare while the ballot is closer to a lagging acceptor than to that round.
   * Call it once for each ballot.
   */
  above(last: number): number {
    const base = Math.max(last, this.#needed());
    if (this.#hint <= base + NEAR) this.#greatest = Math.max(this.#greatest, this.#hint);
    const waits = this.#waits < WAITS_MAX && this.#greatest - base > Math.max(NEAR, base - this.#lagging);
    this.#waits = waits ? this.#waits + 1 : 0;
    this.#lagging = -Infinity;
    return waits ? base : Math.max(base, Math.min(this.#greatest, base + NEAR));
  }

  /** No quorum can promise a ballot of this round or below, whatever the other acceptors say. */
  #needed(): number {
    const everybody = (1 << this.#quorum.size) - 1;
    const rising = [0, ...this.#named].sort((a, b) => a - b);
    const needed = rising.find((round) => {
      const higher = this.#named.reduce((set, named, acceptor) => (named > round ? set | (1 << acceptor) : set), 0);
      return this.#quorum.isPhase1(everybody & ~higher) && this.#quorum.isPhase2(everybody & ~higher);
    });
    return needed ?? 0;
  }
}
