/**
 * Basic Paxos: a ballot of its own for a few slots, without a leader. It sends Prepare to the acceptors, picks the
 * value when a phase-1 quorum has promised (R8), then sends Accept until a phase-2 quorum has voted. Duels between
 * proposers end by random waits that grow. Decrees use it (slot 0 of a log), the probe (the next slot of its own log),
 * and slots that nobody else finishes.
 */
import { Patience } from './patience.ts';
import { Batch } from '../../base/batch.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Attempt, AttemptResult } from './attempt.ts';
import { compareBallots, type Ballot } from '../ballot.ts';
import { BrokenLog, checkLog, checkNoConflict, roundsUsedUp, slotsUsedUp } from '../broken-log.ts';
import type { Accepted, Prepare, Promised, Rejected } from '../messages.ts';
import type { Protocol } from '../notes.ts';
import { Phase1 } from '../phase1.ts';
import { countVote, flightEnd, newFlights, transferMs, type Flight } from './flights.ts';
import { backoffMs, freshBallot, addPromisePage, isReachable, note, sendTo, type Context } from './context.ts';
import { HighestRound } from './rounds.ts';

/** What a round is for. */
export type Task =
  /**
   * One value for slot 0: that of a proposal that still waits when it is sent. The answer is whatever is chosen there.
   */
  | { readonly kind: 'decree'; readonly entry: () => Uint8Array }
  /** A no-op at the next slot of the log, which belongs to this proposer alone. */
  | { readonly kind: 'probe' }
  /** Every slot of [from, to) that has a vote at or above it, no-ops included. */
  | { readonly kind: 'finish'; readonly from: number; readonly to: number };

/**
 * Bytes of values after which a round takes no further slots: it has seconds only. The learner asks again for the rest.
 */
const BYTES_MAX = 4 * 1024 * 1024;

type Phase =
  | { readonly kind: 'waiting'; readonly until: number }
  | {
      readonly kind: 'preparing';
      readonly ballot: Ballot;
      readonly phase1: Phase1;
      readonly since: number;
      readonly patience: Patience;
      refused: number;
      full: number;
    }
  | {
      readonly kind: 'accepting';
      readonly ballot: Ballot;
      readonly flights: Flight[];
      readonly since: number;
      refused: number;
      full: number;
    };

export class Round implements Attempt {
  readonly log: string;
  readonly task: Task;
  readonly #ctx: Context;
  readonly #protocol: Protocol;
  #phase: Phase;
  readonly #highestRound = new HighestRound();
  /**
   * The slots of this round: fixed for a decree, cut short where large values are finished, moved up to the log's end
   * by the probe.
   */
  #from: number;
  #to: number;
  #tries = 0;
  #watermark = 0;
  readonly since: number;
  /** Set once, when the round is over. */
  result: AttemptResult | undefined;
  /** A value was sent in phase 2: the outcome is open until there is a result. */
  sent = false;

  constructor(ctx: Context, log: string, task: Task, from: number) {
    this.#ctx = ctx;
    this.log = log;
    this.task = task;
    this.#protocol = task.kind === 'decree' ? 'basic' : task.kind;
    this.#from = task.kind === 'finish' ? task.from : from;
    this.#to = task.kind === 'finish' ? task.to : from + 1;
    this.since = ctx.now;
    this.#phase = { kind: 'waiting', until: ctx.now };
    this.#prepare();
  }

  /** The ballot that it proposes at; undefined while it waits. */
  get ballot(): Ballot | undefined {
    return this.#phase.kind === 'waiting' ? undefined : this.#phase.ballot;
  }

  /** How many ballots it took so far. */
  get tries(): number {
    return this.#tries;
  }

