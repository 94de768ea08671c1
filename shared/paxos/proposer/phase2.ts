/**
 * Phase 2 of a leader, at one ballot. It proposes again what phase 1 found, fills holes with no-ops, and then streams
 * batches of proposals. A proposal is answered when its slot and every slot below are chosen. The answer follows from
 * the chosen prefix alone, because the leader's copy of the session table is complete before it sends a value of its
 * own (R12).
 */
import { assert } from '../../base/assert.ts';
import { Batch } from '../../base/batch.ts';
import type { Fifo } from '../../base/fifo.ts';
import { LIMITS } from '../../base/limits.ts';
import { RangeMap } from '../../base/range-map.ts';
import { compareBallots, formatBallot, ownedBy, type Ballot } from '../ballot.ts';
import { checkLog, checkNoConflict, slotsUsedUp } from '../broken-log.ts';
import { ALL_LEARNERS } from '../messages.ts';
import type { Accepted, ChosenAt, Prepare, Promised, Rejected } from '../messages.ts';
import type { Answer } from '../peers.ts';
import type { Phase1 } from '../phase1.ts';
import { leadPrepare } from './campaign.ts';
import { Claims } from './election.ts';
import { countVote, feed, LeaderFlights, portionsOf, type Flight, type LeaderFlight, transferMs } from './flights.ts';
import { LeaderGapFill } from './leader-gap-fill.ts';
import type { Watched } from './progress.ts';
import { answer, dropDone, judged, markRetry } from './proposals.ts';
import { isReachable, note, sendTo, sentIn, type Admission, type Context, type Proposal } from './context.ts';

/** Slots below the watermark that are finished at once. */
const FINISH_SLOTS = 1_000;

export class Phase2 {
  readonly ballot: Ballot;
  readonly since: number;
  readonly #ctx: Context;
  readonly #log: string;
  readonly #watched: Watched;
  /** The first slot that this leader sent. */
  readonly #start: number;
  /** When acceptors were last sent the Prepare. */
  #preparedAt: number;
  /** Acceptors known to have promised this ballot: the others get the Prepare again when they come back. */
  #promised: number;
  readonly #flights: LeaderFlights;
  /** Retries whose first sending stands in a slot that is not known to be chosen yet, by slot. */
  readonly #waiting = new Map<number, Proposal[]>();
  /** The greatest watermark that the acceptors were told. */
  #sentWatermark: number;
  /** The session table; undefined until a learner sent it. */
  #admission: Admission | undefined;
  #askedSessionsAt: number;
  /** The table must cover all slots below this one. */
  #tableFrom: number;
  /** Nothing waits for the table: it is asked for when a proposal comes. */
  #isResting = false;
  /** What was sent without the session table, kept until that is there to be fed with it. */
  #recovered: Flight[] = [];
  /** Acceptors that refused this ballot for a higher one. */
  #rejected = 0;
  #isOutbid = false;
  /** Acceptors that have trimmed slots that are in flight. */
  #trimmed = 0;
  readonly #full = new FullAcceptors();
  #isResigning = false;
  #gapFill: LeaderGapFill | undefined;
  /** The slots below `#start` that it has sent to finish them (R2). */
  readonly #finished = new RangeMap<true>(() => true);
  /** The end of the slots that a learner last asked to be finished. */
  #wantedBelow = 0;
  #lostBecause: string | undefined;
  #claims: Claims | undefined;

  /** Begins with what phase 1 found, and asks for the session table. */
  constructor(ctx: Context, log: string, phase1: Phase1, preparedAt: number, watched: Watched) {
    const start = phase1.watermark;
    const next = Math.max(phase1.highest + 1, start);
    checkLog(next < LIMITS.slotsMax, 'R10', () => slotsUsedUp(next));
    checkLog(
      next - start <= LIMITS.slotsAheadMax,
      'R10',
      () => `a vote in slot ${next - 1} is too far above the watermark`,
    );
    const found = phase1.choose(start, next);
    this.ballot = phase1.ballot;
    this.since = ctx.now;
    this.#ctx = ctx;
    this.#log = log;
    this.#watched = watched;
    this.#start = start;
    this.#preparedAt = preparedAt;
    this.#promised = phase1.promised;
    this.#flights = new LeaderFlights(ctx, this.ballot, start);
    this.#sentWatermark = start;
    this.#askedSessionsAt = ctx.now;
    this.#tableFrom = start;
    note(ctx, { kind: 'leader', log, change: 'taken', ballot: this.ballot, why: 'a phase-1 quorum promised' });
    for (const portion of portionsOf(ctx, log, found)) this.#recovered.push(this.#send(portion, undefined));
    ctx.out.push({ kind: 'load-sessions', log, slot: start });
  }

