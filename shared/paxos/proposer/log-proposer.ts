/**
 * One log at one proposer, under Multi-Paxos: idle → asking → preparing → leading. A leader runs phase 1 once
 * (`Campaign`), then phase 2 for all slots that follow (`Phase2`). What it cannot send waits in its queue, from which
 * the proposer may also route it to another leader.
 */
import { assert, assertNever } from '../../base/assert.ts';
import { Fifo } from '../../base/fifo.ts';
import { sameBallot, type Ballot } from '../ballot.ts';
import type { FromAcceptor, Promised, Rejected } from '../messages.ts';
import { Campaign, leadPrepare } from './campaign.ts';
import { Candidacy } from './candidacy.ts';
import { Watched } from './progress.ts';
import { CAUSE_OF, entriesIn, refuse } from './proposals.ts';
import { HighestRound } from './rounds.ts';
import { Phase2 } from './phase2.ts';
import { freshBallot, note, sendTo, type Admission, type Context, type Proposal } from './context.ts';

/**
 * A leader asks the acceptors, without effect, whether they would promise a new ballot before it gives up the one that it has. With
 * flexible quorums it can go on leading while no election would succeed.
 */
interface Poll {
  readonly purpose: 'resign' | 'higher ballot';
  readonly ballot: Ballot;
  readonly since: number;
  /** The acceptors that would promise, as a set of bits. */
  willing: number;
}

export class LogProposer {
  readonly log: string;
  /** When the next campaign may begin, and who leads the log otherwise. */
  readonly candidacy: Candidacy;
  readonly #ctx: Context;
  #campaign: Campaign | undefined;
  #phase2: Phase2 | undefined;
  readonly #queue = new Fifo<Proposal>();
  readonly #highestRound = new HighestRound();
  readonly #watched: Watched;
  #poll: Poll | undefined;
  /**
   * Proposals timed out here. This object stays until the next campaign may begin, so that their retries know of the
   * failed ones.
   */
  #expectsRetries = false;

  constructor(ctx: Context, log: string) {
    this.#ctx = ctx;
    this.log = log;
    this.candidacy = new Candidacy(ctx);
    this.#watched = new Watched(ctx);
  }

