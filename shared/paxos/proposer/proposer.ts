/**
 * The proposer: takes proposals for any log, and dispatches each event to the component that it concerns. It stores
 * nothing on disk. Its ballots include the random incarnation of this process, so none is reused after a restart.
 */
import { assert, assertNever } from '#shared/base/assert.ts';
import { BALLOT_ZERO, type Ballot, type Owner } from '../ballot.ts';
import { BrokenLog } from '../broken-log.ts';
import { FastLogs } from '../fast/logs.ts';
import type { FromAcceptor } from '../messages.ts';
import type { Finish, Forward, PeerMessage } from '../peers.ts';
import type { QuorumSystem } from '../quorum/quorum.ts';
import type { Machine, Moment } from '#shared/base/step.ts';
import type { Cause } from './causes.ts';
import { Decrees } from './decrees.ts';
import { Election } from './election.ts';
import { GapFill } from './gap-fill.ts';
import type { LogProposer } from './log-proposer.ts';
import { LogProposers } from './log-proposers.ts';
import { Moves } from './moves.ts';
import { Probe } from './probe.ts';
import { admit, answer, entriesIn, judged, refuse } from './proposals.ts';
import { Routing } from './routing.ts';
import {
  createContext,
  note,
  noteStopped,
  type Context,
  type Proposal,
  type ProposerEffect,
  type ProposerEvent,
  type ProposerOptions,
} from './context.ts';

export type { ProposerEvent } from './context.ts';

export class Proposer implements Machine<ProposerEvent, ProposerEffect> {
  readonly #ctx: Context;
  readonly #election: Election;
  readonly #proposers: LogProposers;
  readonly #routing: Routing;
  readonly #moves: Moves;
  readonly #fast: FastLogs;
  readonly #decrees: Decrees;
  readonly #gapFill: GapFill;
  readonly #probe: Probe;
  /** The configured options, without the extensions from `slack` events. */
  readonly #options: ProposerOptions;
  #internalToken = -1;
  #tickAt: number | undefined;
  #wasPaused = false;
  /**
   * When an acceptor last rejected a request for lack of space. Timeout errors mention this, because one full acceptor
   * and one that is down can block a quorum.
   */
  #refusedForSpaceAt = -Infinity;

  constructor(
    self: Owner,
    quorum: QuorumSystem,
    proposers: readonly number[],
    noOp: Uint8Array,
    options: Partial<ProposerOptions> = {},
  ) {
    const ctx = createContext(self, quorum, noOp, options);
    this.#ctx = ctx;
    this.#options = ctx.options;
    this.#election = new Election(ctx, proposers);
    this.#proposers = new LogProposers(ctx, this.#election);
    this.#routing = new Routing(ctx, this.#election, this.#proposers);
    this.#moves = new Moves(ctx, this.#election, this.#proposers, this.#routing);
    this.#fast = new FastLogs(ctx, this.#election, this.#proposers);
    this.#decrees = new Decrees(ctx);
    this.#gapFill = new GapFill(ctx, this.#election);
    this.#probe = new Probe(ctx);
  }

  /** Probes in a row that no quorum answered in time. */
  get failedProbes(): number {
    return this.#probe.failures;
  }

