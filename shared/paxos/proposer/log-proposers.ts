/**
 * Holds one `LogProposer` for each log that this proposer leads or has work for, and tracks which of them need
 * attention at a tick or at the end of a turn.
 */
import { assert } from '#shared/base/assert.ts';
import type { Election } from './election.ts';
import { LogProposer } from './log-proposer.ts';
import { note } from './context.ts';
import type { Context, Proposal } from './context.ts';

const NOTE_MS = 60_000;

export class LogProposers {
  readonly #ctx: Context;
  readonly #election: Election;
  readonly #byLog = new Map<string, LogProposer>();
  /** The log proposers that need ticks. */
  readonly #active = new Set<LogProposer>();
  /** The log proposers that had an event in this turn. */
  readonly #touched = new Set<LogProposer>();
  /**
   * The bytes of each log's session table, least recently used first. R14: the total needs a limit, because clients may
   * open thousands of sessions in every log.
   */
  readonly #tables = new Map<LogProposer, number>();
  #tableBytes = 0;
  /** The most recently used log. Its entry is already last in `#tables`, and need not be moved. */
  #lastUsed = '';
  #noteAt = 0;

  constructor(ctx: Context, election: Election) {
    this.#ctx = ctx;
    this.#election = election;
  }

  /** Returns the log's `LogProposer` if it has one. */
  find(log: string): LogProposer | undefined {
    return this.#byLog.get(log);
  }

  /**
   * Returns the log's `LogProposer`, creating it if needed. A new one is dropped at the end of the turn unless it gets
   * work.
   */
  of(log: string): LogProposer {
    const known = this.#byLog.get(log);
    if (known !== undefined) return known;
    const leader = new LogProposer(this.#ctx, log);
    this.#byLog.set(log, leader);
    this.#touched.add(leader);
    return leader;
  }

  all(): IterableIterator<LogProposer> {
    return this.#byLog.values();
  }

  get needsTick(): boolean {
    return this.#active.size > 0;
  }

  /** Queues a proposal for its log. It is sent or forwarded at the end of the turn. */
  enqueue(proposal: Proposal): void {
    const leader = this.of(proposal.log);
    leader.enqueue(proposal);
    this.touch(leader);
  }

  /** Marks a log proposer as changed, so that `endTurn` and the next tick process it. */
  touch(leader: LogProposer): void {
    this.#touched.add(leader);
    this.#active.add(leader);
    this.#updateElection(leader);
  }

  /** Drops all log proposers without notifying the acceptors. The caller must submit their proposals again. */
  clear(): void {
    this.#election.clearLed();
    for (const each of [this.#byLog, this.#active, this.#touched, this.#tables]) each.clear();
    this.#tableBytes = 0;
  }

  /** Records in `Election` whether this proposer leads the log. */
  #updateElection(leader: LogProposer): void {
    this.#election.setLed(leader.log, leader.isServing ? leader.ballot : undefined);
  }

  /** Calls `act` for each log proposer that had an event in this turn, and updates the bookkeeping. */
  endTurn(act: (leader: LogProposer) => void): void {
    if (this.#touched.size === 0) return;
    for (const leader of this.#touched) {
      act(leader);
      // Pass on all known claims to the log, including those that arrived before this proposer was elected.
      if (leader.isLeading) this.#election.passClaimsTo(leader);
      // A tick earlier in this turn may have removed the leader from `#active`, and `act` may have given it new work.
      if (leader.needsTick) this.#active.add(leader);
      this.#updateElection(leader);
      this.#measure(leader);
      this.#forget(leader);
    }
    this.#touched.clear();
  }

  #measure(leader: LogProposer): void {
    const { tableBytes } = leader;
    this.#tableBytes += tableBytes - (this.#tables.get(leader) ?? 0);
    if (tableBytes === 0 || leader.log !== this.#lastUsed) this.#tables.delete(leader);
    this.#lastUsed = leader.log;
    if (tableBytes > 0) this.#tables.set(leader, tableBytes);
  }

  /**
   * Drops session tables until the rest fit into `bytesMax`: first those of idle logs, least recently used first, then
   * those of busy logs, largest first.
   */
  fitTables(bytesMax: number): void {
    if (this.#tableBytes <= bytesMax) return;
    for (const leader of this.#tables.keys()) {
      if (this.#tableBytes <= bytesMax) return;
      if (!leader.isBusy) this.#forgetTable(leader);
    }
    for (const [leader, bytes] of [...this.#tables].sort(([, a], [, b]) => b - a)) {
      if (this.#tableBytes <= bytesMax) return;
      this.#forgetTable(leader);
      if (this.#ctx.now < this.#noteAt) continue;
      this.#noteAt = this.#ctx.now + NOTE_MS;
      note(this.#ctx, { kind: 'table-dropped', log: leader.log, bytes });
    }
  }

  #forgetTable(leader: LogProposer): void {
    leader.forgetTable();
    this.#measure(leader);
  }

  onTick(act: (leader: LogProposer) => void): void {
    let spareBytes = this.#ctx.options.abandonedBytesMax;
    for (const leader of this.#active) {
      spareBytes -= leader.onTick(spareBytes);
      act(leader);
      if (!leader.needsTick) this.#active.delete(leader);
      this.#forget(leader);
    }
  }

  /**
   * Drops a log proposer that is idle and has no work. Clients choose the names of logs, so the map could otherwise
   * grow without bound.
   */
  #forget(leader: LogProposer): void {
    if (leader.state !== 'idle' || leader.needsTick) return;
    // Stop its ticks too: a new `LogProposer` may be created for the same log.
    this.#active.delete(leader);
    if (this.#byLog.get(leader.log) === leader) this.#byLog.delete(leader.log);
  }

  /**
   * Whether this proposer may resign from the log now: either no proposal is pending, or another proposer is alive to
   * take over. Otherwise it must first answer the pending proposals.
   */
  mayResign(log: string): boolean {
    return this.#ctx.pending.size === 0 || this.#election.first(log, 'self') !== undefined;
  }

  checkInvariants(): void {
    for (const [log, leader] of this.#byLog) {
      assert(leader.log === log, 'R2', () => `the leader of ${leader.log} stands under ${log}`);
      assert(
        !leader.needsTick || this.#active.has(leader),
        'R14',
        () => `${log}: time matters to its leader, which gets no ticks`,
      );
      // An idle log proposer may have lost its work through a timeout. It must then still be in one of these sets, so
      // that it gets dropped.
      const isLookedAt = this.#active.has(leader) || this.#touched.has(leader);
      assert(leader.state !== 'idle' || isLookedAt, 'R14', () => `${log}: it is kept without any work in it`);
      leader.checkInvariants();
    }
    for (const log of this.#election.ledLogs.keys())
      assert(
        this.#byLog.get(log)?.isLeading === true || this.#isTouched(log),
        'R1',
        () => `${log}: peers hear that it is led here`,
      );
  }

  #isTouched(log: string): boolean {
    return [...this.#touched].some((leader) => leader.log === log);
  }
}
