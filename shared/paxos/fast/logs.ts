/**
 * Manages Fast Paxos for all logs of a proposer. A log is either led, or open for fast voting, in which case proposals
 * go straight to the acceptors. When fast votes collide, the log goes to a leader, which opens it again after a delay
 * that doubles each time.
 */
import type { Ballot } from '../ballot.ts';
import type { FromAcceptor } from '../messages.ts';
import type { Election } from '../proposer/election.ts';
import type { LogProposer } from '../proposer/log-proposer.ts';
import type { LogProposers } from '../proposer/log-proposers.ts';
import type { Admission, Context, Proposal } from '../proposer/context.ts';
import { FastLog } from './log.ts';
import { Opener } from './opener.ts';

/** After this many milliseconds without FAST proposals, a log's state here is dropped and the log is not opened. */
const IDLE_MS = 10_000;

/** A pending request to open a log for fast voting. It exists while FAST proposals for the log go to a leader. */
interface OpenRequest {
  /** When the last FAST proposal went to a leader. */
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
  /** Logs from which this proposer is resigning as leader in order to open them. */
  readonly #resigning = new Set<string>();
  #measuredBytes = 0;

  constructor(ctx: Context, election: Election, proposers: LogProposers) {
    this.#ctx = ctx;
    this.#election = election;
    this.#proposers = proposers;
  }

  // ── proposals ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Sends a client's FAST proposal straight to the acceptors, unless the log has a leader or is about to get one. */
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
   * Handles a FAST proposal that a peer forwarded to this proposer as the log's leader. If the log has been opened
   * since, the proposal uses fast voting, because leading again would close the log.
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
        // A leader takes over, so the ballot and slots cached for fast voting are out of date.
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

  // ── events ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Handles every reply from an acceptor. An opener needs all votes at its ballot, including those for other proposers'
   * values.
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

  /** Releases the proposals that waited for an opener, once its phase 1 has succeeded or failed. */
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
      // Forget unused logs. Clients choose the names, so the map could otherwise grow without bound.
      if (!log.isBusy && now - log.usedAt >= IDLE_MS) this.#logs.delete(name);
      else if (this.#logs.has(name)) this.#measuredBytes += log.tableBytes;
    }
    this.#fitTables(options.tableBytesMax / 2);
    for (const [name, { askedAt, waitMs }] of this.#openRequests)
      if (now - askedAt >= Math.max(IDLE_MS, 2 * waitMs)) this.#openRequests.delete(name);
    if (!this.#ctx.isDraining) this.#beginOpening();
  }

  /** The memory of the session tables in bytes, as of the last tick. */
  get tableBytes(): number {
    return this.#measuredBytes;
  }

  /**
   * Drops session tables until the rest fit into `bytesMax`. Idle logs go first, largest first, and are forgotten
   * entirely.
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

  /** Forgets a log and its opener. The caller answers the log's proposals. */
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

  /** Records that a FAST proposal goes to a leader, so that the log is opened for fast voting later. */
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

  /** Asks this proposer's leaders to resign from logs that are due to be opened and have only FAST proposals. */
  #beginOpening(): void {
    const { now, quorum, down, options } = this.#ctx;
    if (this.#openRequests.size === 0 || !quorum.isFast(((1 << quorum.size) - 1) & ~down)) return;
    for (const [log, { notBefore }] of this.#openRequests) {
      const leader = this.#proposers.find(log);
      if (now < notBefore || leader?.isServing !== true || !leader.hasOnlyFast) continue;
      // The request may be old. Let a proposer that was just elected, or was given the log by an operator, lead for a
      // while first.
      if (now - (leader.since ?? now) < options.fastWaitMsMin) continue;
      this.#resigning.add(log);
      leader.askToResign();
      this.#proposers.touch(leader);
    }
  }

  /**
   * Opens the log as soon as its resigning leader has nothing in flight. Returns false if the log is not being opened.
   */
  openAfter(leader: LogProposer): boolean {
    const { log, ballot } = leader;
    if (!this.#resigning.has(log) || leader.isAskedToResign) return false;
    if (leader.isServing) {
      // The leader did not resign, because too few acceptors replied to elect a successor. Try again later.
      this.#resigning.delete(log);
      this.#postpone(log);
      return false;
    }
    if (leader.isResigning && !leader.tryResign('the log is opened for fast voting')) return true;
    this.#resigning.delete(log);
    if (ballot === undefined || this.#ctx.isDraining) return true;
    leader.learn(ballot);
    this.#open(log, ballot);
    // Send the queued FAST proposals at the fast ballot too: electing a leader for them would close the log again.
    for (const proposal of leader.takeQueue())
      if (proposal.fast === true) this.#log(log).propose(proposal);
      else leader.enqueue(proposal);
    this.#proposers.touch(leader);
    return true;
  }

  /** Opens the log at a fast ballot higher than `above`, the ballot at which this proposer last led it. */
  #open(log: string, above: Ballot): void {
    this.#openers.set(log, new Opener(this.#ctx, log, above));
    this.#postpone(log);
  }
}
