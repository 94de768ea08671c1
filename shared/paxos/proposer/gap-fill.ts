/**
 * Handles a learner's request to finish slots that have votes, but too few to show what is chosen. If the log has a
 * leader, the request goes to that leader (`LeaderGapFill`). Otherwise a Basic Paxos round gets the slots chosen.
 */
import type { FromAcceptor } from '../messages.ts';
import type { Finish } from '../peers.ts';
import { deliver } from './attempt.ts';
import type { Election } from './election.ts';
import { Round } from './round.ts';
import type { Context } from './context.ts';

/** Maximum number of slots that one round finishes, and of rounds that run at the same time. */
const SLOTS_MAX = 1_000;
const ROUNDS_MAX = 16;

export class GapFill {
  readonly #ctx: Context;
  readonly #election: Election;
  /** The running round of each log. */
  readonly #rounds = new Map<string, Round>();

  constructor(ctx: Context, election: Election) {
    this.#ctx = ctx;
    this.#election = election;
  }

  /**
   * Finishes slots of a log that this proposer does not lead, or passes the request to the log's leader. `isBusy` means
   * that this proposer has another attempt running in the log, which a new round would preempt.
   */
  finish({ log, from, to }: Finish, isBusy: boolean): void {
    const other = this.#election.ledBy(log);
    if (other !== undefined) return this.#hand(other, { kind: 'finish', log, from, to });
    if (isBusy || this.#rounds.has(log) || this.#rounds.size >= ROUNDS_MAX) return;
    const end = Math.min(to, from + SLOTS_MAX);
    this.#rounds.set(log, new Round(this.#ctx, log, { kind: 'finish', from, to: end }, from));
  }

  #hand(leader: number, finish: Finish): void {
    this.#ctx.out.push({ kind: 'to-peer', to: leader, message: finish });
  }

  /** Handles an acceptor's reply. Returns false if the reply is not for one of these rounds. */
  onAcceptor(acceptor: number, message: FromAcceptor): boolean {
    const round = this.#rounds.get(message.log);
    if (round === undefined || !deliver(round, acceptor, message)) return false;
    this.#settle(round);
    return true;
  }

  onTick(): void {
    const { now, options } = this.#ctx;
    for (const [log, round] of this.#rounds) {
      if (now - round.since > 10 * options.timeoutMs) {
        this.#rounds.delete(log);
        continue;
      }
      round.onTick();
      this.#settle(round);
    }
  }

  #settle({ log, task, result }: Round): void {
    if (result === undefined) return;
    this.#rounds.delete(log);
    if (result.kind === 'led' && task.kind === 'finish')
      this.#hand(result.leader, { kind: 'finish', log, from: task.from, to: task.to });
  }

  clear(): void {
    this.#rounds.clear();
  }

  drop(log: string): void {
    this.#rounds.delete(log);
  }
}
