/**
 * The proposer: takes proposals for any log and hands each event to the part that it concerns. Nothing here is durable:
 * ballots carry this start's incarnation, and are never used twice.
 */
import { assert, assertNever } from '../../base/assert.ts';
import { BALLOT_ZERO, type Ballot, type Owner } from '../ballot.ts';
import { BrokenLog } from '../broken-log.ts';
import { FastLogs } from '../fast/logs.ts';
import type { FromAcceptor } from '../messages.ts';
import type { Finish, Forward, PeerMessage } from '../peers.ts';
import type { QuorumSystem } from '../quorum/quorum.ts';
import type { Machine, Moment } from '../../base/step.ts';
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
  /** The options without what `slack` adds. */
  readonly #options: ProposerOptions;
  #internalToken = -1;
  #tickAt: number | undefined;
  #wasPaused = false;
  /** When an acceptor last refused something for lack of space. With another that is down, it can block a quorum. */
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

  /** Whether something waits for a time limit. Otherwise one tick for each heartbeat is enough. */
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
      // Only what is said about one log can break it.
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
   * R17: promises, votes and leaders belong to one configuration, so everything begins anew. A proposal that was sent
   * may be chosen, and goes on as a retry (R12). Those that peers have stay there.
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
   * A session table has one owner (R12): a leader feeds it values that may never be chosen, and fast voting takes all
   * in it for chosen. Whoever goes without asks again.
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
    // The attempt that asked at this ballot gets the answer.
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

  /** A learner cannot count a quorum of votes for some slots. */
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

  /** The inbox is empty: what has gathered is sent. */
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
    // First, so that a leader that did not answer in time is noticed also where its proposals expire now.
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
   * Whether this process stood still since the last tick. Messages that look late may then wait in its inbox, so nobody
   * is taken for silent before the next tick, however late that one is.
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

  /** The log was ended, as an acceptor or a learner says. */
  #onEnded(log: string): void {
    // A log is ended on purpose, so alerts must not count this as a lost leadership.
    this.#drop(log, 'it was ended', 'resigned');
    this.#ctx.stopped.delete(log);
    this.#probe.onEnded(log);
    this.#refuseAll(log, { kind: 'log-ended' });
    this.#moves.end(log);
  }

  /** Ends all that is under way in a log that cannot go on here, and says so once. The next proposal tries again. */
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

  // ── for people ─────────────────────────────────────────────────────────────────────────────────────────────────────

  get quorum(): QuorumSystem {
    return this.#ctx.quorum;
  }

  /** Entries that wait for their answer. */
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

  /** Logs that could not go on here when they were last tried, by name, and why. */
  get stopped(): ReadonlyMap<string, string> {
    return this.#ctx.stopped;
  }

  peers(): { id: number; alive: boolean; led: number }[] {
    return [...this.#election.peers()];
  }

  get ledCount(): number {
    return this.#election.ledLogs.size;
  }

  /** The logs that this proposer leads, or tries to, and those that cannot go on. */
  *status(): IterableIterator<ProposerLogStatus> {
    for (const log of this.logs()) {
      const status = this.statusOf(log);
      if (status !== undefined) yield status;
    }
  }

  /** The names of these logs, and perhaps of some others. */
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

  /** What holds between two steps. The simulator calls it after each one; production does not. */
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
  /** Ballot zero where it does not lead. */
  readonly ballot: Ballot;
  readonly watermark: number;
  readonly next: number;
  readonly queued: number;
  readonly inFlight: number;
  /** It leads, and has the session table without which it takes no values. */
  readonly hasTable: boolean;
  /** Why the log could not go on here when it was last tried; empty where it can. */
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
