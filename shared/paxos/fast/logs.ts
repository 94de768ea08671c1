/**
 * Fast Paxos for logs, as the rest of the proposer sees it. A log is either led, or open for fast voting, where
 * proposals go straight to the acceptors. Where fast votes collide the log goes to a leader, and the leader opens it
 * again after a wait that doubles.
 */
import type { Ballot } from '../ballot.ts';
import type { FromAcceptor } from '../messages.ts';
import type { Election } from '../proposer/election.ts';
import type { LogProposer } from '../proposer/log-proposer.ts';
import type { LogProposers } from '../proposer/log-proposers.ts';
import type { Admission, Context, Proposal } from '../proposer/context.ts';
import { FastLog } from './log.ts';
import { Opener } from './opener.ts';

/** A log without FAST proposals for this long is not opened for them, and not kept. Milliseconds. */
const IDLE_MS = 10_000;

/** A log that should be open for fast voting, because FAST proposals for it go to a leader. */
interface OpenRequest {
  /** When the last of them did. */
  askedAt: number;
  waitMs: number;
  notBefore: number;
}

export class FastLogs {
  readonly #ctx: Context;
  readonly #election: Election;
  readonly #proposers: LogProposers;
  /** Logs for which this proposer has FAST proposals. */
  readonly #logs = new Map<string, FastLog>();
  /** Logs that this proposer opened, or is opening. */
  readonly #openers = new Map<string, Opener>();
  readonly #openRequests = new Map<string, OpenRequest>();
  /** Logs whose leader here resigns so that they can be opened. */
  readonly #resigning = new Set<string>();
  #measuredBytes = 0;

  constructor(ctx: Context, election: Election, proposers: LogProposers) {
    this.#ctx = ctx;
    this.#election = election;
    this.#proposers = proposers;
  }

