/**
 * Decides whether the queued proposals of a log are forwarded to its leader or start a campaign at this proposer. It
 * uses what heartbeats, acceptors and other proposers report about the leader (`Election`, `Candidacy`).
 */
import type { Ballot } from '../ballot.ts';
import type { Forwarded, LedChange, LedLog, TakeOver } from '../peers.ts';
import type { Wait } from './causes.ts';
import type { Election } from './election.ts';
import { Forwarding, markSent, type Outgoing } from './forwarding.ts';
import type { LogProposer } from './log-proposer.ts';
import type { LogProposers } from './log-proposers.ts';
import { answer, judged, refuse } from './proposals.ts';
import { backoffMs, type Context, type Proposal } from './context.ts';

/**
 * Maximum number of idle logs that are taken over at the same time. A log with a proposal waits behind at most this
 * many.
 */
export const TAKE_OVERS_MAX = 256;
/** How long a proposer keeps trying to take over a log, in round timeouts. */
const EAGER_TIMEOUTS = 4;

/** A log whose leader is gone, or has handed it over. */
interface Orphan {
  readonly peer: number;
  readonly ballot: Ballot | undefined;
  readonly isHandedOver: boolean;
}

export class Routing {
  readonly #ctx: Context;
  readonly #election: Election;
  readonly #proposers: LogProposers;
  readonly forwarding: Forwarding;
  /** Logs that are queued to be taken over. A log skips the queue when a proposal for it arrives. */
  readonly #orphans = new Map<string, Orphan>();
  /** Logs that are being taken over, each with the time after which it no longer counts against `TAKE_OVERS_MAX`. */
  readonly #takeOvers = new Map<string, number>();
  /**
   * The logs of dead peers, keyed by the peer that is expected to take them over. They are remembered briefly, because
   * that peer may turn out to be dead too.
   */
  readonly #leftTo = new Map<number, { readonly until: number; readonly logs: Map<string, LedLog> }>();

  constructor(ctx: Context, election: Election, proposers: LogProposers) {
    this.#ctx = ctx;
    this.#election = election;
    this.#proposers = proposers;
    this.forwarding = new Forwarding(ctx);
  }

  /** The live proposer that leads the log, as far as is known here. */
  leaderOf(log: string): number | undefined {
    const leader = this.#proposers.find(log);
    if (leader?.isServing === true) return this.#ctx.self.proposer;
    return this.#election.ledBy(log) ?? leader?.candidacy.leader;
  }

  /** Whether any log is queued to be taken over. */
  get hasOrphans(): boolean {
    return this.#orphans.size > 0;
  }

  // ── at the end of a turn ───────────────────────────────────────────────────────────────────────────────────────────

