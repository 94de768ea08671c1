/**
 * Where the proposals of a log go next: to the proposer that leads the log, or into a campaign of this one. It decides
 * by what heartbeats, acceptors and other proposers say about the leader (`Election`, `Candidacy`).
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

/** How many logs without proposals are taken over at a time. A log with a proposal waits behind at most so many. */
export const TAKE_OVERS_MAX = 256;
/** For so many timeouts a proposer tries to take a log over. */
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
  /** Logs that wait for their turn to be taken over, or for a proposal. */
  readonly #orphans = new Map<string, Orphan>();
  /** Logs that are being taken over, and when each makes room for the next at the latest. */
  readonly #takeOvers = new Map<string, number>();
  /**
   * Logs of peers that are gone, by the peer that is to take them over. It may be gone too, and be found out a moment
   * later.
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

  /** Logs wait for their turn to be taken over. */
  get hasOrphans(): boolean {
    return this.#orphans.size > 0;
  }

  // ── at the end of a turn ───────────────────────────────────────────────────────────────────────────────────────────

  /** Sends what waits for a log to its leader, or campaigns. */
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
      // If this proposer won the log, it would resign at once, and the peer would send the proposals here again.
      for (const proposal of stays) refuse(this.#ctx, proposal, { kind: 'draining' });
      return;
    }
    // No leader is known, and the peer that forwarded these proposals could only send them here again.
    for (const proposal of stays) leader.enqueue(proposal);
    // Acceptors name the very peer that forwards. They would say the same if they were asked again at once.
    if (candidacy.pause(backoffMs(this.#ctx, candidacy.failures))) return;
    // That peer has only promises, from a campaign that failed, and each new one renews its grace. This one may hold
    // the rest of them, so that both would wait for ever.
    if (candidacy.wasRefusedAsLed && candidacy.failures >= 2 && !this.#isLed(log)) candidacy.ignoreGrace();
    this.#campaign(leader, 'a peer forwards, and nobody is known to lead');
  }

  /** The proposer that gets the proposals of clients: the leader, or the first that campaigns. */
  #target({ log, candidacy }: LogProposer): number {
    const self = this.#ctx.self.proposer;
    if (candidacy.ignoresGrace) return self;
    const known = candidacy.leader ?? this.#election.ledBy(log);
    if (known !== undefined && known !== self && this.#election.isAlive(known)) return known;
    return this.#election.first(log, this.#ctx.isDraining ? 'self' : undefined) ?? self;
  }

  /** False when the proposal has to stay here. */
  #send(proposal: Proposal, leader: LogProposer, target: number): boolean {
    if (proposal.done) return true;
    if (proposal.via !== undefined) return this.#handOn(proposal, proposal.via.peer, leader);
    this.forwarding.forward(proposal, target);
    return true;
  }

  /**
   * A proposal that a peer forwarded goes on, once, to a leader that the peer may not reach. False: no such leader is
   * known. A proposal from the successor of a move goes back to it.
   */
  #handOn(proposal: Proposal, from: number, { log, candidacy }: LogProposer): boolean {
    if (candidacy.successor === from && this.#election.isAlive(from)) {
      // A campaign for its proposals would take the log back.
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
   * Something happened to a leader. If its campaign failed or it was deposed, decides when the next campaign begins,
   * and who leads.
   */
  review(leader: LogProposer): void {
    this.#proposers.touch(leader);
    const { candidacy } = leader;
    if (!candidacy.takeEnd()) return;
    const ctx = this.#ctx;
    // The log was handed over: the resignation of its leader reaches the acceptors at any moment.
    if (candidacy.isEager) return candidacy.waitFor(backoffMs(ctx, 1));
    const named = candidacy.wasOutbid ? undefined : candidacy.leader;
    if (named !== undefined && named !== ctx.self.proposer && this.#election.isAlive(named)) return;
    const { wasRefusedAsLed, failures } = candidacy;
    // Acceptors still give their leader its grace, and it cannot be heard from here. Another proposer may hear it;
    // after two refusals this one asks past the grace.
    const isStubborn = wasRefusedAsLed && failures >= 2;
    if (candidacy.wasOutbid || isStubborn) candidacy.ignoreGrace();
    candidacy.follow(wasRefusedAsLed && !isStubborn ? this.#election.first(leader.log, 'self') : undefined);
    candidacy.waitFor(wasRefusedAsLed ? ctx.options.timeoutMs / 2 : backoffMs(ctx, failures));
  }

  // ── what peers say ─────────────────────────────────────────────────────────────────────────────────────────────────

  /** A peer has begun or ceased to lead logs. An idle leader here may have been overtaken. */
  onLedChange(from: number, message: LedChange): void {
    this.#election.onLedChange(from, message);
    for (const { log } of message.added) {
      const leader = this.#proposers.find(log);
      if (leader?.isLeading === true) this.#proposers.touch(leader);
    }
  }

  /** A peer answers a proposal that it was given. */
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

  /** The peer did not propose it, and may have named a leader. */
  #onReturned({ proposal, peer }: Outgoing, leads: number | undefined): void {
    const { log } = proposal;
    // A peer names this proposer only if it has moved the log here. Until the move has failed, it sends every proposal
    // back.
    const isSuccessor = leads === this.#ctx.self.proposer;
    if (isSuccessor && this.#ctx.isDraining) return refuse(this.#ctx, proposal, { kind: 'draining' });
    const { candidacy } = this.#proposers.of(log);
    const named = leads === peer ? undefined : leads;
    candidacy.follow(named);
    if (named !== undefined && !this.#election.isAlive(named)) candidacy.onLeaderUnreachable();
    candidacy.waitAtLeast(backoffMs(this.#ctx, leads === undefined ? 2 : 0));
    this.#proposers.enqueue(proposal);
    // The hand-over may have been lost.
    if (isSuccessor && !candidacy.isEager && !this.#isLed(log)) this.onTakeOver(peer, { kind: 'take-over', log });
  }

  /** A peer hands over a log that it led. */
  onTakeOver(from: number, { log }: TakeOver): void {
    const ballot = this.#election.ballotOf(from, log);
    if (ballot !== undefined) this.#proposers.find(log)?.learn(ballot);
    if (!this.#ctx.isDraining) this.#succeedInTurn(log, { peer: from, ballot, isHandedOver: true });
  }

  /** A peer is gone: the first in line takes over what it led, and what it was given comes back. */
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

  /** Takes over a log that waits for that, unless it has found a leader meanwhile. */
  #adopt(log: string): void {
    const orphan = this.#orphans.get(log);
    if (orphan === undefined) return;
    this.#orphans.delete(log);
    if (!this.#isLed(log) && !this.#ctx.isDraining) this.#succeed(log, orphan);
  }

  /** A take-over has ended when the session table is there, or when it was given up. Others begin in its place. */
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
   * Proposals come back from a leader that did not answer in two timeouts, and the next campaign may go past its grace.
   */
  onTick(): void {
    const { now, options } = this.#ctx;
    // Those that are answered already are only forgotten (R14).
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
        // Without the table nothing is sent from here, also not what went to an earlier leader.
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