  // ── proposals ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** A client's FAST proposal goes straight to the acceptors, unless the log is led or about to be. */
  propose(proposal: Proposal): void {
    const { log } = proposal;
    const leader = this.#proposers.find(log);
    const isFree = leader === undefined || (leader.state === 'idle' && leader.queued === 0);
    if (isFree && this.#election.ledBy(log) === undefined) return this.#log(log).propose(proposal);
    proposal.path = 'classic';
    this.#requestOpening(log);
    this.#proposers.enqueue(proposal);
  }

  /**
   * A peer forwarded a FAST proposal for a log that was led here. A leader again would close the log if it was opened
   * since.
   */
  onForwarded(proposal: Proposal): void {
    const { log } = proposal;
    this.#requestOpening(log);
    if (this.#openers.has(log) && (this.#proposers.find(log)?.state ?? 'idle') === 'idle')
      this.#log(log).propose(proposal);
    else this.#proposers.enqueue(proposal);
  }

  #log(name: string): FastLog {
    const known = this.#logs.get(name);
    if (known !== undefined) return known;
    const log = new FastLog(this.#ctx, name, {
      toLeader: (proposals, why, opener) => {
        this.#requestOpening(name);
        if (why === 'collided') this.#postpone(name);
        // What is known of the log is not true any more.
        this.#logs.delete(name);
        if (opener !== undefined && opener !== this.#ctx.self.proposer)
          this.#proposers.of(name).candidacy.follow(opener);
        for (const proposal of proposals) this.#proposers.enqueue(proposal);
      },
      isOpening: () => this.#openers.get(name)?.isPreparing === true,
      onSent: (slot, identity, value) => {
        this.#openers.get(name)?.sends(slot, identity, value);
      },
    });
    this.#logs.set(name, log);
    return log;
  }

  // ── what happens ───────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Takes every answer of an acceptor: an opener hears all votes at its ballot, also those for the values of other
   * proposers.
   */
  onAcceptor(from: number, message: FromAcceptor): void {
    if (this.#openers.size === 0 && this.#logs.size === 0) return;
    const opener = this.#openers.get(message.log);
    const log = this.#logs.get(message.log);
    const wasPreparing = opener?.isPreparing === true;
    if (message.kind === 'promised') opener?.onPromised(from, message);
    else if (message.kind === 'opened') opener?.onOpened(from, message);
    else if (message.kind === 'accepted') {
      opener?.onAccepted(from, message);
      log?.onAccepted(from, message);
    } else if (message.kind === 'rejected') {
      opener?.onRejected(from, message);
      log?.onRejected(from, message);
    }
    if (opener !== undefined) this.#review(opener, wasPreparing);
  }

  /** Proposals that waited for an opener go on when it is done, one way or the other. */
  #review(opener: Opener, wasPreparing: boolean): void {
    if (opener.isClosed) this.#openers.delete(opener.log);
    const log = this.#logs.get(opener.log);
    if (!wasPreparing || opener.isPreparing) return;
    if (opener.isOpen) log?.onOpened(opener.ballot, opener.from);
    else log?.onNotOpened();
  }

  onAcceptorUp(acceptor: number): void {
    for (const opener of this.#openers.values()) opener.onAcceptorUp(acceptor);
  }

  onSessions(log: string, next: number, admission: Admission | undefined): void {
    this.#logs.get(log)?.onSessions(next, admission);
  }

  onTick(): void {
    const { now, options } = this.#ctx;
    for (const opener of this.#openers.values()) {
      if (opener.isAtRest) continue;
      const wasPreparing = opener.isPreparing;
      opener.onTick();
      this.#review(opener, wasPreparing);
    }
    this.#measuredBytes = 0;
    for (const [name, log] of this.#logs) {
      log.onTick();
      // Clients choose the names of logs: those that are not used are forgotten.
      if (!log.isBusy && now - log.usedAt >= IDLE_MS) this.#logs.delete(name);
      else if (this.#logs.has(name)) this.#measuredBytes += log.tableBytes;
    }
    this.#fitTables(options.tableBytesMax / 2);
    for (const [name, { askedAt, waitMs }] of this.#openRequests)
      if (now - askedAt >= Math.max(IDLE_MS, 2 * waitMs)) this.#openRequests.delete(name);
    if (!this.#ctx.isDraining) this.#beginOpening();
  }

  /** Memory of the session tables, as of the last tick. */
  get tableBytes(): number {
    return this.#measuredBytes;
  }

  /**
   * Forgets session tables until the rest fits: the largest of the logs at rest first, which are forgotten with them.
   */
  #fitTables(bytesMax: number): void {
    if (this.#measuredBytes <= bytesMax) return;
    const logs = [...this.#logs.values()];
    for (const log of logs.sort((a, b) => Number(a.isBusy) - Number(b.isBusy) || b.tableBytes - a.tableBytes)) {
      if (this.#measuredBytes <= bytesMax) return;
      this.#measuredBytes -= log.tableBytes;
      if (log.isBusy) log.forgetTable();
      else this.#logs.delete(log.log);
    }
  }

  /** Forgets a log and its opening. The proposals in it are answered elsewhere. */
  drop(log: string): void {
    this.#logs.delete(log);
    this.#openers.delete(log);
    this.#openRequests.delete(log);
  }

  /** Forgets all logs and their openings. */
  clear(): void {
    for (const each of [this.#logs, this.#openers, this.#resigning]) each.clear();
  }

  // ── from a leader to fast voting ───────────────────────────────────────────────────────────────────────────────────

  /** A FAST proposal goes to a leader: one day the log should be open for such proposals. */
  #requestOpening(log: string): void {
    const { now, options } = this.#ctx;
    const request = this.#openRequests.get(log);
    const waitMs = options.fastWaitMsMin;
    if (request === undefined) this.#openRequests.set(log, { askedAt: now, waitMs, notBefore: now + waitMs });
    else request.askedAt = now;
  }

  #postpone(log: string): void {
    const request = this.#openRequests.get(log);
    if (request === undefined) return;
    request.waitMs = Math.min(this.#ctx.options.fastWaitMsMax, 2 * request.waitMs);
    request.notBefore = this.#ctx.now + request.waitMs;
  }

  /** Has the leader here resign from logs that should be open, where no proposal needs it. */
  #beginOpening(): void {
    const { now, quorum, down, options } = this.#ctx;
    if (this.#openRequests.size === 0 || !quorum.isFast(((1 << quorum.size) - 1) & ~down)) return;
    for (const [log, { notBefore }] of this.#openRequests) {
      const leader = this.#proposers.find(log);
      if (now < notBefore || leader?.isServing !== true || !leader.hasOnlyFast) continue;
      // The wish may be old. A proposer that was just elected, or was given the log by an operator, leads it for a
      // while first.
      if (now - (leader.since ?? now) < options.fastWaitMsMin) continue;
      this.#resigning.add(log);
      leader.askToResign();
      this.#proposers.touch(leader);
    }
  }

  /** Opens the log as soon as its leader has nothing in flight. False when it is not to be opened. */
  openAfter(leader: LogProposer): boolean {
    const { log, ballot } = leader;
    if (!this.#resigning.has(log) || leader.isAskedToResign) return false;
    if (leader.isServing) {
      // Too few acceptors answered to elect anybody after this leader, so it stays.
      this.#resigning.delete(log);
      this.#postpone(log);
      return false;
    }
    if (leader.isResigning && !leader.tryResign('the log is opened for fast voting')) return true;
    this.#resigning.delete(log);
    if (ballot === undefined || this.#ctx.isDraining) return true;
    leader.learn(ballot);
    this.#open(log, ballot);
    // The proposals that gathered meanwhile take the fast ballot as well: a leader for them would close the log.
    for (const proposal of leader.takeQueue())
      if (proposal.fast === true) this.#log(log).propose(proposal);
      else leader.enqueue(proposal);
    this.#proposers.touch(leader);
    return true;
  }

  /** Opens the log at a fast ballot above this one, at which this proposer led it last. */
  #open(log: string, above: Ballot): void {
    this.#openers.set(log, new Opener(this.#ctx, log, above));
    this.#postpone(log);
  }
}
