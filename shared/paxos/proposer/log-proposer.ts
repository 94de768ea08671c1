/**
 * Multi-Paxos for one log at one proposer: idle → asking (pre-vote) → preparing → leading. A leader runs phase 1 once
 * (`Campaign`), then phase 2 for all later slots (`Phase2`). Proposals that cannot be sent yet wait in a queue, from
 * which `Routing` may forward them to another leader.
 */
import { assert, assertNever } from '#shared/base/assert.ts';
import { Fifo } from '#shared/base/fifo.ts';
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
 * A pre-vote by a leader: before it abandons its ballot, it asks the acceptors whether they would promise a new one.
 * With flexible quorums, a leader can keep working while too few acceptors are up for any election.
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
   * Set when queued proposals have timed out. This object then stays until the next campaign may begin, so that the
   * clients' retries find the record of failed campaigns.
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

  /** Whether this proposer leads the log and is not resigning. */
  get isServing(): boolean {
    return this.#phase2 !== undefined && !this.#phase2.isResigning;
  }

  /** Whether this leader was asked to resign and is still checking that a successor could be elected. */
  get isAskedToResign(): boolean {
    return this.#poll?.purpose === 'resign';
  }

  /** When this proposer began to lead the log, or undefined if it does not lead. */
  get since(): number | undefined {
    return this.#phase2?.since;
  }

  get isResigning(): boolean {
    return this.#phase2?.isResigning === true;
  }

  /** Whether all proposals that are queued or in flight asked for Fast Paxos, and so need no leader. */
  get hasOnlyFast(): boolean {
    const isFast = (proposal: Proposal): boolean => proposal.fast === true;
    return this.#queue.toArray().every(isFast) && this.#phase2?.isOnly(isFast) !== false;
  }

  /**
   * Whether this object needs ticks: it is campaigning, has work in progress as leader, or holds state for the next
   * campaign that expires with time.
   */
  get needsTick(): boolean {
    if (this.#phase2 !== undefined) return this.#phase2.needsTick || this.#poll !== undefined;
    const { isEager, ignoresGrace, mayBegin } = this.candidacy;
    if (this.#expectsRetries && !mayBegin) return true;
    // Keep the record of a hand-over until it expires. Otherwise the next proposal could start a campaign that takes
    // the log back.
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

  /** The approximate memory of the log's session table, in bytes. */
  get tableBytes(): number {
    return this.#phase2?.tableBytes ?? 0;
  }

  /** Whether any proposal is queued or in flight. */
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

  /** Records a ballot at which the log was led, so that the next campaign uses a higher one. */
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

  /** Checks the campaign after an event, and acts on its result if it has one. */
  #endCampaign(campaign: Campaign): void {
    const { result, ballot, since } = campaign;
    if (result === undefined) return;
    const outcome = result.kind === 'elected' ? 'reached' : result.outcome;
    const ms = this.#ctx.now - since;
    note(this.#ctx, { kind: 'quorum', phase: 'prepare', protocol: 'multi', outcome, log: this.log, ballot, ms });
    if (result.kind === 'elected') {
      // The constructor throws `BrokenLog` if the promises violate a rule. Clear the campaign only afterwards, so that
      // `abandon` can still resign its ballot.
      this.#phase2 = new Phase2(this.#ctx, this.log, result.phase1, campaign.sentAt, this.#watched);
      this.#campaign = undefined;
      return this.candidacy.onElected();
    }
    this.#campaign = undefined;
    const isRefusedBallot = result.outcome === 'rejected' && (result.reason ?? 'ballot') === 'ballot';
    this.candidacy.onCampaignFailed(campaign.ignoresGrace && isRefusedBallot);
    // Refuse the queued proposals if the acceptors lack space. After any other failure they stay queued for `Routing`.
    if (result.reason === 'logs') this.#refuseAll('logs');
    else if (result.isFull) this.#refuseAll('space');
  }

  // ── proposals ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Queues a proposal. It is sent when the pipeline has room. */
  enqueue(proposal: Proposal): void {
    this.#queue.push(proposal);
    if (!proposal.progress) return;
    const at = this.#phase2 ?? this.#campaign;
    this.#watched.add(proposal, at?.ballot, at?.promised ?? 0);
  }

  /**
   * Offers the leader a learner's session table, which covers all slots below `next`. `admission` is undefined if no
   * learner could send one. Returns whether the leader took the table.
   */
  onSessions(next: number, admission: Admission | undefined): boolean {
    const isTaken = this.#phase2?.onSessions(next, admission) === true;
    if (isTaken) this.pump();
    this.#endPhase2();
    return isTaken;
  }

  /** Sends queued proposals until the pipeline is full. Called when the inbox is empty. */
  pump(): void {
    const full = this.#phase2?.fullFor;
    if (full !== undefined) this.#refuseAll(full);
    else this.#phase2?.pump(this.#queue);
    // R14: no tick may follow to drop the proposals that were answered without being sent, so drop them now.
    if (!this.needsTick) this.#watched.dropDone();
  }

  #refuseAll(reason: 'logs' | 'space'): void {
    for (const proposal of this.#queue.drain()) refuse(this.#ctx, proposal, { kind: CAUSE_OF[reason] });
  }

  /** Removes and returns all queued proposals, so that the caller can send them elsewhere. */
  takeQueue(): Proposal[] {
    this.#watched.clear();
    return this.#queue.drain();
  }

  // ── answers of acceptors ───────────────────────────────────────────────────────────────────────────────────────────

  /** Handles an acceptor's reply. Returns false if its ballot belongs to another attempt in this log (R2). */
  onAcceptor(acceptor: number, message: FromAcceptor): boolean {
    // Record the acceptor's promise whichever attempt was rejected, so that the next campaign uses a higher ballot.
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

  /** Called when a peer claims to lead the log at this ballot. */
  onClaim(peer: number, ballot: Ballot): void {
    this.#phase2?.onClaim(peer, ballot);
  }

  /** Resends pending messages after an acceptor has reconnected, because messages on its old stream may be lost. */
  onAcceptorUp(acceptor: number): void {
    (this.#phase2 ?? this.#campaign)?.onAcceptorUp(acceptor);
  }

  // ── time ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Handles timeouts. `spareBytes` and the result limit the memory of expired proposals; see `Phase2.onTick`. */
  onTick(spareBytes: number): number {
    // R14: drop expired proposals. No memory limit counts them, and they must not cause a campaign.
    if (this.#queue.drop(({ done }) => done) > 0) this.#expectsRetries = true;
    this.#watched.dropDone();
    if (this.#poll !== undefined && this.#ctx.now - this.#poll.since >= this.#ctx.options.timeoutMs)
      this.#poll = undefined;
    const abandonedBytes = this.#phase2?.onTick(spareBytes) ?? 0;
    this.#endPhase2();
    // A rival's failed campaign can leave one acceptor with a higher promise, and that acceptor would never vote for
    // this leader again. Move to a higher ballot if a quorum would promise it.
    if (this.#phase2?.takeOutbid() === true && this.isServing && this.#poll === undefined)
      this.#beginPoll('higher ballot');
    if (this.#campaign !== undefined) {
      this.#campaign.onTick();
      this.#endCampaign(this.#campaign);
    }
    return abandonedBytes;
  }

  // ── losing and resigning leadership ────────────────────────────────────────────────────────────────────────────────

  /** Steps down if phase 2 has found that this proposer lost the leadership. */
  #endPhase2(): void {
    const why = this.#phase2?.lostBecause;
    if (this.#phase2 === undefined || why === undefined) return;
    this.#phase2.noteLoss(why);
    this.#takeBack(this.#phase2);
    this.candidacy.onDeposed();
  }

  /** Ends the leadership, and puts its unanswered proposals back at the head of the queue. */
  #takeBack(phase2: Phase2): void {
    this.#phase2 = undefined;
    this.#poll = undefined;
    this.#watched.unsent();
    for (const proposal of [...phase2.unanswered(), ...this.#queue.drain()])
      if (!proposal.done) this.#queue.push(proposal);
  }

  /** Begins to resign, after a pre-vote. This proposer stays leader if too few acceptors reply to elect a successor. */
  askToResign(): void {
    if (this.#phase2 !== undefined && !this.isAskedToResign) this.#beginPoll('resign');
  }

  #beginPoll(purpose: Poll['purpose']): void {
    const ballot = freshBallot(this.#ctx, this.log, this.#highestRound);
    this.#poll = { purpose, ballot, since: this.#ctx.now, willing: 0 };
    // Override the grace period only when resigning. Otherwise acceptors must protect a rival that they have elected,
    // so that a deposed leader does not take the log back.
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

  /** Stops sending new proposals. `tryResign` completes the resignation once nothing is in flight. */
  startResigning(): void {
    this.#phase2?.startResigning();
  }

  /** Resigns if nothing is in flight. Returns whether it did. */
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
   * Drops all work in a log that is stopped or ended. The caller refuses the proposals. The acceptors get a
   * resignation, so that another proposer may try.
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

  /** Proposes the slots [from, to) again, because a learner cannot count a quorum of votes for them. */
  finish(from: number, to: number): void {
    this.#phase2?.finish(from, to);
  }

  /** Asserts the invariants that hold between two steps. Only tests call this. */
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
