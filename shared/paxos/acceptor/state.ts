/** The state of an acceptor, and how it is rebuilt from the records of the journal. */
import { assert, assertNever } from '#shared/base/assert.ts';
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { tombstoneOf, tombstonePages } from '#shared/base/tombstone.ts';
import { compareBallots, isInherited, maxBallot, sameBallot } from '../ballot.ts';
import type { AcceptorRecord, RecordedLearner } from '../messages.ts';
import { ANY_TWO_DISKS } from './holders.ts';
import type { HolderRule } from './holders.ts';
import { isPartial, newLog, openFastVoting, raisePromise, raiseWatermark, restoreHead, statusOf } from './log.ts';
import type { AcceptorLogStatus, LogRecord } from './log.ts';

type VoteRecord = AcceptorRecord & { kind: 'vote' };

export class AcceptorState {
  readonly #logs = new Map<string, LogRecord>();
  /** The hashed names of ended logs (`tombstoneOf`). These names can never be used again. */
  readonly tombstones = new Set<string>();
  /** The disk id of each learner that may hold trimmed values, by learner id. */
  readonly learnerDisks = new Map<number, string>();
  /** Which learners must hold a slot before its votes are dropped. The role sets a rule that follows its list of members. */
  holderRule = (): HolderRule => ANY_TWO_DISKS;
  /** Sums over all logs. */
  readonly totals = {
    /** The number of Synod's internal logs, whose names have the reserved prefix. */
    own: 0,
    /** The number of logs that have yet to be inherited from the previous configuration (R17). */
    coming: 0,
    /** The bytes of values of all votes that this process has restored from the journal or written to it. */
    written: 0,
    /** The estimated journal bytes of the votes that are still needed. */
    liveWeight: 0,
  };

  get logs(): ReadonlyMap<string, LogRecord> {
    return this.#logs;
  }

  /** The number of logs, including those that have yet to be inherited. */
  get logCount(): number {
    return this.#logs.size + this.totals.coming;
  }

  /** All learners that have ever connected, also before a restart or in an earlier configuration. */
  get learners(): RecordedLearner[] {
    return Array.from(this.learnerDisks, ([learner, disk]) => ({ learner, disk }));
  }

  learnerOf(disk: string): number | undefined {
    for (const [learner, its] of this.learnerDisks) if (its === disk) return learner;
    return undefined;
  }

  /** Returns those of `learners` that have reported holding every slot below the log's floor. */
  holdersOfTrimmed({ floor, holders }: LogRecord, learners: readonly number[]): number[] {
    return learners.filter((learner) => (holders.get(this.learnerDisks.get(learner) ?? '')?.held ?? 0) >= floor);
  }

  isEnded(name: string): boolean {
    return !this.#logs.has(name) && this.tombstones.size > 0 && this.tombstones.has(tombstoneOf(name));
  }

  /**
   * Whether the log needs no more state transfer: it was fully inherited, or was created or ended in this
   * configuration.
   */
  isWhole(name: string): boolean {
    const log = this.#logs.get(name);
    return log === undefined ? this.isEnded(name) : !isPartial(log);
  }

  *status(names: Iterable<string> = this.#logs.keys()): IterableIterator<AcceptorLogStatus> {
    for (const name of names) {
      const log = this.#logs.get(name);
      if (log !== undefined) yield statusOf(log);
    }
  }

