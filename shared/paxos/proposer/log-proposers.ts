/**
 * The logs that this proposer leads, or has work for: one `LogProposer` each, and which of them time or the end of a
 * turn may move.
 */
import { assert } from '../../base/assert.ts';
import type { Election } from './election.ts';
import { LogProposer } from './log-proposer.ts';
import { note } from './context.ts';
import type { Context, Proposal } from './context.ts';

const NOTE_MS = 60_000;

export class LogProposers {
  readonly #ctx: Context;
  readonly #election: Election;
  readonly #byLog = new Map<string, LogProposer>();
  /** Those that time may move. */
  readonly #active = new Set<LogProposer>();
  /** Those to which something happened since the last turn. */
  readonly #touched = new Set<LogProposer>();
  /**
   * Memory of the session tables, by the last use of their logs: people may open thousands of sessions in every log
   * (R14).
   */
  readonly #tables = new Map<LogProposer, number>();
  #tableBytes = 0;
  /** The log that was used last: its table needs no new place. */
  #lastUsed = '';
  #noteAt = 0;

  constructor(ctx: Context, election: Election) {
    this.#ctx = ctx;
    this.#election = election;
  }

  /** The leader of the log, if there is work in it. */
  find(log: string): LogProposer | undefined {
    return this.#byLog.get(log);
  }

  /** The leader of the log, made if there is none. It is forgotten at the end of the turn if it got no work. */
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

  /** Gives a proposal to the leader of its log; at the end of the turn it is sent or routed. */
  enqueue(proposal: Proposal): void {
    const leader = this.of(proposal.log);
    leader.enqueue(proposal);
    this.touch(leader);
  }

  /** Something happened to it: the end of the turn looks what follows. */
  touch(leader: LogProposer): void {
    this.#touched.add(leader);
    this.#active.add(leader);
    this.#updateElection(leader);
  }

  /** Forgets all leaders, without a word to acceptors. Their proposals are for the caller to place again. */
  clear(): void {
    this.#election.clearLed();
    for (const each of [this.#byLog, this.#active, this.#touched, this.#tables]) each.clear();
    this.#tableBytes = 0;
  }

  /** Tells the election whether the log is led here. */
  #updateElection(leader: LogProposer): void {
    this.#election.setLed(leader.log, leader.isServing ? leader.ballot : undefined);
  }

  /** Ends a turn: acts on every leader to which something happened in it. */
  endTurn(act: (leader: LogProposer) => void): void {
    if (this.#touched.size === 0) return;
    for (const leader of this.#touched) {
      act(leader);
      // A claim may also have come before this one was elected.
      if (leader.isLeading) this.#election.passClaimsTo(leader);
      // A tick in this turn may have found it at rest.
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
   * Has leaders forget their tables until the rest fits: those that were unused the longest, and then the largest of
   * the busy ones.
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

  /** Clients choose the names of logs, so a log that is not led here, and has nothing waiting, is forgotten. */
  #forget(leader: LogProposer): void {
    if (leader.state !== 'idle' || leader.needsTick) return;
    // It must not be ticked again: by then another leader may stand under the name of its log.
    this.#active.delete(leader);
    if (this.#byLog.get(leader.log) === leader) this.#byLog.delete(leader.log);
  }

  /**
   * While this proposer shuts down: whether it may resign from the log at once. Otherwise it first answers all that
   * waits.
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
      // Time alone may end its work. The next tick then forgets it.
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