  /** Whether a timeout is pending, so that frequent ticks are needed. Otherwise one tick per heartbeat is enough. */
  get needsTick(): boolean {
    const { pending, isDraining } = this.#ctx;
    if (pending.size > 0 || isDraining || this.#wasPaused) return true;
    return this.#proposers.needsTick || this.#routing.hasOrphans || this.#election.missesHeartbeat;
  }

  step(event: ProposerEvent, moment: Moment): ProposerEffect[] {
    const ctx = this.#ctx;
    ctx.now = moment.now;
    ctx.random = moment.random;
    try {
      this.#handle(event);
    } catch (error) {
      // Only an acceptor's message or a session table can reveal a broken log. Any other error is a bug, and ends the
      // process.
      const log = event.kind === 'acceptor' ? event.message.log : event.kind === 'sessions' ? event.log : undefined;
      if (!(error instanceof BrokenLog) || log === undefined) throw error;
      this.#stop(log, error.message);
    }
    return ctx.out.splice(0);
  }

  #handle(event: ProposerEvent): void {
    switch (event.kind) {
      case 'propose':
        return this.#onPropose(event);
      case 'cancel': {
        const proposal = this.#ctx.pending.get(event.token);
        if (proposal !== undefined) proposal.deadline = this.#ctx.now;
        return;
      }
      case 'acceptor':
        return this.#onAcceptor(event.from, event.message);
      case 'acceptor-up':
        this.#ctx.down &= ~(1 << event.acceptor);
        for (const leader of this.#proposers.all()) leader.onAcceptorUp(event.acceptor);
        return this.#fast.onAcceptorUp(event.acceptor);
      case 'acceptor-down':
        this.#ctx.down |= 1 << event.acceptor;
        return;
      case 'peer':
        return this.#onPeer(event.from, event.message);
      case 'peer-down':
        if (event.refused) this.#routing.onPeerGone(event.peer, this.#election.onRefused(event.peer));
        return;
      case 'peer-listed':
        return this.#election.add(event.peer);
      case 'peer-forgotten':
        return this.#routing.onPeerGone(event.peer, this.#election.forget(event.peer));
      case 'preferred':
        this.#election.isPreferred = event.isPreferred;
        return;
      case 'sessions':
        return this.#onSessions(event);
      case 'log-ended':
        return this.#onEnded(event.log);
      case 'slot':
        return this.#decrees.onSlot(event.log, event.entry);
      case 'finish':
        return this.#onFinish({ ...event, kind: 'finish' });
      case 'move':
        return this.#moves.move(event);
      case 'configured':
        return this.#onConfigured(event.quorum);
      case 'drain':
        return this.#moves.drain();
      case 'slack':
        return this.#onSlack(event);
      case 'tick':
        return this.#onTick();
      case 'turn':
        return this.#onTurn();
      default:
        return assertNever(event);
    }
  }

  // ── proposals ──────────────────────────────────────────────────────────────────────────────────────────────────────

  #onPropose(event: ProposerEvent & { kind: 'propose' }): void {
    const ctx = this.#ctx;
    const proposal = admit(ctx, event.token, event, undefined);
    if (event.refusal !== undefined) answer(ctx, proposal, judged(proposal, event.refusal));
    else if (ctx.isDraining) refuse(ctx, proposal, { kind: 'draining' });
    else this.#begin(proposal);
  }

