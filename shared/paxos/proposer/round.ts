/**
 * Basic Paxos for a few slots, without a leader. A round sends Prepare to the acceptors, picks the values once a
 * phase-1 quorum has promised (R8), and then sends Accept until a phase-2 quorum has voted. Randomized exponential
 * backoff ends duels between proposers. Rounds are used for decrees (slot 0 of a log), for the probe, and to finish
 * slots in a log without a leader.
 */
import { Patience } from './patience.ts';
import { Batch } from '#shared/base/batch.ts';
import { LIMITS } from '#shared/base/limits.ts';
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
   * Choose a value for slot 0. `entry` is called when the value is sent, and returns that of a proposal that is still
   * waiting. The result is whatever value is chosen.
   */
  | { readonly kind: 'decree'; readonly entry: () => Uint8Array }
  /** Choose a no-op in the next slot of this proposer's probe log. */
  | { readonly kind: 'probe' }
  /** Choose a value in every slot of [from, to) up to the log's highest vote. Free slots get no-ops. */
  | { readonly kind: 'finish'; readonly from: number; readonly to: number };

/**
 * A round takes no further slots once their values reach this many bytes, because it must finish within seconds. The
 * learner asks again for the rest.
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
   * The slots [from, to) of this round. They are fixed for a decree. A finishing round shortens the range if the values
   * are large, and a probe moves it to the end of the log.
   */
  #from: number;
  #to: number;
  #tries = 0;
  #watermark = 0;
  readonly since: number;
  /** Set once, when the round is over. */
  result: AttemptResult | undefined;
  /** Whether a value was sent in phase 2. If so, it may be chosen even though there is no result yet. */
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

  /** The ballot that the round currently uses; undefined while it backs off. */
  get ballot(): Ballot | undefined {
    return this.#phase.kind === 'waiting' ? undefined : this.#phase.ballot;
  }

  /** The number of ballots that the round has used so far. */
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

  /**
   * Whether a quorum has promised, but `#pick` still waits for other acceptors to report the value of a chosen slot.
   */
  get #awaitsAll(): boolean {
    return this.#phase.kind === 'preparing' && this.#phase.phase1.reached;
  }

  /**
   * Runs once a quorum has promised: determines the value of every slot, and sends the Accepts. `refused` is the bit
   * mask of the acceptors that rejected this ballot.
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
      // R10: a slot below the watermark is chosen, so it must not get a new value although these promises show no vote.
      // Either a higher ballot chose it after some of the promises, or a disk was rolled back. Wait for the other
      // acceptors, which may have the vote. If one of them is down or has rejected this ballot, try again with a new
      // ballot.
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
   * Returns the values for slots that phase 1 found free: no-ops below the highest voted slot, and above it the round's
   * own value, if it has one.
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
    // Advance the watermark only if there is no gap between it and this round's slots.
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
    // This ballot is never used again. After the backoff, the round takes one above every ballot that it has seen.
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
