/**
 * Planned transfers of leadership. Either an operator moves one log, or this proposer hands over all its logs because
 * it is shutting down or another zone is preferred. In each case the leader finishes what is in flight, resigns, and
 * then asks its successor to take over.
 */
import type { Ballot } from '../ballot.ts';
import type { Cause } from './causes.ts';
import type { Election } from './election.ts';
import type { LogProposer } from './log-proposer.ts';
import type { LogProposers } from './log-proposers.ts';
import { refusal } from './proposals.ts';
import type { Routing } from './routing.ts';
import type { Context, ProposerEvent } from './context.ts';

interface Move {
  readonly token: number;
  readonly to: number;
  readonly until: number;
  isHandedOver: boolean;
}

/**
 * Minimum milliseconds that a leader keeps a log before it yields to the preferred zone. If the preferred proposer
 * keeps failing to take over, writes can proceed between its attempts.
 */
const YIELD_AFTER_MS = 5_000;

export class Moves {
  readonly #ctx: Context;
  readonly #election: Election;
  readonly #proposers: LogProposers;
  readonly #routing: Routing;
  /** The operator's pending move for each log. */
  readonly #moves = new Map<string, Move>();
  #isDrained = false;

  constructor(ctx: Context, election: Election, proposers: LogProposers, routing: Routing) {
    this.#ctx = ctx;
    this.#election = election;
    this.#proposers = proposers;
    this.#routing = routing;
  }

  /** Starts an operator's move of a log. The operator gets the answer once the target proposer leads the log. */
  move({ token, log, to }: ProposerEvent & { kind: 'move' }): void {
    const { self, options, now } = this.#ctx;
    const leader = this.#proposers.of(log);
    if (!this.#election.isAlive(to)) return this.#refuse(token, log, { kind: 'move-to-unreachable', proposer: to });
    if (to === self.proposer && leader.isLeading) return this.#confirm(token, to, leader.ballot);
    const other = this.#election.ledBy(log) ?? leader.candidacy.leader;
    if (!leader.isLeading && other !== undefined && other !== to && this.#election.isAlive(other))
      return this.#refuse(token, log, { kind: 'move-at-follower', proposer: other }, other);
    const before = this.#moves.get(log);
    if (before !== undefined) return this.#refuse(token, log, { kind: 'move-in-progress', proposer: before.to });
    this.#moves.set(log, { token, to, until: now + 4 * options.timeoutMs, isHandedOver: !leader.isLeading });
    if (leader.isLeading) leader.askToResign();
    else if (to === self.proposer) this.#routing.takeOver(leader, 'an operator moved the log here');
    else this.#handOver(log, to);
    this.#proposers.touch(leader);
  }

  #handOver(log: string, to: number): void {
    this.#ctx.out.push({ kind: 'to-peer', to, message: { kind: 'take-over', log } });
  }

  /** Starts the shutdown: all led logs are handed over, and the `drained` effect follows when nothing is left. */
  drain(): void {
    if (this.#ctx.isDraining) return;
    this.#ctx.isDraining = true;
    for (const leader of this.#proposers.all()) {
      leader.candidacy.respectGrace();
      if (leader.isLeading) this.#proposers.touch(leader);
    }
  }

  // ── at the end of a turn ───────────────────────────────────────────────────────────────────────────────────────────

  /** During a shutdown, starts resigning from each log as soon as that is allowed. */
  startResigning(): void {
    if (this.#ctx.isDraining) this.#resignAll(Infinity);
  }

  /**
   * Starts resigning from all logs if a proposer in the preferred zone is able to lead and this one is not preferred.
   * Call it at each tick.
   */
  yieldToPreferred(): void {
    if (this.#election.isOutranked) this.#resignAll(this.#ctx.now - YIELD_AFTER_MS);
  }

  #resignAll(electedBefore: number): void {
    for (const leader of this.#proposers.all()) {
      if (!leader.isServing || (leader.since ?? 0) > electedBefore || !this.#proposers.mayResign(leader.log)) continue;
      leader.startResigning();
      this.#proposers.touch(leader);
    }
  }

  /** Completes a resignation once nothing is in flight, and asks the successor to take over. */
  resign(leader: LogProposer): void {
    const { log } = leader;
    const move = this.#moves.get(log);
    if (leader.isAskedToResign) return;
    if (!leader.isResigning) {
      if (move?.isHandedOver === false) this.#onStays(leader, move);
      return;
    }
    const to = move?.to ?? this.#election.first(log, 'self');
    const { isDraining, now, options } = this.#ctx;
    const why =
      move !== undefined ? 'an operator moved the log' : isDraining ? 'shutting down' : 'another zone is preferred';
    if (!leader.tryResign(why)) return;
    leader.candidacy.follow(to);
    if (move !== undefined) {
      move.isHandedOver = true;
      leader.candidacy.handOver(move.to, move.until);
    } else if (to !== undefined && !isDraining) leader.candidacy.handOver(to, now + 4 * options.timeoutMs);
    if (to !== undefined) this.#handOver(log, to);
    this.#proposers.touch(leader);
  }

  /** Refuses the pending move of a log that was ended. */
  end(log: string): void {
    const move = this.#moves.get(log);
    this.#moves.delete(log);
    if (move !== undefined) this.#refuse(move.token, log, { kind: 'log-ended' });
  }

  /**
   * Refuses a move that cannot proceed: either no successor could be elected, or this proposer lost the log before
   * handing it over.
   */
  #onStays({ log, candidacy, isLeading }: LogProposer, { token }: Move): void {
    this.#moves.delete(log);
    if (isLeading) this.#refuse(token, log, { kind: 'no-successor' }, this.#ctx.self.proposer);
    else this.#refuse(token, log, { kind: 'lost-before-move' }, candidacy.leader);
  }

  /** Answers the moves that have completed or timed out, and emits `drained` when a shutdown is complete. */
  endTurn(): void {
    for (const [log, { token, to, until, isHandedOver }] of this.#moves) {
      const isHere = to === this.#ctx.self.proposer;
      const ballot = isHere ? this.#proposers.find(log)?.ballot : this.#election.ballotOf(to, log);
      const isMoved = isHandedOver && ballot !== undefined;
      if (!isMoved && this.#ctx.now < until) continue;
      this.#moves.delete(log);
      if (isMoved) this.#confirm(token, to, ballot);
      else this.#refuse(token, log, { kind: 'move-late', proposer: to });
    }
    if (!this.#ctx.isDraining || this.#isDrained || this.#ctx.pending.size > 0) return;
    for (const leader of this.#proposers.all()) if (leader.isLeading) return;
    this.#isDrained = true;
    this.#ctx.out.push({ kind: 'drained' });
  }

  #confirm(token: number, leader: number, ballot: Ballot | undefined): void {
    this.#ctx.out.push({
      kind: 'answer',
      token,
      answer: { kind: 'chosen', slot: 0, ballot, entry: undefined, leader },
    });
  }

  /**
   * Refuses a move. The outcome is unknown for a move that timed out, which may still happen. Other refusals have no
   * effect.
   */
  #refuse(token: number, log: string, cause: Cause, leader?: number): void {
    const outcome = cause.kind === 'move-late' ? 'unknown' : 'none';
    this.#ctx.out.push({ kind: 'answer', token, answer: { ...refusal(this.#ctx, log, cause, leader), outcome } });
  }
}
