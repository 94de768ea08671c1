/**
 * Phase 2 of a leader, at one ballot. It proposes again what phase 1 found, fills holes with no-ops, and then streams
 * batches of proposals. A proposal is answered when its slot and every slot below are chosen. The answer follows from
 * the chosen prefix alone, because the leader's copy of the session table is complete before it sends a value of its
 * own (R12).
 */
import { assert } from '#shared/base/assert.ts';
import { Batch } from '#shared/base/batch.ts';
import type { Fifo } from '#shared/base/fifo.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { RangeMap } from '#shared/base/range-map.ts';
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

/** Maximum number of slots below the watermark that are proposed again for one request of a learner. */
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
  /** Bit mask of the acceptors that have promised this ballot. The others get the Prepare again when they reconnect. */
  #promised: number;
  readonly #flights: LeaderFlights;
  /** Retries whose original is in a slot that is not yet known to be chosen, keyed by that slot. */
  readonly #waiting = new Map<number, Proposal[]>();
  /** The greatest watermark that was sent to all acceptors. */
  #sentWatermark: number;
  /** The session table; undefined until a learner sent it. */
  #admission: Admission | undefined;
  #askedSessionsAt: number;
  /** The table must cover all slots below this one. */
  #tableFrom: number;
  /** Whether the session table was dropped to save memory. It is requested again only when a proposal arrives. */
  #isResting = false;
  /** The flights that were sent before the session table arrived. They are fed to the table when it does. */
  #recovered: Flight[] = [];
  /** Bit mask of the acceptors that rejected this ballot because of a higher one. */
  #rejected = 0;
  #isOutbid = false;
  /** Bit mask of the acceptors that have already trimmed slots that this leader has in flight. */
  #trimmed = 0;
  readonly #full = new FullAcceptors();
  #isResigning = false;
  #gapFill: LeaderGapFill | undefined;
  /**
   * The slots below `#start` that this leader has proposed again for learners. R2: it must never send a different value
   * for them.
   */
  readonly #finished = new RangeMap<true>(() => true);
  /** The end of the slots that a learner last asked to be finished. */
  #wantedBelow = 0;
  #lostBecause: string | undefined;
  #claims: Claims | undefined;

  /** Starts leading: proposes again what phase 1 found, and requests the session table. */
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

  /**
   * Why the leadership has ended: another proposer leads, or this ballot cannot make progress. Undefined while it
   * lasts.
   */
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

  /** The number of values that were sent and are not yet known to be chosen. */
  get inFlight(): number {
    return this.#flights.all.reduce((sum, flight) => sum + flight.batch.count, 0);
  }

  /**
   * Whether the leader needs ticks: it has something in flight, waits for a reply, or has yet to send its watermark.
   */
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

  /** Whether everything in flight is a proposal that matches `which`, and no retry is waiting. */
  isOnly(which: (proposal: Proposal) => boolean): boolean {
    return this.#waiting.size === 0 && this.#flights.all.every(({ proposals }) => proposals?.every(which) === true);
  }

  // ── sending ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Offers a learner's session table, which covers all slots below `next`. Returns whether this leader took it. */
  onSessions(next: number, admission: Admission | undefined): boolean {
    if (this.#admission !== undefined || admission === undefined || next < this.#tableFrom) return false;
    if (this.#isResting) return false;
    if (next > this.next) {
      // The learner has applied slots that this leader never sent, so a proposer with a higher ballot leads.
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
   * Drops the session table. The proposals in flight already have their answers. The next table must come from a
   * learner that has applied them.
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

  /** Sends queued proposals in batches until the pipeline is full. */
  pump(queue: Fifo<Proposal>): void {
    if (this.#isResting && queue.length > 0) this.#askSessions();
    if (this.#admission === undefined || this.#isResigning) return;
    while (queue.length > 0 && this.#flights.hasCapacity) this.#sendBatch(queue, this.#admission);
  }

  /**
   * The reason to refuse new proposals if too many acceptors lack space for a quorum; otherwise undefined. Resending
   * the flights shows when they have space again. With nothing in flight, the next batch is sent to find out.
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
   * Checks a proposal's entries against the session table, and returns those that need slots, which begin at `first`.
   * If none does, the proposal is answered at once, or waits until the slots of its earlier attempt are chosen.
   */
  #admit(proposal: Proposal, admission: Admission, first: number): Batch | undefined {
    const sent: Uint8Array[] = [];
    /** The answer for each entry so far. It stays undefined while all entries are new. */
    let answers: Answer[] | undefined;
    let lastKnown = -1;
    for (const entry of proposal.entries.values()) {
      const verdict = admission.check(entry);
      const slot = 'slot' in verdict ? verdict.slot : first + sent.length;
      if (verdict.kind !== 'new') answers ??= sent.map((_, at) => this.#chosenIn(first + at));
      answers?.push('refused' in verdict ? judged(proposal, verdict.refused) : this.#chosenIn(slot));
      if (verdict.kind === 'known' || verdict.kind === 'taken') lastKnown = Math.max(lastKnown, slot);
      // R12: an entry that the table refuses also gets a slot. The refusal is final only once that slot is chosen;
      // until then, a later leader could decide differently.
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
    // The ballot is known only for the slots that this leader has sent itself.
    const ballot = slot >= this.#start ? this.ballot : undefined;
    return { kind: 'chosen', slot, ballot, entry: undefined, leader: this.#ctx.self.proposer };
  }

  /** Sends a batch in the next free slots. */
  #send(batch: Batch, proposals: readonly Proposal[] | undefined): Flight {
    const flight = this.#flights.add(batch, proposals);
    this.#sendFlight(undefined, flight);
    return flight;
  }

  /**
   * Sends a flight's Accept. A flight without proposals holds recovered values or no-ops, so it is marked as awaited by
   * all learners.
   */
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
   * Fills the slots up to `end` with no-ops, as far as a learner has asked for them. An acceptor outside the phase-1
   * quorum may have an earlier leader's votes above all slots of this leader. Linearizable reads wait for those slots
   * (R13), and there may be no proposal to fill them. Phase 1 found them free, so no-ops are safe.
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
      // Report the finished slots as chosen. For the slots from `#start` on, the Accepts already do that.
      if (finished.from < this.#start) this.#sendWatermark(finished);
    }
    this.#advance();
  }

  /** Advances the watermark over the chosen flights, and answers their proposals. */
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

  /** Sends a proposal its predicted answer. Its slots and all lower ones must be chosen. */
  #answerDue(proposal: Proposal): void {
    assert(proposal.due !== undefined, 'R12', () => `${this.#log}: a proposal has slots, and was not judged`);
    answer(this.#ctx, proposal, proposal.due);
  }

  /**
   * Handles a retry whose earlier attempt ends in `slot`: answers it now if that slot is chosen, and otherwise when it
   * is.
   */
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
      // The acceptor has trimmed slots that are still in flight here, which happens if the votes reached the learners
      // but not this leader. The other acceptors may still form a quorum.
      this.#trimmed |= 1 << acceptor;
      if (!isReachable(this.#ctx.quorum, 2, this.#trimmed | this.#rejected | this.#ctx.down))
        this.#lostBecause = 'acceptors have trimmed beyond its watermark';
    }
    if (message.reason !== 'ballot' || compareBallots(message.promised, this.ballot) <= 0) return;
    // A single rejection does not depose a leader as long as the other acceptors form a quorum.
    this.#rejected |= 1 << acceptor;
    this.#isOutbid = true;
    const promised = formatBallot(message.promised);
    if (this.#gapFill !== undefined && this.#gapFill.to > this.next)
      this.#lostBecause = `others have slots that it never sent, and ${promised} is promised`;
    else if (!isReachable(this.#ctx.quorum, 2, this.#rejected | this.#trimmed))
      this.#lostBecause = `a quorum promised ${promised}`;
  }

  /**
   * Handles a peer's claim to lead at a higher ballot. An idle leader would never notice that it was deposed, so it
   * checks with the acceptors. Only their rejections depose it: the claim may be outdated, or from another
   * configuration.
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
   * Handles timeouts and resends. Returns the bytes of expired proposals that stay in flight while acceptors lack
   * space. If those exceed `spareBytes`, the leader steps down instead.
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
    // Step down if nothing was chosen for too long, unless full journals are the cause. No leader could get votes until
    // those are trimmed.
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
    // Send the watermark of an idle log, so that acceptors can drop the chosen values from memory. In a busy log, the
    // next Accept carries it.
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

  /** Resends pending messages after an acceptor has reconnected, because messages on its old stream may be lost. */
  onAcceptorUp(acceptor: number): void {
    // An acceptor that has not promised gets the Prepare, so that it knows who leads the log. After a peer's claim,
    // every acceptor gets it, because the Prepare that checks the claim may have been lost.
    if ((this.#promised & (1 << acceptor)) === 0 || this.#claims !== undefined) {
      this.#preparedAt = this.#ctx.now;
      this.#prepareNext(acceptor);
    }
    for (const flight of this.#flights.all)
      if ((flight.voters & (1 << acceptor)) === 0) this.#sendFlight(acceptor, flight);
  }

  // ── stepping down, and finishing slots for learners ────────────────────────────────────────────────────────────────

  /** Stops sending new proposals. */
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

  /**
   * Returns the proposals that this leader has not answered, marked as retries. They may still be chosen; the next
   * leader's session table detects that by their ids (R12).
   */
  unanswered(): Proposal[] {
    const all = [...this.#flights.all.map((flight) => flight.proposals ?? []), ...this.#waiting.values()].flat();
    for (const proposal of all) markRetry(proposal);
    return all;
  }

  /**
   * Handles a learner that cannot count a quorum for the slots [from, to):
   * - Slots in flight are resent anyway.
   * - For slots below the watermark, phase 1 is repeated at this ballot, and the values that it finds are proposed
   *   again (R10).
   * - Slots that this leader never sent have votes from an earlier proposer (see `#fillUpTo`) or from a later one. In
   *   the second case, acceptors reject the Prepare, which deposes this leader. An idle leader would otherwise never
   *   find out, and the proposer that deposed it may be gone.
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
   * Builds a Prepare at this leader's ballot, which a quorum has already promised. It overrides the grace period of the
   * previous leader, which is deposed even if it is still alive.
   */
  #prepare(range: { readonly from: number; readonly to: number }): Prepare {
    return leadPrepare(this.#log, this.ballot, { ...range, fromWatermark: false, override: true });
  }

  /** Abandons a gap fill that has timed out. */
  #endGapFill(): void {
    this.#gapFill?.onTimeout();
    this.#gapFill = undefined;
    // Acceptors that promised a higher ballot will never reply at this one. Step down to get a new ballot, provided
    // that a phase-1 quorum is connected.
    const { quorum, down } = this.#ctx;
    if (this.#rejected !== 0 && quorum.isPhase1(((1 << quorum.size) - 1) & ~down))
      this.#lostBecause = 'slots cannot be finished at its ballot: acceptors promised a higher one';
  }

  // ── invariants ─────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Asserts the invariants that hold between two steps. */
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

/** The acceptors that have rejected a leader's Accepts for lack of space. */
class FullAcceptors {
  /** A bit mask of acceptor positions. */
  positions = 0;
  /** The reason in the latest rejection. */
  reason: 'space' | 'logs' = 'space';
  /** When each acceptor last reported a lack of space, by position. */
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
   * Removes the acceptors that have not reported a lack of space since `time`. A full acceptor rejects every resend, so
   * a silent one is unreachable or has promised a higher ballot. A leader that kept waiting for its space would never
   * step down.
   */
  forgetUpTo(time: number): void {
    this.#reportedAt.forEach((reportedAt, acceptor) => {
      if (reportedAt <= time) this.remove(acceptor);
    });
  }
}