  /** Forwards the log's queued proposals to its leader, or starts a campaign. */
  route(leader: LogProposer): void {
    const { candidacy, log } = leader;
    const { self, isDraining } = this.#ctx;
    if (leader.queued > 0) this.#adopt(log);
    if (leader.state !== 'idle' || !candidacy.mayBegin) return;
    if (candidacy.isEager && this.#election.ledBy(log) !== undefined) candidacy.onLeaderAlive();
    if (candidacy.isEager && !isDraining) return this.#campaign(leader, 'proposals wait');
    if (leader.queued === 0) return;
    const target = this.#target(leader);
    if (target === self.proposer) return this.#campaign(leader, 'proposals wait');
    const stays = leader.takeQueue().filter((proposal) => !this.#send(proposal, leader, target));
    if (stays.length === 0) return;
    if (isDraining && this.#proposers.mayResign(log)) {
      // Refuse instead of campaigning during a shutdown. This proposer would resign as soon as it won, and the peer
      // would forward the proposals here again.
      for (const proposal of stays) refuse(this.#ctx, proposal, { kind: 'draining' });
      return;
    }
    // These proposals came from a peer, and no other leader is known. Keep them, because the peer would only forward
    // them here again.
    for (const proposal of stays) leader.enqueue(proposal);
    // If acceptors rejected the last campaign because the forwarding peer leads, back off first: they would reject an
    // immediate retry too.
    if (candidacy.pause(backoffMs(this.#ctx, candidacy.failures))) return;
    // That peer does not really lead: it holds some promises from a failed campaign, and each new campaign renews its
    // grace period. This proposer may hold the other promises, so override the grace period, or both would wait
    // forever.
    if (candidacy.wasRefusedAsLed && candidacy.failures >= 2 && !this.#isLed(log)) candidacy.ignoreGrace();
    this.#campaign(leader, 'a peer forwards, and nobody is known to lead');
  }

  /**
   * Returns the proposer that should get clients' proposals for the log: the known leader, or else the one that should
   * campaign.
   */
  #target({ log, candidacy }: LogProposer): number {
    const self = this.#ctx.self.proposer;
    if (candidacy.ignoresGrace) return self;
    const known = candidacy.leader ?? this.#election.ledBy(log);
    if (known !== undefined && known !== self && this.#election.isAlive(known)) return known;
    return this.#election.first(log, this.#ctx.isDraining ? 'self' : undefined) ?? self;
  }

  /** Forwards or refuses a proposal. Returns false if it must stay in this proposer's queue. */
  #send(proposal: Proposal, leader: LogProposer, target: number): boolean {
    if (proposal.done) return true;
    if (proposal.via !== undefined) return this.#handOn(proposal, proposal.via.peer, leader);
    this.forwarding.forward(proposal, target);
    return true;
  }

  /**
   * Forwards a peer's proposal once more, to a leader that the peer may be unable to reach. Returns false if no such
   * leader is known. A proposal from the successor of a hand-over is returned to that successor.
   */
  #handOn(proposal: Proposal, from: number, { log, candidacy }: LogProposer): boolean {
    if (candidacy.successor === from && this.#election.isAlive(from)) {
      // Send the proposal back: campaigning for it would take the log away from the successor again.
      refuse(this.#ctx, proposal, { kind: 'led-elsewhere', proposer: from }, from);
      return true;
    }
    const named = candidacy.refusedFor ?? candidacy.successor;
    const leads =
      this.#election.ledBy(log) ?? (named !== undefined && this.#election.isAlive(named) ? named : undefined);
    if (leads === undefined || leads === from || leads === this.#ctx.self.proposer) return false;
    if (proposal.relayed) refuse(this.#ctx, proposal, { kind: 'led-elsewhere', proposer: leads }, leads);
    else this.forwarding.forward(proposal, leads);
    return true;
  }

  #campaign(leader: LogProposer, why: string): void {
    leader.campaign(why);
    this.#proposers.touch(leader);
  }

  // ── after a campaign ───────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Call this after any event at a log proposer. If its campaign has failed or it was deposed, this decides when the
   * next campaign may begin and whom to regard as the leader.
   */
  review(leader: LogProposer): void {
    this.#proposers.touch(leader);
    const { candidacy } = leader;
    if (!candidacy.takeEnd()) return;
    const ctx = this.#ctx;
    // This proposer is taking over the log, so retry soon: the old leader's resignation should reach the acceptors at
    // any moment.
    if (candidacy.isEager) return candidacy.waitFor(backoffMs(ctx, 1));
    const named = candidacy.wasOutbid ? undefined : candidacy.leader;
    if (named !== undefined && named !== ctx.self.proposer && this.#election.isAlive(named)) return;
    const { wasRefusedAsLed, failures } = candidacy;
    // Acceptors still protect a leader whose heartbeats do not reach this proposer. First forward to another proposer,
    // which may reach that leader. After two rejections, override the grace period.
    const isStubborn = wasRefusedAsLed && failures >= 2;
    if (candidacy.wasOutbid || isStubborn) candidacy.ignoreGrace();
    candidacy.follow(wasRefusedAsLed && !isStubborn ? this.#election.first(leader.log, 'self') : undefined);
    candidacy.waitFor(wasRefusedAsLed ? ctx.options.timeoutMs / 2 : backoffMs(ctx, failures));
  }

  // ── messages from peers ────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Handles a change in the logs that a peer leads. If this proposer leads one of the added logs, it may have been
   * deposed without noticing.
   */
  onLedChange(from: number, message: LedChange): void {
    this.#election.onLedChange(from, message);
    for (const { log } of message.added) {
      const leader = this.#proposers.find(log);
      if (leader?.isLeading === true) this.#proposers.touch(leader);
    }
  }

  /** Handles a peer's answer to a forwarded proposal. */
  onForwarded(message: Forwarded): void {
    const outgoing = this.forwarding.take(message);
    if (outgoing === undefined) return;
    const { proposal } = outgoing;
    const given = message.answer;
    if (given.kind === 'refused' && given.outcome === 'unknown') markSent(proposal);
    else proposal.sent = outgoing.wasSent;
    if (given.kind === 'refused' && given.code === 'UNAVAILABLE') return this.#onReturned(outgoing, given.leader);
    answer(this.#ctx, proposal, judged(proposal, given));
  }

  /**
   * Queues a forwarded proposal again after the peer has returned it as UNAVAILABLE. `leads` is the leader that the
   * peer suggested, if any.
   */
  #onReturned({ proposal, peer }: Outgoing, leads: number | undefined): void {
    const { log } = proposal;
    // A peer suggests this proposer only if it has handed the log over to it. The peer returns every proposal until
    // that hand-over times out.
    const isSuccessor = leads === this.#ctx.self.proposer;
    if (isSuccessor && this.#ctx.isDraining) return refuse(this.#ctx, proposal, { kind: 'draining' });
    const { candidacy } = this.#proposers.of(log);
    const named = leads === peer ? undefined : leads;
    candidacy.follow(named);
    if (named !== undefined && !this.#election.isAlive(named)) candidacy.onLeaderUnreachable();
    candidacy.waitAtLeast(backoffMs(this.#ctx, leads === undefined ? 2 : 0));
    this.#proposers.enqueue(proposal);
    // The peer's `take-over` message may have been lost, so act as if it had arrived.
    if (isSuccessor && !candidacy.isEager && !this.#isLed(log)) this.onTakeOver(peer, { kind: 'take-over', log });
  }

  /** A peer hands over a log that it led. */
  onTakeOver(from: number, { log }: TakeOver): void {
    const ballot = this.#election.ballotOf(from, log);
    if (ballot !== undefined) this.#proposers.find(log)?.learn(ballot);
    if (!this.#ctx.isDraining) this.#succeedInTurn(log, { peer: from, ballot, isHandedOver: true });
  }

  /**
   * Handles a dead peer: each log that it led is taken over by the proposer that is next in line, and the proposals
   * forwarded to it are queued here again.
   */
  onPeerGone(peer: number, led: readonly LedLog[]): void {
    const left = [...(this.#leftTo.get(peer)?.logs.values() ?? [])].filter(({ log }) => !this.#isLed(log));
    this.#leftTo.delete(peer);
    for (const { log, ballot } of [...left, ...led]) {
      const next = this.#election.first(log);
      if (next !== undefined && next !== this.#ctx.self.proposer) this.#leaveTo(next, { log, ballot });
      const isNext = !this.#ctx.isDraining && next === this.#ctx.self.proposer;
      const leader = this.#proposers.find(log);
      leader?.candidacy.unfollow(peer);
      leader?.learn(ballot);
      if (isNext) this.#succeedInTurn(log, { peer, ballot, isHandedOver: false });
    }
    for (const proposal of this.forwarding.takeBack((outgoing) => outgoing.peer === peer)) {
      const { candidacy } = this.#proposers.of(proposal.log);
      candidacy.unfollow(peer);
      candidacy.stopWaiting();
      this.#proposers.enqueue(proposal);
    }
  }

  #leaveTo(peer: number, led: LedLog): void {
    const logs = this.#leftTo.get(peer)?.logs ?? new Map<string, LedLog>();
    const { now, options } = this.#ctx;
    this.#leftTo.set(peer, { until: now + 2 * options.silenceMsMax, logs: logs.set(led.log, led) });
  }

  #isLed(log: string): boolean {
    return this.#election.ledBy(log) !== undefined || this.#proposers.find(log)?.isLeading === true;
  }

  #succeedInTurn(log: string, orphan: Orphan): void {
    if (this.#takeOvers.size < TAKE_OVERS_MAX) this.#succeed(log, orphan);
    else this.#orphans.set(log, orphan);
  }

  #succeed(log: string, { peer, ballot, isHandedOver }: Orphan): void {
    const leader = this.#proposers.of(log);
    if (ballot !== undefined) leader.learn(ballot);
    this.#takeOvers.set(log, this.#ctx.now + EAGER_TIMEOUTS * this.#ctx.options.timeoutMs);
    if (isHandedOver) this.takeOver(leader, `handed over by proposer ${peer}`);
    else this.takeOver(leader, `proposer ${peer} is silent`, true);
  }

  /** Starts taking over a log that is queued for that, unless it has got a leader meanwhile. */
  #adopt(log: string): void {
    const orphan = this.#orphans.get(log);
    if (orphan === undefined) return;
    this.#orphans.delete(log);
    if (!this.#isLed(log) && !this.#ctx.isDraining) this.#succeed(log, orphan);
  }

  /**
   * Starts queued take-overs as running ones end. A take-over ends when the session table has arrived, or when it times
   * out or is abandoned.
   */
  #adoptNext(): void {
    for (const [log, until] of this.#takeOvers)
      if (this.#ctx.now >= until || this.#proposers.find(log)?.hasTable !== false) this.#takeOvers.delete(log);
    for (const log of this.#orphans.keys()) {
      if (this.#takeOvers.size >= TAKE_OVERS_MAX) return;
      this.#adopt(log);
    }
  }

  /** Campaigns for a log that has no leader any more, also when nothing waits for it. */
  takeOver(leader: LogProposer, why: string, suspectsDeath = false): void {
    leader.candidacy.beEager(EAGER_TIMEOUTS * this.#ctx.options.timeoutMs, suspectsDeath);
    if (leader.state === 'idle') this.#campaign(leader, why);
  }

  /**
   * Takes back the proposals that a leader has not answered within two timeouts. The next campaign may override that
   * leader's grace period.
   */
  onTick(): void {
    const { now, options } = this.#ctx;
    // R14: also remove proposals that have expired meanwhile. `takeBack` drops those instead of returning them.
    const isOver = ({ at, proposal }: Outgoing): boolean => proposal.done || now - at >= 2 * options.timeoutMs;
    for (const proposal of this.forwarding.takeBack(isOver)) {
      this.#proposers.of(proposal.log).candidacy.ignoreGrace();
      this.#proposers.enqueue(proposal);
    }
    this.#adoptNext();
    for (const [peer, { until }] of this.#leftTo) if (now >= until) this.#leftTo.delete(peer);
  }

  waitOf(proposal: Proposal): Wait {
    const leader = this.#proposers.find(proposal.log);
    switch (leader?.state) {
      case 'leading':
        // A leader sends nothing without the session table, not even proposals that were already sent to an earlier
        // leader.
        if (!leader.hasTable) return 'session-table';
        return proposal.sent ? 'votes' : 'pipeline';
      case 'asking':
      case 'preparing':
        return 'promises';
      default:
        if (proposal.sent) return 'leader-answer';
        return leader?.candidacy.wasRefusedAsLed === true ? 'leader-unreachable' : 'election';
    }
  }
}