  #begin(proposal: Proposal): void {
    const { protocol } = proposal;
    if (proposal.isDecree) this.#decrees.propose(proposal, protocol === 'fast' ? 'fast' : 'basic');
    else if (protocol === 'fast' && proposal.path === undefined) this.#fast.propose(proposal);
    else this.#proposers.enqueue(proposal);
  }

  /**
   * R17: switches to a new configuration. Promises, votes and leaders belong to one configuration, so all of them are
   * dropped. A proposal that was already sent may be chosen, and continues as a retry (R12). Forwarded proposals stay
   * with their peers.
   */
  #onConfigured(quorum: QuorumSystem): void {
    const ctx = this.#ctx;
    ctx.quorum = quorum;
    ctx.down = 0;
    ctx.out.push({ kind: 'configured' });
    for (const part of [this.#proposers, this.#decrees, this.#fast, this.#gapFill, this.#probe]) part.clear();
    const elsewhere = this.#routing.forwarding.proposals();
    for (const proposal of [...ctx.pending.values()].filter((each) => !elsewhere.has(each))) {
      proposal.retry ||= proposal.sent;
      this.#begin(proposal);
    }
  }

  #onForward(from: number, message: Forward): void {
    const { log, id, incarnation } = message;
    const proposal = admit(this.#ctx, this.#internalToken--, message, { peer: from, id, incarnation });
    if (this.#ctx.isDraining) return refuse(this.#ctx, proposal, { kind: 'draining' });
    this.#proposers.find(log)?.candidacy.onForward(from);
    if (message.fast === true) this.#fast.onForwarded(proposal);
    else this.#proposers.enqueue(proposal);
  }

  /**
   * R12: gives a session table to the leader or to fast voting, never to both. A leader feeds the table values that may
   * never be chosen, whereas fast voting treats everything in it as chosen. The one that goes without requests another
   * table.
   */
  #onSessions({ log, next, admission }: ProposerEvent & { kind: 'sessions' }): void {
    const leader = this.#proposers.find(log);
    const isTaken = leader?.onSessions(next, admission) === true;
    if (leader !== undefined) this.#proposers.touch(leader);
    if (!isTaken) this.#fast.onSessions(log, next, admission);
  }

  // ── acceptors and peers ────────────────────────────────────────────────────────────────────────────────────────────

  #onAcceptor(from: number, message: FromAcceptor): void {
    if (message.kind === 'rejected' && message.reason === 'ended') return this.#onEnded(message.log);
    if (message.kind === 'rejected' && message.reason === 'space') this.#refusedForSpaceAt = this.#ctx.now;
    this.#fast.onAcceptor(from, message);
    // Offer the reply to each component in turn, until the one that owns its ballot takes it.
    const leader = this.#proposers.find(message.log);
    if (leader?.onAcceptor(from, message) === true) return this.#routing.review(leader);
    if (this.#decrees.onAcceptor(from, message) || this.#gapFill.onAcceptor(from, message)) return;
    this.#probe.onAcceptor(from, message);
  }

  #onPeer(from: number, message: PeerMessage): void {
    switch (message.kind) {
      case 'heartbeat':
        return this.#election.onHeartbeat(message);
      case 'led-change':
        return this.#routing.onLedChange(from, message);
      case 'led?':
        return this.#election.onLedQuestion(from);
      case 'take-over':
        return this.#routing.onTakeOver(from, message);
      case 'forward':
        return this.#onForward(from, message);
      case 'forwarded':
        return this.#routing.onForwarded(message);
      case 'progress':
        return this.#routing.forwarding.onProgress(message);
      case 'finish':
        return this.#onFinish(message);
      default:
        return assertNever(message);
    }
  }

  /** Handles a request to finish slots for which a learner cannot count a quorum of votes. */
  #onFinish(finish: Finish): void {
    const { log, from, to } = finish;
    const leader = this.#proposers.find(log);
    if (leader?.isLeading === true) {
      leader.finish(from, to);
      return this.#proposers.touch(leader);
    }
    if (leader !== undefined && leader.state !== 'idle') return;
    this.#gapFill.finish(finish, this.#decrees.has(log) || this.#probe.has(log));
  }

  // ── time ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Runs when the inbox is empty: sends or forwards everything that was queued during the turn. */
  #onTurn(): void {
    this.#moves.startResigning();
    this.#proposers.endTurn((leader) => {
      leader.pump();
      this.#routing.route(leader);
      if (!this.#fast.openAfter(leader)) this.#moves.resign(leader);
    });
    this.#proposers.fitTables(this.#options.tableBytesMax - this.#fast.tableBytes);
    this.#election.announce();
    this.#moves.endTurn();
  }

  #onSlack({ roundMs, silenceMs }: ProposerEvent & { kind: 'slack' }): void {
    this.#election.allowLate(silenceMs);
    const { timeoutMs, resendMs } = this.#options;
    this.#ctx.options = { ...this.#options, timeoutMs: timeoutMs + roundMs, resendMs: resendMs + roundMs };
  }

  #onTick(): void {
    if (this.#isPaused()) return this.#election.onPause();
    for (const { peer, led } of this.#election.onTick()) this.#routing.onPeerGone(peer, led);
    // Run this before `#expire`, so that an unresponsive leader is noticed even if the proposals forwarded to it expire
    // in this tick.
    this.#routing.onTick();
    this.#expire();
    this.#proposers.onTick((leader) => {
      this.#routing.review(leader);
    });
    this.#moves.yieldToPreferred();
    this.#decrees.onTick();
    this.#fast.onTick();
    this.#gapFill.onTick();
    this.#probe.onTick();
  }

  /**
   * Whether this process was paused since the last tick. Messages that seem overdue may then still be unread, so
   * timeouts are skipped for this tick. They are never skipped twice in a row.
   */
  #isPaused(): boolean {
    const { now, options } = this.#ctx;
    const sleptMs = now - (this.#tickAt ?? now);
    this.#tickAt = now;
    this.#wasPaused = sleptMs > 2 * options.heartbeatMs && !this.#wasPaused;
    if (this.#wasPaused) note(this.#ctx, { kind: 'pause', ms: sleptMs });
    return this.#wasPaused;
  }

  /** Refuses proposals that were not chosen in time. */
  #expire(): void {
    const ctx = this.#ctx;
    for (const proposal of ctx.pending.values()) {
      if (ctx.now < proposal.deadline) continue;
      const wait = this.#decrees.waitOf(proposal.log) ?? this.#routing.waitOf(proposal);
      const sawFullDisk = this.#refusedForSpaceAt >= proposal.since;
      refuse(ctx, proposal, { kind: 'late', ms: ctx.now - proposal.since, wait, sawFullDisk });
    }
    this.#decrees.expire();
  }

  /** Handles an acceptor's or learner's report that the log was ended. */
  #onEnded(log: string): void {
    // A log is ended on purpose, so alerts must not count this as a lost leadership.
    this.#drop(log, 'it was ended', 'resigned');
    this.#ctx.stopped.delete(log);
    this.#probe.onEnded(log);
    this.#refuseAll(log, { kind: 'log-ended' });
    this.#moves.end(log);
  }

  /**
   * Stops a log in which a rule was broken: drops its work, refuses its proposals, and emits a note once. The next
   * proposal tries again.
   */
  #stop(log: string, why: string): void {
    this.#drop(log, why, 'lost');
    noteStopped(this.#ctx, log, why);
    this.#refuseAll(log, { kind: 'log-stopped', why });
  }

  #drop(log: string, why: string, change: 'resigned' | 'lost'): void {
    const leader = this.#proposers.find(log);
    if (leader !== undefined) {
      leader.abandon(why, change);
      this.#proposers.touch(leader);
    }
    this.#decrees.drop(log);
    this.#fast.drop(log);
    this.#gapFill.drop(log);
    this.#probe.drop(log);
  }

  #refuseAll(log: string, cause: Cause): void {
    const elsewhere = this.#routing.forwarding.proposals();
    for (const proposal of this.#ctx.pending.values())
      if (proposal.log === log && !elsewhere.has(proposal)) refuse(this.#ctx, proposal, cause);
  }

  // ── status ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  get quorum(): QuorumSystem {
    return this.#ctx.quorum;
  }

  /** The number of entries that wait for an answer. */
  get pending(): number {
    return entriesIn(this.#ctx.pending.values());
  }

  get isDraining(): boolean {
    return this.#ctx.isDraining;
  }

  /** The live proposer that leads the log, as far as is known here. */
  leaderOf(log: string): number | undefined {
    return this.#routing.leaderOf(log);
  }

  /** The logs whose last attempt at this proposer hit a broken rule, each with the reason. */
  get stopped(): ReadonlyMap<string, string> {
    return this.#ctx.stopped;
  }

  peers(): { id: number; alive: boolean; led: number }[] {
    return [...this.#election.peers()];
  }

  get ledCount(): number {
    return this.#election.ledLogs.size;
  }

  /** Yields the status of each log that this proposer leads, tries to lead, or has stopped. */
  *status(): IterableIterator<ProposerLogStatus> {
    for (const log of this.logs()) {
      const status = this.statusOf(log);
      if (status !== undefined) yield status;
    }
  }

  /**
   * Yields the name of every log in `status`, and possibly of some idle logs, for which `statusOf` returns undefined.
   */
  *logs(): IterableIterator<string> {
    for (const { log } of this.#proposers.all()) yield log;
    for (const log of this.#ctx.stopped.keys()) if (this.#proposers.find(log) === undefined) yield log;
  }

  statusOf(log: string): ProposerLogStatus | undefined {
    const stopped = this.#ctx.stopped.get(log);
    const leader = this.#proposers.find(log);
    if (leader === undefined) return stopped === undefined ? undefined : { ...NOTHING, log, stopped };
    if (leader.state === 'idle' && leader.queued === 0) return undefined;
    return {
      log,
      state: leader.state,
      ballot: leader.ballot ?? BALLOT_ZERO,
      watermark: leader.watermark,
      next: leader.next,
      queued: leader.queuedEntries,
      inFlight: leader.inFlight,
      hasTable: leader.hasTable,
      stopped: stopped ?? '',
    };
  }

  /**
   * Asserts the invariants that hold between two steps. The simulator calls this after each step; production does not.
   */
  checkInvariants(): void {
    const { pending, watched } = this.#ctx;
    let progress = 0;
    for (const [token, proposal] of pending) {
      assert(!proposal.done && proposal.token === token, 'R12', () => `proposal ${token} is answered and pending`);
      if (proposal.progress) progress++;
    }
    assert(progress === watched, 'R14', () => `${watched} proposals count as watched, not ${progress}`);
    this.#proposers.checkInvariants();
  }
}

export interface ProposerLogStatus {
  readonly log: string;
  readonly state: LogProposer['state'];
  /** The leader's ballot, or ballot zero if this proposer does not lead the log. */
  readonly ballot: Ballot;
  readonly watermark: number;
  readonly next: number;
  readonly queued: number;
  readonly inFlight: number;
  /** Whether this proposer leads the log and has its session table, which it needs before it can send proposals. */
  readonly hasTable: boolean;
  /** Why the last attempt in this log was stopped; empty if it was not. */
  readonly stopped: string;
}

const NOTHING = {
  state: 'idle',
  ballot: BALLOT_ZERO,
  watermark: 0,
  next: 0,
  queued: 0,
  inFlight: 0,
  hasTable: false,
} as const;