  #prepare(): void {
    const ctx = this.#ctx;
    const ballot = freshBallot(ctx, this.log, this.#highestRound);
    this.#tries++;
    const phase1 = new Phase1(ballot, ctx.quorum, this.#from, false, this.#to);
    const patience = new Patience(ctx, phase1);
    this.#phase = { kind: 'preparing', ballot, phase1, since: ctx.now, patience, refused: 0, full: 0 };
    sendTo(ctx, undefined, this.#message(ballot, this.#from));
  }

  #message(ballot: Ballot, from: number): Prepare {
    return {
      kind: 'prepare',
      log: this.log,
      ballot,
      from,
      to: this.#to,
      purpose: this.task.kind === 'finish' ? 'finish' : 'decree',
      fromWatermark: false,
      override: false,
      ask: false,
    };
  }

  onPromised(acceptor: number, page: Promised): void {
    const phase = this.#phase;
    if (phase.kind !== 'preparing') return;
    note(this.#ctx, { kind: 'promise-rtt', acceptor, ms: this.#ctx.now - phase.patience.sentAt });
    const wasReached = phase.phase1.reached;
    const received = addPromisePage(this.#ctx, phase.phase1, acceptor, page);
    if (received.kind === 'more' || received.kind === 'counted') phase.patience.onProgress(acceptor);
    if (received.kind === 'more') {
      this.#to = phase.phase1.shorten(acceptor, BYTES_MAX);
      if (received.from < this.#to) return sendTo(this.#ctx, acceptor, this.#message(phase.ballot, received.from));
    }
    if (received.kind === 'higher') {
      this.#highestRound.observe(received.ballot);
      phase.refused |= 1 << acceptor;
      if (this.#awaitsAll || !this.#isReachable(phase.refused)) this.#backOff('rejected');
      return;
    }
    if (received.kind === 'ignored' || !phase.phase1.reached) return;
    if (!wasReached)
      note(this.#ctx, {
        kind: 'quorum',
        phase: 'prepare',
        protocol: this.#protocol,
        outcome: 'reached',
        log: this.log,
        ballot: phase.ballot,
        ms: this.#ctx.now - phase.since,
      });
    this.#pick(phase.phase1, phase.ballot, phase.refused | phase.full);
  }

  /** A quorum has promised, and `#pick` waits for the other acceptors. */
  get #awaitsAll(): boolean {
    return this.#phase.kind === 'preparing' && this.#phase.phase1.reached;
  }

  /**
   * A quorum has promised: find the value of every slot, then ask for votes. `refused`: the acceptors that refused this
   * ballot.
   */
  #pick(phase1: Phase1, ballot: Ballot, refused: number): void {
    const ctx = this.#ctx;
    this.#watermark = Math.max(this.#watermark, phase1.watermark);
    if (this.task.kind === 'probe' && phase1.watermark > this.#from) return this.#moveTo(phase1.watermark);
    if (this.#from < phase1.floor) {
      if (this.#to <= phase1.floor || this.task.kind !== 'finish')
        return this.#end({ kind: 'trimmed', floor: phase1.floor });
      this.#from = phase1.floor;
    }
    const all = phase1.choose(this.#from, this.#to);
    if (all.some((found) => found.batch === undefined && found.from < phase1.watermark)) {
      // R10: the slot is chosen, so it gets no new value. A higher ballot chose it after some of these promises, or a
      // disk went back. The other acceptors may have the vote. Where one will not say, the next ballot asks again.
      if (((refused | ctx.down) & ~phase1.promised) !== 0) this.#backOff('rejected');
      return;
    }
    const batches: Batch[] = [];
    for (const found of all) {
      const batch = found.batch ?? this.#fill(found.from, found.to, phase1);
      if (batch === undefined) break;
      batches.push(batch);
    }
    const flights = newFlights(ctx, ballot, this.#from, batches);
    if (flights.length === 0)
      return this.#end({
        kind: 'chosen',
        from: this.#from,
        batch: Batch.of([]),
        ballot,
        tries: this.#tries,
        path: 'classic',
      });
    this.#phase = { kind: 'accepting', ballot, flights, since: ctx.now, refused: 0, full: 0 };
    this.sent = true;
    for (const flight of flights) this.#accept(undefined, flight);
  }

  /**
   * The value of slots that phase 1 found free: a no-op below a voted slot; above all votes the own value, if there is
   * one.
   */
  #fill(from: number, to: number, phase1: Phase1): Batch | undefined {
    const below = Math.min(to, phase1.highest + 1) - from;
    if (below > 0) {
      note(this.#ctx, { kind: 'no-op', log: this.log, first: from, count: below });
      return Batch.of(new Array<Uint8Array>(below).fill(this.#ctx.noOp));
    }
    if (this.task.kind === 'finish') return undefined;
    return Batch.of([this.task.kind === 'decree' ? this.task.entry() : this.#ctx.noOp]);
  }

  #moveTo(slot: number): void {
    checkLog(slot < LIMITS.slotsMax, 'R10', () => slotsUsedUp(slot));
    this.#from = slot;
    this.#to = slot + 1;
    this.#prepare();
  }

  #accept(to: number | undefined, flight: Flight): void {
    sendTo(this.#ctx, to, {
      kind: 'accept',
      log: this.log,
      ballot: flight.ballot,
      first: flight.first,
      batch: flight.batch,
      watermark: this.#watermark,
    });
  }

  onAccepted(acceptor: number, message: Accepted): void {
    const phase = this.#phase;
    if (phase.kind !== 'accepting') return;
    countVote(this.#ctx, phase.flights, acceptor, message);
    if (phase.flights.every((flight) => this.#ctx.quorum.isPhase2(flight.voters)))
      this.#chosen(phase.ballot, phase.flights, phase.since);
  }

  #chosen(ballot: Ballot, flights: readonly Flight[], since: number): void {
    const ctx = this.#ctx;
    const last = flights[flights.length - 1];
    const end = last === undefined ? this.#from : flightEnd(last);
    const first = flights[0]?.first ?? end;
    note(ctx, {
      kind: 'quorum',
      phase: 'accept',
      protocol: this.#protocol,
      outcome: 'reached',
      log: this.log,
      ballot,
      first,
      count: end - first,
      ms: ctx.now - since,
    });
    // Only a round that joins the chosen prefix knows a new one.
    if (this.#from <= this.#watermark) this.#watermark = Math.max(this.#watermark, end);
    const chosen = { ballot, from: first, to: end };
    sendTo(ctx, undefined, { kind: 'tell', log: this.log, watermark: this.#watermark, chosen });
    this.#end({
      kind: 'chosen',
      from: this.#from,
      batch: Batch.concat(flights.map((f) => f.batch)),
      ballot,
      tries: this.#tries,
      path: 'classic',
    });
  }

  onRejected(acceptor: number, message: Rejected): void {
    const phase = this.#phase;
    if (phase.kind === 'waiting') return;
    this.#highestRound.observe(message.promised);
    this.#watermark = Math.max(this.#watermark, message.watermark, message.floor);
    switch (message.reason) {
      case 'led':
        return this.#end({ kind: 'led', leader: message.leader ?? 0, watermark: this.#watermark });
      case 'floor':
        if (this.task.kind === 'probe') return this.#moveTo(Math.max(message.watermark, message.floor, this.#from + 1));
        return this.#end({ kind: 'trimmed', floor: message.floor });
      case 'conflict':
        return checkNoConflict(message);
      case 'logs':
      case 'space':
        phase.full |= 1 << acceptor;
        if (!this.#isReachable(phase.full)) this.#end({ kind: 'refused', reason: message.reason });
        return;
      case 'round':
        throw new BrokenLog(`R1: ${roundsUsedUp()}`);
      case 'busy':
      case 'ahead':
      case 'not-open':
      case 'ended':
        return;
      case 'ballot':
        if (compareBallots(message.promised, phase.ballot) <= 0) return;
        phase.refused |= 1 << acceptor;
        if (this.#awaitsAll || !this.#isReachable(phase.refused | phase.full)) this.#backOff('rejected');
    }
  }

  #isReachable(excluded: number): boolean {
    return isReachable(this.#ctx.quorum, this.#phase.kind === 'accepting' ? 2 : 1, excluded);
  }

  #backOff(outcome: 'rejected' | 'timeout'): void {
    const ctx = this.#ctx;
    const phase = this.#phase;
    if (phase.kind === 'waiting') return;
    note(ctx, {
      kind: 'quorum',
      phase: phase.kind === 'preparing' ? 'prepare' : 'accept',
      protocol: this.#protocol,
      outcome,
      log: this.log,
      ballot: phase.ballot,
      ms: ctx.now - phase.since,
    });
    // This ballot is never used again. The next one is above every ballot that was heard of.
    this.#phase = { kind: 'waiting', until: ctx.now + backoffMs(ctx, this.#tries) };
  }

  onTick(): void {
    const phase = this.#phase;
    const { now, options } = this.#ctx;
    if (this.result !== undefined) return;
    if (phase.kind === 'waiting') {
      if (now >= phase.until) this.#prepare();
      return;
    }
    if (phase.kind === 'preparing') {
      if (phase.patience.isOver) return this.#backOff('timeout');
      for (const { acceptor, from } of phase.patience.askAgain('due'))
        sendTo(this.#ctx, acceptor, this.#message(phase.ballot, from));
      return;
    }
    const slackMs = transferMs(phase.flights);
    if (now - phase.since >= 2 * options.timeoutMs + slackMs) return this.#backOff('timeout');
    for (const flight of phase.flights) {
      if (now - flight.sentAt < options.resendMs + slackMs) continue;
      flight.sentAt = now;
      for (let acceptor = 0; acceptor < this.#ctx.quorum.size; acceptor++) {
        if ((flight.voters & (1 << acceptor)) === 0) this.#accept(acceptor, flight);
      }
    }
  }

  #end(result: AttemptResult): void {
    this.result = result;
  }
}