  /** Adds the log to the state if it is new, and returns it. */
  keep(log: LogRecord): LogRecord {
    if (this.#logs.has(log.name)) return log;
    this.#logs.set(log.name, log);
    if (log.name.startsWith(RESERVED_LOG_PREFIX)) this.totals.own++;
    return log;
  }

  end(name: string): void {
    this.tombstones.add(tombstoneOf(name));
    this.totals.liveWeight -= this.#logs.get(name)?.index.weight ?? 0;
    if (this.#logs.delete(name) && name.startsWith(RESERVED_LOG_PREFIX)) this.totals.own--;
  }

  addVote(log: LogRecord, vote: VoteRecord, position: number): void {
    const { ballot, first, batch } = vote;
    const end = first + batch.count;
    this.locate(log, vote, position);
    if (first < log.watermark) log.oldVotesVersion++;
    const from = Math.max(first, log.watermark);
    // Detach the values from their network frame, which also holds values of other logs: the last vote of an idle log
    // may stay in memory indefinitely.
    if (from < end) log.votes.set(from, end, { ballot, batch: batch.slice(from - first, batch.count).detached() });
    log.highest = Math.max(log.highest, end - 1);
    log.voted = maxBallot(log.voted, ballot);
    // R17: an acceptor votes in a partly inherited log only if nothing was chosen there before. Mark the log as whole,
    // so that inherited records that arrive late cannot replace this vote.
    if (isPartial(log) && !isInherited(ballot)) log.state = 'open';
  }

  /** Records in the log's index that the vote is at this journal position. */
  locate({ index }: LogRecord, { first, batch }: VoteRecord, position: number): void {
    const before = index.weight;
    index.add(position, first, first + batch.count, batch.bytes.length, this.totals.written);
    this.totals.written += batch.bytes.length;
    this.totals.liveWeight += index.weight - before;
  }

  /** Raises the floor, and forgets the votes below it, both in memory and in the journal index. */
  setFloor(log: LogRecord, floor: number): void {
    log.floor = Math.max(log.floor, floor);
    // After a restart, the votes below the floor may already be deleted, and a segment's head restores `highest` only
    // up to its watermark. So derive `highest` from the floor, too.
    log.highest = Math.max(log.highest, log.floor - 1);
    raiseWatermark(log, log.floor);
    const before = log.index.weight;
    log.index.dropBelow(log.floor);
    this.totals.liveWeight += log.index.weight - before;
  }

  recordLearner({ learner, disk }: RecordedLearner): void {
    this.learnerDisks.set(learner, disk);
  }

  /** Replays one journal record. `position` is undefined for the records at the head of the oldest segment. */
  restore(record: AcceptorRecord, position: number | undefined): void {
    if (record.kind === 'learner') return this.recordLearner(record);
    // Only releases up to 0.3.0 write this record.
    if (record.kind === 'forget') return void this.learnerDisks.delete(this.learnerOf(record.learnerDisk) ?? 0);
    if (record.kind === 'ended') return this.end(record.log);
    if (record.kind === 'tombstones') {
      for (const tombstone of record.tombstones) this.tombstones.add(tombstone);
      return;
    }
    // A segment's head can be newer than the records after it, so a record may belong to a log that is already known to
    // be ended.
    if (this.isEnded(record.log)) return;
    const log = this.#logs.get(record.log) ?? this.keep(newLog(record.log));
    switch (record.kind) {
      case 'promise':
        if (compareBallots(record.ballot, log.promised) > 0) raisePromise(log, record.ballot, record.lead);
        return;
      case 'any':
        if (sameBallot(record.ballot, log.promised)) openFastVoting(log, record.from);
        return;
      case 'vote':
        assert(position !== undefined, 'R6', () => 'a vote at the head of a segment');
        this.addVote(log, record, position);
        return raiseWatermark(log, record.watermark);
      case 'resign':
        if (sameBallot(log.promised, record.ballot)) log.state = 'closed';
        return;
      case 'floor':
        return this.setFloor(log, record.floor);
      case 'log':
        restoreHead(log, record);
        raiseWatermark(log, record.watermark);
        return this.setFloor(log, record.floor);
      default:
        return assertNever(record);
    }
  }

  /** Everything that must survive when older segments are deleted. Written at the head of every new segment. */
  *head(): IterableIterator<AcceptorRecord> {
    for (const log of this.#logs.values())
      yield {
        kind: 'log',
        log: log.name,
        promised: log.promised,
        state: log.state,
        highest: log.highest,
        voted: log.highest < 0 ? undefined : log.voted,
        watermark: log.watermark,
        floor: log.floor,
        ...(log.openFrom === undefined ? {} : { openFrom: log.openFrom }),
      };
    for (const tombstones of tombstonePages(this.tombstones)) yield { kind: 'tombstones', tombstones };
    for (const each of this.learners) yield { kind: 'learner', ...each };
  }
}