  /** Why it is over: another proposer has the log, or this ballot gets no further. Undefined while it goes on. */
  get lostBecause(): string | undefined {
    return this.#lostBecause;
  }

  /** Whether an acceptor has refused this ballot for a higher one since the last call. */
  takeOutbid(): boolean {
    const isOutbid = this.#isOutbid;
    this.#isOutbid = false;
    return isOutbid;
  }

  get isResigning(): boolean {
    return this.#isResigning;
  }

  get promised(): number {
    return this.#promised;
  }

  get watermark(): number {
    return this.#flights.watermark;
  }

  get next(): number {
    return this.#flights.next;
  }

  get hasFlights(): boolean {
    return !this.#flights.isEmpty;
  }

  /** Values that were sent and are not known to be chosen. */
  get inFlight(): number {
    return this.#flights.all.reduce((sum, flight) => sum + flight.batch.count, 0);
  }

  /** Time matters to it: something is in flight, awaited or still to be told. */
  get needsTick(): boolean {
    return (
      this.hasFlights ||
      (this.#admission === undefined && !this.#isResting) ||
      this.#sentWatermark < this.watermark ||
      this.#isResigning ||
      this.#isOutbid ||
      this.#claims?.awaitsAnswers === true ||
      this.#gapFill !== undefined
    );
  }

  /** Whether nothing is under way but proposals of this kind. */
  isOnly(which: (proposal: Proposal) => boolean): boolean {
    return this.#waiting.size === 0 && this.#flights.all.every(({ proposals }) => proposals?.every(which) === true);
  }

  // ── sending ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** The session table as a learner has it, with all slots below `next` applied. True when it is taken. */
  onSessions(next: number, admission: Admission | undefined): boolean {
    if (this.#admission !== undefined || admission === undefined || next < this.#tableFrom) return false;
    if (this.#isResting) return false;
    if (next > this.next) {
      // Slots above ours were chosen: a proposer with a higher ballot leads.
      this.#lostBecause = 'slots beyond this ballot are chosen';
      return false;
    }
    feed(admission, this.#recovered, next);
    this.#recovered = [];
    this.#admission = admission;
    return true;
  }

  /** Memory of the session table; undefined without one. */
  get tableBytes(): number | undefined {
    return this.#admission?.bytes;
  }

  /**
   * Forgets the session table. What is in flight was judged already, and a learner sends the table again once it has
   * applied that.
   */
  forgetTable(): void {
    if (this.#admission === undefined) return;
    this.#admission = undefined;
    this.#tableFrom = this.next;
    this.#isResting = true;
  }

  #askSessions(): void {
    this.#isResting = false;
    this.#askedSessionsAt = this.#ctx.now;
    this.#ctx.out.push({ kind: 'load-sessions', log: this.#log, slot: this.#tableFrom });
  }

  /** Sends what has gathered in the queue until the pipeline is full. */
  pump(queue: Fifo<Proposal>): void {
    if (this.#isResting && queue.length > 0) this.#askSessions();
    if (this.#admission === undefined || this.#isResigning) return;
    while (queue.length > 0 && this.#flights.hasCapacity) this.#sendBatch(queue, this.#admission);
  }

  /**
   * Why nothing can be sent: too many acceptors have no space for it. They say so, and later the opposite, when they
   * are sent what is in flight; with nothing in flight, the next batch finds out.
   */
  get fullFor(): 'space' | 'logs' | undefined {
    if (this.#admission === undefined || this.#isResigning || !this.hasFlights) return undefined;
    return isReachable(this.#ctx.quorum, 2, this.#full.positions | this.#rejected) ? undefined : this.#full.reason;
  }

  #sendBatch(queue: Fifo<Proposal>, admission: Admission): void {
    const { batchValuesMax, batchBytesMax } = this.#ctx.options;
    const parts: Batch[] = [];
    const proposals: Proposal[] = [];
    let count = 0;
    let bytes = 0;
    for (let proposal = queue.peek(); proposal !== undefined; proposal = queue.peek()) {
      const { entries } = proposal;
      if (count > 0 && (count + entries.count > batchValuesMax || bytes + entries.bytes.length > batchBytesMax)) break;
      queue.shift();
      const part = proposal.done ? undefined : this.#admit(proposal, admission, this.next + count);
      if (part === undefined) continue;
      parts.push(part);
      proposals.push(proposal);
      count += part.count;
      bytes += part.bytes.length;
    }
    if (count === 0) return;
    const { first } = this.#send(Batch.concat(parts), proposals);
    note(this.#ctx, { kind: 'batch', log: this.#log, first, values: count, bytes });
  }

  /**
   * Judges the entries of a proposal, and returns those that take the slots from `first` on. If none does, the proposal
   * is answered, or waits for the slots that it has already.
   */
  #admit(proposal: Proposal, admission: Admission, first: number): Batch | undefined {
    const sent: Uint8Array[] = [];
    /** Of each entry; undefined while all are new. */
    let answers: Answer[] | undefined;
    let lastKnown = -1;
    for (const entry of proposal.entries.values()) {
      const verdict = admission.check(entry);
      const slot = 'slot' in verdict ? verdict.slot : first + sent.length;
      if (verdict.kind !== 'new') answers ??= sent.map((_, at) => this.#chosenIn(first + at));
      answers?.push('refused' in verdict ? judged(proposal, verdict.refused) : this.#chosenIn(slot));
      if (verdict.kind === 'known' || verdict.kind === 'taken') lastKnown = Math.max(lastKnown, slot);
      // What the table refuses takes a slot too: until that is chosen, a later leader may know better (R12).
      if (verdict.kind !== 'new' && verdict.kind !== 'refused') continue;
      admission.feed(slot, entry);
      sent.push(entry);
    }
    const head = answers?.shift() ?? this.#chosenIn(first);
    proposal.due = answers === undefined || answers.length === 0 ? head : { ...head, rest: answers };
    if (sent.length === 0) {
      this.#answerKnown(proposal, lastKnown);
      return;
    }
    const isWhole = sent.length === proposal.entries.count;
    sentIn(proposal, isWhole ? first : -1);
    if (proposal.progress) this.#watched.sent(proposal, first);
    return isWhole ? proposal.entries : Batch.of(sent);
  }

  #chosenIn(slot: number): Answer {
    // Where this leader sent the slot, it knows a ballot at which it was chosen.
    const ballot = slot >= this.#start ? this.ballot : undefined;
    return { kind: 'chosen', slot, ballot, entry: undefined, leader: this.#ctx.self.proposer };
  }

  /** Sends a batch in the next free slots. */
  #send(batch: Batch, proposals: readonly Proposal[] | undefined): Flight {
    const flight = this.#flights.add(batch, proposals);
    this.#sendFlight(undefined, flight);
    return flight;
  }

  /** A flight without proposals holds what an earlier leader has left, and any learner may be waiting for that. */
  #sendFlight(to: number | undefined, { first, batch, proposals }: LeaderFlight): void {
    const awaitedBy = proposals?.reduce((learners, proposal) => learners | (proposal.awaitedBy ?? 0), 0);
    this.#sendAccept(to, first, batch, awaitedBy);
  }

  #sendAccept(to: number | undefined, first: number, batch: Batch, awaitedBy = ALL_LEARNERS): void {
    sendTo(this.#ctx, to, {
      kind: 'accept',
      log: this.#log,
      ballot: this.ballot,
      first,
      batch,
      watermark: this.watermark,
      chosenFrom: this.#start < this.watermark ? this.#start : undefined,
      awaitedBy: awaitedBy || undefined,
    });
    if (to === undefined) this.#sentWatermark = this.watermark;
  }

  /** Sends a batch again to every acceptor whose vote for it is missing. */
  #resend(flight: LeaderFlight): void {
    for (let acceptor = 0; acceptor < this.#ctx.quorum.size; acceptor++)
      if ((flight.voters & (1 << acceptor)) === 0) this.#sendFlight(acceptor, flight);
  }

  // ── answers of acceptors ───────────────────────────────────────────────────────────────────────────────────────────

  onPromised(acceptor: number, page: Promised): void {
    if ((this.#promised & (1 << acceptor)) === 0) {
      note(this.#ctx, { kind: 'promise-rtt', acceptor, ms: this.#ctx.now - this.#preparedAt });
      this.#watched.promised(this.ballot, acceptor);
    }
    this.#promised |= 1 << acceptor;
    this.#claims?.onAnswer(acceptor);
    this.#fillUpTo(page.highest + 1);
    if (this.#gapFill === undefined) return;
    const step = this.#gapFill.onPromised(acceptor, page, this.#start, this.#finished);
    if (step.kind === 'over') this.#gapFill = undefined;
    else if (step.kind === 'spent') this.#lostBecause = 'slots that it sent to finish them have no votes at its ballot';
    else if (step.kind === 'too-long') this.#beginGapFill(this.#gapFill.from, step.to);
    else if (step.kind === 'found')
      for (const { first, batch } of step.flights) this.#sendAccept(undefined, first, batch);
  }

  /**
   * An acceptor that phase 1 did not hear may have votes of an earlier leader above all slots of this one. Reads wait
   * for these slots (R13), and no proposal may come. Phase 1 found them free, so they get no-ops.
   */
  #fillUpTo(end: number): void {
    const count = Math.min(end - this.next, this.#wantedBelow - this.next, this.#ctx.options.batchValuesMax);
    if (count <= 0 || this.#isResigning || !this.#flights.hasCapacity) return;
    const { noOp } = this.#ctx;
    note(this.#ctx, { kind: 'no-op', log: this.#log, first: this.next, count });
    const flight = this.#send(Batch.of(new Array<Uint8Array>(count).fill(noOp)), undefined);
    if (this.#admission === undefined) this.#recovered.push(flight);
    else feed(this.#admission, [flight], 0);
  }

  onAccepted(acceptor: number, message: Accepted): void {
    this.#full.remove(acceptor);
    this.#watched.accepted(this.ballot, acceptor, message.first, message.first + message.count);
    countVote(this.#ctx, this.#flights.all, acceptor, message);
    const finished = this.#gapFill?.onAccepted(acceptor, message);
    if (finished !== undefined) {
      this.#gapFill = undefined;
      // Its Accepts have named the slots from `#start` on.
      if (finished.from < this.#start) this.#sendWatermark(finished);
    }
    this.#advance();
  }

  /** Answers what the chosen prefix has reached. */
  #advance(): void {
    let flight = this.#flights.takeChosen();
    if (flight === undefined) return;
    for (; flight !== undefined; flight = this.#flights.takeChosen()) this.#answerFlight(flight);
    if (this.#waiting.size > 0) this.#answerWaiting();
  }

  #answerFlight(flight: LeaderFlight): void {
    note(this.#ctx, {
      kind: 'quorum',
      phase: 'accept',
      protocol: 'multi',
      outcome: 'reached',
      log: this.#log,
      ballot: flight.ballot,
      first: flight.first,
      count: flight.batch.count,
      ms: this.#ctx.now - flight.since,
    });
    for (const proposal of flight.proposals ?? []) this.#answerDue(proposal);
  }

  /** The slots of the proposal are chosen, and so is every slot below. */
  #answerDue(proposal: Proposal): void {
    assert(proposal.due !== undefined, 'R12', () => `${this.#log}: a proposal has slots, and was not judged`);
    answer(this.#ctx, proposal, proposal.due);
  }

  /** An earlier sending of the proposal ends in this slot. */
  #answerKnown(proposal: Proposal, slot: number): void {
    if (slot < this.watermark) return this.#answerDue(proposal);
    const others = this.#waiting.get(slot);
    if (others === undefined) this.#waiting.set(slot, [proposal]);
    else others.push(proposal);
    proposal.sent = true;
    if (proposal.progress) this.#watched.sent(proposal, slot);
  }

  #answerWaiting(): void {
    for (const [slot, proposals] of this.#waiting) {
      if (slot >= this.watermark) continue;
      this.#waiting.delete(slot);
      for (const proposal of proposals) this.#answerDue(proposal);
    }
  }

  onRejected(acceptor: number, message: Rejected): void {
    this.#claims?.onAnswer(acceptor);
    checkNoConflict(message);
    if (message.reason === 'space' || message.reason === 'logs')
      this.#full.add(acceptor, message.reason, this.#ctx.now);
    if (message.reason === 'floor' && message.floor > this.watermark) {
      // Learners can be ahead of a leader whose answers were lost. The other acceptors may still give it a quorum.
      this.#trimmed |= 1 << acceptor;
      if (!isReachable(this.#ctx.quorum, 2, this.#trimmed | this.#rejected | this.#ctx.down))
        this.#lostBecause = 'acceptors have trimmed beyond its watermark';
    }
    if (message.reason !== 'ballot' || compareBallots(message.promised, this.ballot) <= 0) return;
    // One refusal does not depose a leader that still has its quorum.
    this.#rejected |= 1 << acceptor;
    this.#isOutbid = true;
    const promised = formatBallot(message.promised);
    if (this.#gapFill !== undefined && this.#gapFill.to > this.next)
      this.#lostBecause = `others have slots that it never sent, and ${promised} is promised`;
    else if (!isReachable(this.#ctx.quorum, 2, this.#rejected | this.#trimmed))
      this.#lostBecause = `a quorum promised ${promised}`;
  }

  /**
   * A peer says that it leads at this ballot. An idle leader would not find out by itself, so it asks the acceptors.
   * Only their refusals depose it: the claim may be outdated, or from another configuration.
   */
  onClaim(peer: number, ballot: Ballot): void {
    if (this.#gapFill !== undefined || compareBallots(ballot, this.ballot) <= 0) return;
    if ((this.#claims ??= new Claims()).add(peer, ballot, this.#ctx.now)) this.#prepareNext(undefined);
  }

  #prepareNext(to: number | undefined): void {
    sendTo(this.#ctx, to, this.#prepare({ from: this.next, to: this.next + 1 }));
  }

  // ── time ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Returns the memory that it keeps for expired proposals while it waits for space. Above `spareBytes`, it gives up
   * instead.
   */
  onTick(spareBytes: number): number {
    const { now, options } = this.#ctx;
    dropDone(this.#waiting);
    for (const acceptor of this.#claims?.onTick(this.#ctx) ?? []) this.#prepareNext(acceptor);
    if (this.#admission === undefined && !this.#isResting && now - this.#askedSessionsAt >= options.resendMs)
      this.#askSessions();
    const slackMs = transferMs(this.#flights.all);
    const patienceMs = 2 * options.timeoutMs + slackMs;
    const resendMs = options.resendMs + slackMs;
    this.#full.forgetUpTo(now - resendMs - patienceMs);
    // Where journals are full, no vote is expected until learners let them be trimmed: that is no reason to give the
    // log up.
    if (this.#flights.stuckMs >= patienceMs && isReachable(this.#ctx.quorum, 2, this.#full.positions)) {
      this.#lostBecause = this.#rejected !== 0 ? 'acceptors refused its ballot' : 'no phase-2 quorum answered';
      return 0;
    }
    const abandonedBytes = this.#flights.stuckMs >= patienceMs ? this.#flights.abandonedBytes : 0;
    if (abandonedBytes > spareBytes) {
      this.#lostBecause = 'too many expired proposals wait for space in the journals';
      return 0;
    }
    for (const flight of this.#flights.dueAgain(resendMs)) this.#resend(flight);
    // Acceptors drop chosen values from memory once they hear of the watermark. In a busy log, the next Accept carries it.
    if (this.#sentWatermark < this.watermark && this.#flights.restMs >= options.heartbeatMs / 5) this.tellWatermark();
    if (this.#gapFill !== undefined && now - this.#gapFill.since >= 2 * options.timeoutMs) this.#endGapFill();
    return abandonedBytes;
  }

  tellWatermark(): void {
    const { ballot, watermark } = this;
    this.#sendWatermark(this.#start < watermark ? { ballot, from: this.#start, to: watermark } : undefined);
    this.#sentWatermark = watermark;
  }

  #sendWatermark(chosen: ChosenAt | undefined): void {
    sendTo(this.#ctx, undefined, { kind: 'tell', log: this.#log, watermark: this.watermark, chosen });
  }

  /** The acceptor has a new stream: whatever it was sent before may be lost. */
  onAcceptorUp(acceptor: number): void {
    // It must know that the log is led, and by whom: acceptors outside the quorum get the Prepare too. So do all after
    // a claim: the question may have been lost.
    if ((this.#promised & (1 << acceptor)) === 0 || this.#claims !== undefined) {
      this.#preparedAt = this.#ctx.now;
      this.#prepareNext(acceptor);
    }
    for (const flight of this.#flights.all)
      if ((flight.voters & (1 << acceptor)) === 0) this.#sendFlight(acceptor, flight);
  }

  // ── giving up, and finishing for others ────────────────────────────────────────────────────────────────────────────

  /** Takes nothing new from now on. */
  startResigning(): void {
    this.#isResigning = true;
  }

  /** Notes that the leader was deposed. */
  noteLoss(why: string): void {
    note(this.#ctx, { kind: 'leader', log: this.#log, change: 'lost', ballot: this.ballot, why });
    if (!this.hasFlights) return;
    note(this.#ctx, {
      kind: 'quorum',
      phase: 'accept',
      protocol: 'multi',
      outcome: this.#rejected === 0 ? 'timeout' : 'rejected',
      log: this.#log,
      ballot: this.ballot,
      ms: this.#flights.stuckMs,
    });
  }

  /** What it was given and did not answer. It goes on as retries: its outcome is open, and its id decides (R12). */
  unanswered(): Proposal[] {
    const all = [...this.#flights.all.map((flight) => flight.proposals ?? []), ...this.#waiting.values()].flat();
    for (const proposal of all) markRetry(proposal);
    return all;
  }

  /**
   * A learner cannot count the votes of [from, to). What is in flight is sent again anyway. Slots below the watermark
   * are asked for at this ballot, and get the value that phase 1 finds there (R10). Slots that this leader never sent
   * are those of an earlier proposer (`#fillUpTo`) or of a later one: acceptors that promised it a higher ballot say
   * so, and that deposes this leader. Without that question a leader at rest would never hear that it was deposed, and
   * the proposer that deposed it may be gone.
   */
  finish(from: number, to: number): void {
    this.#wantedBelow = to;
    if (this.#gapFill !== undefined) return;
    const end = Math.min(to, this.watermark, from + FINISH_SLOTS);
    if (from < end) this.#beginGapFill(from, end);
    else if (to > this.next) this.#beginGapFill(Math.max(from, this.next), to);
  }

  #beginGapFill(from: number, to: number): void {
    this.#gapFill = new LeaderGapFill(this.#ctx, this.#log, this.ballot, from, to);
    sendTo(this.#ctx, undefined, this.#prepare({ from, to }));
  }

  /**
   * A Prepare at the ballot that a quorum has promised. An acceptor that still protects the leader before this one need
   * not: it was deposed, even if it is alive.
   */
  #prepare(range: { readonly from: number; readonly to: number }): Prepare {
    return leadPrepare(this.#log, this.ballot, { ...range, fromWatermark: false, override: true });
  }

  /** The slots could not be finished in time. */
  #endGapFill(): void {
    this.#gapFill?.onTimeout();
    this.#gapFill = undefined;
    // Acceptors that promised a higher ballot never answer at this one. A new ballot is needed, if a quorum is there to
    // promise it.
    const { quorum, down } = this.#ctx;
    if (this.#rejected !== 0 && quorum.isPhase1(((1 << quorum.size) - 1) & ~down))
      this.#lostBecause = 'slots cannot be finished at its ballot: acceptors promised a higher one';
  }

  // ── invariants ─────────────────────────────────────────────────────────────────────────────────────────────────────

  /** What holds between two steps. */
  checkInvariants(): void {
    const { self, usedRounds } = this.#ctx;
    const hold = (condition: boolean, rule: string, what: string): void => {
      assert(condition, rule, () => `${this.#log} at ${formatBallot(this.ballot)}: ${what}`);
    };
    hold(ownedBy(this.ballot, self), 'R2', 'the ballot of another proposer');
    hold(this.ballot.round <= usedRounds.last(this.#log), 'R2', 'a round that may be used again');
    hold(
      this.#start <= this.#sentWatermark && this.#sentWatermark <= this.watermark,
      'R9',
      'acceptors were told too high a watermark',
    );
    this.#flights.checkInvariants();
    const hasOwn = this.#flights.all.some(
      ({ first, proposals }) => proposals !== undefined && first >= this.#tableFrom,
    );
    hold(!hasOwn || this.#admission !== undefined, 'R12', 'values were sent without a session table');
    for (const waitsFor of this.#waiting.keys())
      hold(waitsFor >= this.watermark, 'R12', 'a retry waits for a chosen slot');
  }
}

/** The acceptors that have told a leader that they have no space for new slots. */
class FullAcceptors {
  /** As a set of bits. */
  positions = 0;
  /** The last reason that one gave. */
  reason: 'space' | 'logs' = 'space';
  /** When each last said so, by position. */
  readonly #reportedAt: number[] = [];

  add(acceptor: number, reason: 'space' | 'logs', now: number): void {
    this.positions |= 1 << acceptor;
    this.reason = reason;
    this.#reportedAt[acceptor] = now;
  }

  remove(acceptor: number): void {
    this.positions &= ~(1 << acceptor);
  }

  /**
   * A full acceptor says so each time that a batch is sent again. One that has not since `time` is cut off or has
   * promised a higher ballot, and a leader that waited for its space would keep the log for ever.
   */
  forgetUpTo(time: number): void {
    this.#reportedAt.forEach((reportedAt, acceptor) => {
      if (reportedAt <= time) this.remove(acceptor);
    });
  }
}
