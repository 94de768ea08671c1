/**
 * Leadership that moves to another proposer because people want it: an operator moves one log, or this proposer hands
 * over all of them, because it shuts down or another zone is preferred. Either way the leader first finishes what is in
 * flight, then resigns, then tells its successor.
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

/** A leader keeps a log for this long before it yields. If the preferred proposer fails to take over, writes then go on between its attempts. */
const YIELD_AFTER_MS = 5_000;

export class Moves {
  readonly #ctx: Context;
  readonly #election: Election;
  readonly #proposers: LogProposers;
  readonly #routing: Routing;
  /** By log. */
  readonly #moves = new Map<string, Move>();
  #isDrained = false;

  constructor(ctx: Context, election: Election, proposers: LogProposers, routing: Routing) {
    this.#ctx = ctx;
    this.#election = election;
    this.#proposers = proposers;
    this.#routing = routing;
  }

  /** An operator moves a log. The answer comes once the other proposer leads it. */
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

  /** This proposer shuts down: it hands over what it leads, and says so when nothing is left. */
  drain(): void {
    if (this.#ctx.isDraining) return;
    this.#ctx.isDraining = true;
    for (const leader of this.#proposers.all()) {
      leader.candidacy.respectGrace();
      if (leader.isLeading) this.#proposers.touch(leader);
    }
  }

  // ── at the end of a turn ───────────────────────────────────────────────────────────────────────────────────────────

  /** While this proposer shuts down: has leaders resign as soon as they may. */
  startResigning(): void {
    if (this.#ctx.isDraining) this.#resignAll(Infinity);
  }

  /** Call it at each tick. Leaders return to the preferred zone once a proposer there is able to lead. */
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

  /** Resigns from a log that is to move, once nothing is in flight, and tells the next leader. */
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

  /** The log was ended, and nobody will lead it. */
  end(log: string): void {
    const move = this.#moves.get(log);
    this.#moves.delete(log);
    if (move !== undefined) this.#refuse(move.token, log, { kind: 'log-ended' });
  }

  /** The log was lost to another proposer before it could be handed over, or nobody could be elected after this one. */
  #onStays({ log, candidacy, isLeading }: LogProposer, { token }: Move): void {
    this.#moves.delete(log);
    if (isLeading) this.#refuse(token, log, { kind: 'no-successor' }, this.#ctx.self.proposer);
    else this.#refuse(token, log, { kind: 'lost-before-move' }, candidacy.leader);
  }

  /** Answers operators whose log has its new leader, or has none in time; says when the shutdown is complete. */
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

  /** A move that took too long may still happen; all others were refused before anything was done. */
  #refuse(token: number, log: string, cause: Cause, leader?: number): void {
    const outcome = cause.kind === 'move-late' ? 'unknown' : 'none';
    this.#ctx.out.push({ kind: 'answer', token, answer: { ...refusal(this.#ctx, log, cause, leader), outcome } });
  }
}