  get state(): 'idle' | 'asking' | 'preparing' | 'leading' {
    if (this.#phase2 !== undefined) return 'leading';
    if (this.#campaign === undefined) return 'idle';
    return this.#campaign.isPreparing ? 'preparing' : 'asking';
  }

  /** The ballot that this proposer leads at. */
  get ballot(): Ballot | undefined {
    return this.#phase2?.ballot;
  }

  get isLeading(): boolean {
    return this.#phase2 !== undefined;
  }

  /** Leads, and takes new proposals. */
  get isServing(): boolean {
    return this.#phase2 !== undefined && !this.#phase2.isResigning;
  }

  /** It is to resign, and does as soon as it is certain that somebody could follow. */
  get isAskedToResign(): boolean {
    return this.#poll?.purpose === 'resign';
  }

  /** When it began to lead; undefined while it does not. */
  get since(): number | undefined {
    return this.#phase2?.since;
  }

  get isResigning(): boolean {
    return this.#phase2?.isResigning === true;
  }

  /** Whether all that waits or is under way here was proposed FAST, and so needs no leader. */
  get hasOnlyFast(): boolean {
    const isFast = (proposal: Proposal): boolean => proposal.fast === true;
    return this.#queue.toArray().every(isFast) && this.#phase2?.isOnly(isFast) !== false;
  }

  /**
   * Time matters to it: it campaigns, leads with something under way, or remembers what the next campaign needs to
   * know.
   */
  get needsTick(): boolean {
    if (this.#phase2 !== undefined) return this.#phase2.needsTick || this.#poll !== undefined;
    const { isEager, ignoresGrace, mayBegin } = this.candidacy;
    if (this.#expectsRetries && !mayBegin) return true;
    // If this proposer forgot its successor, it might campaign for the next proposal, and take the log back.
    if (this.candidacy.successor !== undefined) return true;
    return this.#campaign !== undefined || this.#queue.length > 0 || isEager || ignoresGrace;
  }

  get queued(): number {
    return this.#queue.length;
  }

  get queuedEntries(): number {
    return entriesIn(this.#queue.toArray());
  }

  get inFlight(): number {
    return this.#phase2?.inFlight ?? 0;
  }

  get hasTable(): boolean {
    return this.#phase2?.tableBytes !== undefined;
  }

  /** Memory of its session table. */
  get tableBytes(): number {
    return this.#phase2?.tableBytes ?? 0;
  }

  /** Values wait, or are in flight. */
  get isBusy(): boolean {
    return this.#queue.length > 0 || this.#phase2?.hasFlights === true;
  }

  /** Forgets the session table until a proposal needs it. */
  forgetTable(): void {
    this.#phase2?.forgetTable();
  }

  get watermark(): number {
    return this.#phase2?.watermark ?? 0;
  }

  get next(): number {
    return this.#phase2?.next ?? 0;
  }

  /** Another proposer led at this ballot: a campaign begins above it. */
  learn(ballot: Ballot): void {
    this.#highestRound.observe(ballot);
  }

  // ── campaigns ──────────────────────────────────────────────────────────────────────────────────────────────────────

  campaign(why: string): void {
    if (this.state !== 'idle') return;
    const ballot = freshBallot(this.#ctx, this.log, this.#highestRound);
    const override = this.candidacy.begin();
    this.#expectsRetries = false;
    note(this.#ctx, { kind: 'campaign', log: this.log, ballot, override, why });
    this.#campaign = new Campaign(this.#ctx, this.log, ballot, override, this.#highestRound);
  }

  /** Looks whether the campaign is over, after something happened to it. */
  #endCampaign(campaign: Campaign): void {
    const { result, ballot, since } = campaign;
    if (result === undefined) return;
    const outcome = result.kind === 'elected' ? 'reached' : result.outcome;
    const ms = this.#ctx.now - since;
    note(this.#ctx, { kind: 'quorum', phase: 'prepare', protocol: 'multi', outcome, log: this.log, ballot, ms });
    if (result.kind === 'elected') {
      // This throws if phase 1 found what stops the log. The campaign's ballot is then still known to `abandon`.
      this.#phase2 = new Phase2(this.#ctx, this.log, result.phase1, campaign.sentAt, this.#watched);
      this.#campaign = undefined;
      return this.candidacy.onElected();
    }
    this.#campaign = undefined;
    const isRefusedBallot = result.outcome === 'rejected' && (result.reason ?? 'ballot') === 'ballot';
    this.candidacy.onCampaignFailed(campaign.ignoresGrace && isRefusedBallot);
    // Otherwise what waits stays in the queue, and is routed on.
    if (result.reason === 'logs') this.#refuseAll('logs');
    else if (result.isFull) this.#refuseAll('space');
  }

  // ── proposals ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Takes a proposal; it is sent when the pipeline takes it. */
  enqueue(proposal: Proposal): void {
    this.#queue.push(proposal);
    if (!proposal.progress) return;
    const at = this.#phase2 ?? this.#campaign;
    this.#watched.add(proposal, at?.ballot, at?.promised ?? 0);
  }

  /**
   * The session table as a learner has it, with all slots below `next` applied; undefined when no learner could send
   * one. True when it is taken.
   */
  onSessions(next: number, admission: Admission | undefined): boolean {
    const isTaken = this.#phase2?.onSessions(next, admission) === true;
    if (isTaken) this.pump();
    this.#endPhase2();
    return isTaken;
  }

  /** Sends what has gathered until the pipeline is full. Called when the inbox is empty. */
  pump(): void {
    const full = this.#phase2?.fullFor;
    if (full !== undefined) this.#refuseAll(full);
    else this.#phase2?.pump(this.#queue);
    // R14: what was answered without a vote may be followed by no tick.
    if (!this.needsTick) this.#watched.dropDone();
  }

  #refuseAll(reason: 'logs' | 'space'): void {
    for (const proposal of this.#queue.drain()) refuse(this.#ctx, proposal, { kind: CAUSE_OF[reason] });
  }

  /** All that waits here, for the proposer to send elsewhere. */
  takeQueue(): Proposal[] {
    this.#watched.clear();
    return this.#queue.drain();
  }

  // ── answers of acceptors ───────────────────────────────────────────────────────────────────────────────────────────

  /** False when the answer is not for this leader: another attempt in the log asked at that ballot (R2). */
  onAcceptor(acceptor: number, message: FromAcceptor): boolean {
    // Whichever attempt was refused: the next campaign begins above what the acceptor promised.
    if (message.kind === 'rejected') this.#highestRound.observe(message.promised);
    if (this.#poll !== undefined && sameBallot(this.#poll.ballot, message.ballot)) {
      if (message.kind === 'would-promise') this.#onWilling(this.#poll, acceptor);
      return true;
    }
    const asking = this.#phase2 ?? this.#campaign;
    if (asking === undefined || !sameBallot(asking.ballot, message.ballot)) return false;
    switch (message.kind) {
      case 'accepted':
        this.#phase2?.onAccepted(acceptor, message);
        return true;
      case 'promised':
        this.#onPromised(acceptor, message);
        return true;
      case 'rejected':
        this.#onRejected(acceptor, message);
        return true;
      case 'would-promise':
        this.#campaign?.onWouldPromise(acceptor);
        return true;
      case 'opened':
        return false;
      default:
        return assertNever(message);
    }
  }

  #onPromised(acceptor: number, page: Promised): void {
    this.#phase2?.onPromised(acceptor, page);
    this.#endPhase2();
    const campaign = this.#campaign;
    if (campaign === undefined) return;
    if (campaign.onPromised(acceptor, page)) this.#watched.promised(campaign.ballot, acceptor);
    this.#endCampaign(campaign);
  }

  #onRejected(acceptor: number, message: Rejected): void {
    const isLed = message.reason === 'led';
    if (isLed || message.state === 'led') this.candidacy.onLeaderNamed(message.leader, isLed);
    this.#phase2?.onRejected(acceptor, message);
    this.#endPhase2();
    if (this.#campaign === undefined) return;
    this.#campaign.onRejected(acceptor, message);
    this.#endCampaign(this.#campaign);
  }

  /** A peer says that it leads the log at this ballot. */
  onClaim(peer: number, ballot: Ballot): void {
    this.#phase2?.onClaim(peer, ballot);
  }

  /** The acceptor has a new stream: whatever it was sent before may be lost. */
  onAcceptorUp(acceptor: number): void {
    (this.#phase2 ?? this.#campaign)?.onAcceptorUp(acceptor);
  }

  // ── time ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Takes and returns bytes as `Phase2.onTick` does. */
  onTick(spareBytes: number): number {
    // R14: answered proposals count against no limit, so they must not stay here or cause a campaign.
    if (this.#queue.drop(({ done }) => done) > 0) this.#expectsRetries = true;
    this.#watched.dropDone();
    if (this.#poll !== undefined && this.#ctx.now - this.#poll.since >= this.#ctx.options.timeoutMs)
      this.#poll = undefined;
    const abandonedBytes = this.#phase2?.onTick(spareBytes) ?? 0;
    this.#endPhase2();
    // A rival's failed campaign can leave one acceptor with a higher promise. That acceptor would never vote for this leader again.
    if (this.#phase2?.takeOutbid() === true && this.isServing && this.#poll === undefined)
      this.#beginPoll('higher ballot');
    if (this.#campaign !== undefined) {
      this.#campaign.onTick();
      this.#endCampaign(this.#campaign);
    }
    return abandonedBytes;
  }

  // ── the end of it ──────────────────────────────────────────────────────────────────────────────────────────────────

  /** Looks whether another proposer has the log, after something happened to the leadership. */
  #endPhase2(): void {
    const why = this.#phase2?.lostBecause;
    if (this.#phase2 === undefined || why === undefined) return;
    this.#phase2.noteLoss(why);
    this.#takeBack(this.#phase2);
    this.candidacy.onDeposed();
  }

  /** What the leadership did not answer goes back to the head of the queue. */
  #takeBack(phase2: Phase2): void {
    this.#phase2 = undefined;
    this.#poll = undefined;
    this.#watched.unsent();
    for (const proposal of [...phase2.unanswered(), ...this.#queue.drain()])
      if (!proposal.done) this.#queue.push(proposal);
  }

  /** Another proposer is to lead. This one stays if too few acceptors would elect a successor. */
  askToResign(): void {
    if (this.#phase2 !== undefined && !this.isAskedToResign) this.#beginPoll('resign');
  }

  #beginPoll(purpose: Poll['purpose']): void {
    const ballot = freshBallot(this.#ctx, this.log, this.#highestRound);
    this.#poll = { purpose, ballot, since: this.#ctx.now, willing: 0 };
    // Without the override, acceptors protect a rival that they have elected, so a deposed leader does not take the log back.
    sendTo(this.#ctx, undefined, leadPrepare(this.log, ballot, { ask: true, override: purpose === 'resign' }));
  }

  #onWilling(poll: Poll, acceptor: number): void {
    poll.willing |= 1 << acceptor;
    if (!this.#ctx.quorum.isPhase1(poll.willing)) return;
    this.#poll = undefined;
    if (poll.purpose === 'resign') return this.startResigning();
    if (this.#phase2 === undefined || this.isResigning) return;
    const why = 'an acceptor has promised a higher ballot';
    this.#phase2.noteLoss(why);
    this.#takeBack(this.#phase2);
    this.campaign(why);
  }

  /** Takes nothing new; resigns once nothing is in flight (see `tryResign`). */
  startResigning(): void {
    this.#phase2?.startResigning();
  }

  /** Resigns if nothing is in flight any more. True when it did. */
  tryResign(why: string): boolean {
    const phase2 = this.#phase2;
    if (phase2 === undefined || phase2.hasFlights) return false;
    phase2.tellWatermark();
    sendTo(this.#ctx, undefined, { kind: 'resign', log: this.log, ballot: phase2.ballot });
    note(this.#ctx, { kind: 'leader', log: this.log, change: 'resigned', ballot: phase2.ballot, why });
    this.#takeBack(phase2);
    return true;
  }

  /**
   * The log cannot go on here. The proposer refuses what it had; acceptors hear that it resigns, so that another
   * proposer may try.
   */
  abandon(why: string, change: 'resigned' | 'lost'): void {
    const { ballot } = this;
    const promised = ballot ?? this.#campaign?.ballot;
    if (promised !== undefined) sendTo(this.#ctx, undefined, { kind: 'resign', log: this.log, ballot: promised });
    if (ballot !== undefined) note(this.#ctx, { kind: 'leader', log: this.log, change, ballot, why });
    this.#phase2 = undefined;
    this.#campaign = undefined;
    this.#poll = undefined;
    this.candidacy.onStopped();
    this.takeQueue();
  }

  /** A learner cannot count the votes of the slots [from, to): has them voted again. */
  finish(from: number, to: number): void {
    this.#phase2?.finish(from, to);
  }

  /** What holds between two steps. Tests call it; production does not. */
  checkInvariants(): void {
    assert(
      this.#phase2 === undefined || this.#campaign === undefined,
      'R2',
      () => `${this.log}: it leads and campaigns`,
    );
    assert(this.#phase2?.lostBecause === undefined, 'R2', () => `${this.log}: a leadership goes on that was lost`);
    assert(this.#campaign?.result === undefined, 'R2', () => `${this.log}: a campaign goes on that is over`);
    this.#phase2?.checkInvariants();
  }
}
