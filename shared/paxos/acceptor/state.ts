/** What an acceptor knows, and how that is rebuilt from the records of its journal. */
import { assert, assertNever } from '../../base/assert.ts';
import { RESERVED_LOG_PREFIX } from '../../base/limits.ts';
import { tombstoneOf, tombstonePages } from '../../base/tombstone.ts';
import { compareBallots, isInherited, maxBallot, sameBallot } from '../ballot.ts';
import type { AcceptorRecord, RecordedLearner } from '../messages.ts';
import { ANY_TWO_DISKS } from './holders.ts';
import type { HolderRule } from './holders.ts';
import { isPartial, newLog, openFastVoting, raisePromise, raiseWatermark, restoreHead, statusOf } from './log.ts';
import type { AcceptorLogStatus, LogRecord } from './log.ts';

type VoteRecord = AcceptorRecord & { kind: 'vote' };

export class AcceptorState {
  readonly #logs = new Map<string, LogRecord>();
  /** Of the logs that were ended. They are never logs again. */
  readonly tombstones = new Set<string>();
  /** The disk of each learner that may hold trimmed values. */
  readonly learnerDisks = new Map<number, string>();
  /** Which learners must hold a slot before its votes are dropped. The role sets a rule that follows its list of members. */
  holderRule = (): HolderRule => ANY_TWO_DISKS;
  /** Sums over all logs. */
  readonly totals = {
    /** Logs with the reserved prefix. */
    own: 0,
    /** Logs that are still to be inherited (R17). */
    coming: 0,
    /** Bytes of all votes in the journal, as far as this start knows them. */
    written: 0,
    /** The weight of the votes that are still needed. */
    liveWeight: 0,
  };

  get logs(): ReadonlyMap<string, LogRecord> {
    return this.#logs;
  }

  /** With those that are still to be inherited. */
  get logCount(): number {
    return this.#logs.size + this.totals.coming;
  }

  /** The learners that have connected, in any start or configuration. */
  get learners(): RecordedLearner[] {
    return Array.from(this.learnerDisks, ([learner, disk]) => ({ learner, disk }));
  }

  learnerOf(disk: string): number | undefined {
    for (const [learner, its] of this.learnerDisks) if (its === disk) return learner;
    return undefined;
  }

  /** Those of these learners that have reported to hold all slots of a log below its floor. */
  holdersOfTrimmed({ floor, holders }: LogRecord, learners: readonly number[]): number[] {
    return learners.filter((learner) => (holders.get(this.learnerDisks.get(learner) ?? '')?.held ?? 0) >= floor);
  }

  isEnded(name: string): boolean {
    return !this.#logs.has(name) && this.tombstones.size > 0 && this.tombstones.has(tombstoneOf(name));
  }

  /** Whether nothing more is to be inherited in this log: it was inherited, or begun or ended in this configuration. */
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

  /** Keeps a log, which may be new. */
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
    // The last vote of an idle log may stay for good, and its frame has the values of other logs, too.
    if (from < end) log.votes.set(from, end, { ballot, batch: batch.slice(from - first, batch.count).detached() });
    log.highest = Math.max(log.highest, end - 1);
    log.voted = maxBallot(log.voted, ballot);
    // R17: it votes in a partial log only if nothing was chosen there before. What comes late must not replace the vote.
    if (isPartial(log) && !isInherited(ballot)) log.state = 'open';
  }

  /** From now on the vote is found at this position of the journal. */
  locate({ index }: LogRecord, { first, batch }: VoteRecord, position: number): void {
    const before = index.weight;
    index.add(position, first, first + batch.count, batch.bytes.length, this.totals.written);
    this.totals.written += batch.bytes.length;
    this.totals.liveWeight += index.weight - before;
  }

  /** The votes below the floor are no longer needed, in memory or in the journal. */
  setFloor(log: LogRecord, floor: number): void {
    log.floor = Math.max(log.floor, floor);
    // At a start, those votes may be gone already, and the head of a segment counts only those below its watermark.
    log.highest = Math.max(log.highest, log.floor - 1);
    raiseWatermark(log, log.floor);
    const before = log.index.weight;
    log.index.dropBelow(log.floor);
    this.totals.liveWeight += log.index.weight - before;
  }

  recordLearner({ learner, disk }: RecordedLearner): void {
    this.learnerDisks.set(learner, disk);
  }

  /** `position` is undefined for the records at the head of the journal's oldest segment. */
  restore(record: AcceptorRecord, position: number | undefined): void {
    if (record.kind === 'learner') return this.recordLearner(record);
    // Only releases up to 0.3.0 write this record.
    if (record.kind === 'forget') return void this.learnerDisks.delete(this.learnerOf(record.learnerDisk) ?? 0);
    if (record.kind === 'ended') return this.end(record.log);
    if (record.kind === 'tombstones') {
      for (const tombstone of record.tombstones) this.tombstones.add(tombstone);
      return;
    }
    // The head of a segment may be newer than records that follow it.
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
