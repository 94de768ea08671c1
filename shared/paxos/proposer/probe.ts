/**
 * A health check of the acceptors: the proposer periodically gets a no-op chosen in a log of its own, to show that a
 * quorum works.
 */
import { probeLog } from '#shared/base/limits.ts';
import type { FromAcceptor } from '../messages.ts';
import { deliver } from './attempt.ts';
import { isReachable, note, type Context } from './context.ts';
import { Round } from './round.ts';

/**
 * The number of consecutive failed probes that makes a proposer unready; a single one may just be late. Probes detect
 * acceptors that are connected but do not reply, for example because their disks hang.
 */
export const FAILED_PROBES_MAX = 2;

export class Probe {
  readonly #ctx: Context;
  #log: string;
  /**
   * The number of this proposer's probe logs that were ended. A proposer stores nothing, so it rediscovers this after
   * each restart.
   */
  #ended = 0;
  #round: Round | undefined;
  #next = 0;
  /** When the next round begins. The first one waits for a random part of the interval. */
  #at: number | undefined;
  /**
   * Bit masks of the acceptors that have promised or voted in this round, and of those that have no space for the probe
   * log.
   */
  #answers = { willing: 0, full: 0 };
  /** The number of consecutive rounds that no quorum answered in time. */
  failures = 0;

  constructor(ctx: Context) {
    this.#ctx = ctx;
    this.#log = probeLog(ctx.self.proposer, 0);
  }

  /** Whether a round is under way in the log. */
  has(log: string): boolean {
    return log === this.#log && this.#round !== undefined;
  }

  /** Handles an acceptor's reply. Returns false if the reply is not for the probe. */
  onAcceptor(acceptor: number, message: FromAcceptor): boolean {
    if (this.#round === undefined || message.log !== this.#log || !deliver(this.#round, acceptor, message))
      return false;
    if (message.kind !== 'rejected') this.#answers.willing |= 1 << acceptor;
    else if (message.reason === 'space' || message.reason === 'logs') this.#answers.full |= 1 << acceptor;
    this.#settle(this.#round);
    return true;
  }

  /** Checks the round after an event, and records its result if it has one. */
  #settle(round: Round): void {
    if (round.result === undefined) return;
    this.#round = undefined;
    // A round that ends in rejections also resets the count: the acceptors do reply, and may have space for other logs.
    this.failures = 0;
    if (round.result.kind !== 'chosen') return;
    this.#next = round.result.from + round.result.batch.count;
    this.#note('chosen', round);
  }

  /** Abandons the current round after a change of configuration, and probes the new acceptors at the next tick. */
  clear(): void {
    this.#round = undefined;
    this.#at = this.#ctx.now;
  }

  /** Abandons the round if the probe log is stopped or ended. Failures in such a log show nothing about the quorum. */
  drop(log: string): void {
    if (log !== this.#log) return;
    this.#round = undefined;
    this.failures = 0;
  }

  /**
   * Moves on to a new probe log after an operator has ended the current one, for example because it was damaged or
   * full.
   */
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
      // The proposer may now be unready. Probe again without a pause, so that it becomes ready as soon as a quorum
      // replies.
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
    // With one acceptor down, a single rejection for lack of space makes the round time out. That is no failure if a
    // quorum has replied.
    const isAnswered = full !== 0 && isReachable(this.#ctx.quorum, 1, ~(willing | full));
    this.failures = outcome === 'chosen' || isAnswered ? 0 : this.failures + 1;
    note(this.#ctx, { kind: 'probe', outcome, ms: this.#ctx.now - since });
  }
}
