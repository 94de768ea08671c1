/**
 * Shows that a quorum works: has a no-op chosen from time to time, in a log in which only this proposer begins rounds
 * of its own accord.
 */
import { probeLog } from '../../base/limits.ts';
import type { FromAcceptor } from '../messages.ts';
import { deliver } from './attempt.ts';
import { isReachable, note, type Context } from './context.ts';
import { Round } from './round.ts';

/** Acceptors that are connected and do not answer, as with disks that hang, are found by probes. One may be late. */
export const FAILED_PROBES_MAX = 2;

export class Probe {
  readonly #ctx: Context;
  #log: string;
  /** How many of its logs were ended. A proposer stores nothing, so each start finds that out anew. */
  #ended = 0;
  #round: Round | undefined;
  #next = 0;
  /** When the next round begins. The first one waits for a random part of the interval. */
  #at: number | undefined;
  /** The acceptors that have promised or voted in this round, and those that have no space for its log, as bits. */
  #answers = { willing: 0, full: 0 };
  /** Rounds in a row that no quorum answered in time. */
  failures = 0;

  constructor(ctx: Context) {
    this.#ctx = ctx;
    this.#log = probeLog(ctx.self.proposer, 0);
  }

  /** Whether a round is under way in the log. */
  has(log: string): boolean {
    return log === this.#log && this.#round !== undefined;
  }

  /** False when the answer is not for the probe. */
  onAcceptor(acceptor: number, message: FromAcceptor): boolean {
    if (this.#round === undefined || message.log !== this.#log || !deliver(this.#round, acceptor, message))
      return false;
    if (message.kind !== 'rejected') this.#answers.willing |= 1 << acceptor;
    else if (message.reason === 'space' || message.reason === 'logs') this.#answers.full |= 1 << acceptor;
    this.#settle(this.#round);
    return true;
  }

  /** Looks at what became of the round, after it may have moved. */
  #settle(round: Round): void {
    if (round.result === undefined) return;
    this.#round = undefined;
    // Refusals that rule a quorum out are an answer, too: the acceptors may have space for other logs.
    this.failures = 0;
    if (round.result.kind !== 'chosen') return;
    this.#next = round.result.from + round.result.batch.count;
    this.#note('chosen', round);
  }

  /** The next round begins at once: failures so far say nothing about other acceptors. */
  clear(): void {
    this.#round = undefined;
    this.#at = this.#ctx.now;
  }

  /** The log is stopped or ended, so its rounds say nothing about the quorum. */
  drop(log: string): void {
    if (log !== this.#log) return;
    this.#round = undefined;
    this.failures = 0;
  }

  /** An operator ends a log of probes that is damaged or full. They go on in the next one. */
  onEnded(log: string): void {
    if (log !== this.#log) return;
    this.#log = probeLog(this.#ctx.self.proposer, ++this.#ended);
    this.#next = 0;
    this.clear();
  }

  onTick(): void {
    const { now, options, random, isDraining } = this.#ctx;
    this.#at ??= now + random * options.probeMs;
    if (this.#round !== undefined) {
      const round = this.#round;
      round.onTick();
      if (now - round.since <= options.probeMs / 2) return this.#settle(round);
      this.#note('timeout', round);
      this.#round = undefined;
      // This many failures can make the proposer unready. Without a pause, it is ready as soon as a quorum answers.
      if (this.failures >= FAILED_PROBES_MAX) this.#at = now;
      return;
    }
    if (now < this.#at || isDraining) return;
    this.#at = now + options.probeMs;
    this.#answers = { willing: 0, full: 0 };
    this.#round = new Round(this.#ctx, this.#log, { kind: 'probe' }, this.#next);
  }

  #note(outcome: 'chosen' | 'timeout', { since }: Round): void {
    const { willing, full } = this.#answers;
    // While another acceptor is away, one refusal is enough to keep the round waiting. It is an answer all the same.
    const isAnswered = full !== 0 && isReachable(this.#ctx.quorum, 1, ~(willing | full));
    this.failures = outcome === 'chosen' || isAnswered ? 0 : this.failures + 1;
    note(this.#ctx, { kind: 'probe', outcome, ms: this.#ctx.now - since });
  }
}
