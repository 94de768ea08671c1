/**
 * An independent reader of an acceptor's journal, which shows what would survive a power loss at this moment. It parses
 * records as syncs make them durable, so that the oracle can check each outgoing message against them (R3, R10).
 */
import { tombstoneOf } from '#shared/base/tombstone.ts';
import { entriesOf, payloadIsWhole, readHeader, recordBytes, seedOf } from '#shared/journal/record.ts';
import { parseStart, segmentNumber } from '#shared/journal/segment.ts';
import {
  BALLOT_ZERO,
  compareBallots,
  FAST,
  formatBallot,
  maxBallot,
  sameBallot,
  type Ballot,
} from '#shared/paxos/ballot.ts';
import type { AcceptorRecord } from '#shared/paxos/messages.ts';
import { decodeRecord } from '#shared/wire/codec/record.ts';
import type { MemoryDisk } from '../../services/local/embedded/memory-disk.ts';
import { identityBySight } from './oracle.ts';

export interface DurableLog {
  promised: Ballot;
  /** The greatest ballot voted at. */
  voted: Ballot;
  highest: number;
  floor: number;
  /** By slot: every ballot voted at, the latest last. */
  readonly votes: Map<number, Ballot[]>;
  /** The identity (hash) of the value voted for, keyed by slot and fast ballot. */
  readonly fast: Map<string, string>;
  /** By slot: the segment that holds the latest vote. */
  readonly where: Map<number, number>;
}

type VoteRecord = Extract<AcceptorRecord, { kind: 'vote' }>;

interface DurableSegment {
  readonly number: number;
  /** Byte offset up to which the segment's records are durable and have been parsed. */
  end: number;
  readonly votes: { readonly log: string; readonly first: number; readonly end: number }[];
}

export class DiskView {
  readonly #logs = new Map<string, DurableLog>();
  /** The tombstones of ended logs, with the last segment that has each. */
  readonly ended = new Map<string, number>();
  readonly #segments = new Map<string, DurableSegment>();
  #seed = 0;
  /** The first rule violation found in the journal, such as the removal of a segment that was still needed. */
  broken: string | undefined;
  /**
   * R17: true once the journal has been handed over to the next configuration. It must then store no new promises or
   * votes.
   */
  isSealed = false;
  /** Prefix of this journal's file names. */
  readonly #prefix: string;

  /** `configuration` is the number of the configuration that the journal belongs to. */
  constructor(configuration = 1) {
    this.#prefix = configuration === 1 ? '' : `configuration-${configuration}.`;
  }

  /** Returns the durable state of a log. */
  log(name: string): DurableLog {
    let log = this.#logs.get(name);
    if (log === undefined) {
      log = {
        promised: BALLOT_ZERO,
        voted: BALLOT_ZERO,
        highest: -1,
        floor: 0,
        votes: new Map(),
        fast: new Map(),
        where: new Map(),
      };
      this.#logs.set(name, log);
    }
    return log;
  }

  /** True for a segment that is part of the journal. */
  holds(name: string): boolean {
    return this.#segments.has(name);
  }

  /**
   * Whether the journal has a durable vote in the slot at this ballot. At a fast ballot, `identity` can also require a
   * particular value.
   */
  hasVote(name: string, slot: number, ballot: Ballot, identity: string | undefined): boolean {
    const log = this.#logs.get(name);
    const ballots = log?.votes.get(slot);
    if (ballots === undefined) return false;
    if (identity !== undefined && log?.fast.get(`${slot} ${formatBallot(ballot)}`) !== identity) return false;
    for (let i = ballots.length - 1; i >= 0; i--) if (sameBallot(ballots[i] as Ballot, ballot)) return true;
    return false;
  }

  /** Discards the parsed state and reads the disk again. */
  rebuild(disk: MemoryDisk): void {
    this.#logs.clear();
    this.ended.clear();
    this.#segments.clear();
    const { isSealed } = this;
    this.isSealed = false;
    this.onDirectorySync(disk);
    this.isSealed = isSealed;
  }

  /** Parses the records that a file sync made durable. A renamed segment may still be open under its temporary name. */
  onSync(disk: MemoryDisk, opened: string): void {
    const name = opened.replace('.tmp', '.seg');
    const segment = this.#segments.get(name);
    const bytes = segment === undefined ? undefined : disk.durableOf(name);
    if (segment !== undefined && bytes !== undefined) this.#read(segment, bytes);
  }

  /** Handles a directory sync, which makes the creation or removal of segments durable. */
  onDirectorySync(disk: MemoryDisk): void {
    const names = [...disk.durableNames()].filter((name) => this.#numberOf(name) !== undefined).sort();
    for (const name of names) {
      if (this.#segments.has(name)) continue;
      const segment: DurableSegment = { number: this.#numberOf(name) ?? 0, end: 0, votes: [] };
      this.#segments.set(name, segment);
      this.#read(segment, disk.durableOf(name) ?? new Uint8Array(0));
    }
    for (const [name, segment] of this.#segments) if (!names.includes(name)) this.#removed(name, segment);
  }

  /**
   * Maps the fraction `at` in [0, 1) to a byte inside a complete, durable record. Returns undefined if there are no
   * records.
   */
  place(at: number): { readonly name: string; readonly offset: number } | undefined {
    let total = 0;
    for (const segment of this.#segments.values()) total += segment.end;
    let offset = Math.floor(at * total);
    for (const [name, segment] of this.#segments) {
      if (offset < segment.end) return { name, offset };
      offset -= segment.end;
    }
    return undefined;
  }

  #numberOf(name: string): number | undefined {
    return name.startsWith(this.#prefix) ? segmentNumber(name.slice(this.#prefix.length)) : undefined;
  }

  #read(segment: DurableSegment, bytes: Uint8Array): void {
    for (;;) {
      const at = segment.end;
      const header = readHeader(bytes, at, this.#seed);
      if (header?.segment !== segment.number || header.offset !== at) return;
      const size = recordBytes(0, header.length);
      if (at + size > bytes.length || !payloadIsWhole(bytes, at, header, this.#seed)) return;
      segment.end = at + size;
      if (header.type === 'start') {
        const start = parseStart(entriesOf(bytes, at, header)[0] ?? new Uint8Array(0));
        this.#seed = seedOf(start?.disk ?? '');
      } else if (header.type !== 'mark') for (const entry of entriesOf(bytes, at, header)) this.#record(segment, entry);
    }
  }

  #record(segment: DurableSegment, entry: Uint8Array): void {
    const record = decodeRecord(entry);
    if (record.kind === 'tombstones')
      for (const tombstone of record.tombstones) this.ended.set(tombstone, segment.number);
    if (record.kind === 'learner' || record.kind === 'forget') return;
    if (record.kind === 'tombstones' || record.kind === 'resign' || record.kind === 'any') return;
    if (record.kind === 'ended') return void this.ended.set(tombstoneOf(record.log), segment.number);
    const log = this.log(record.log);
    if (this.isSealed && this.#isNews(record))
      this.broken ??= `R17: a ${record.kind} in ${record.log} is stored after the journal was handed over`;
    switch (record.kind) {
      case 'promise':
        log.promised = maxBallot(log.promised, record.ballot);
        return;
      case 'vote':
        return this.#vote(segment, log, record);
      case 'floor':
        log.floor = Math.max(log.floor, record.floor);
        return;
      case 'log':
        log.promised = maxBallot(log.promised, record.promised);
        if (record.voted !== undefined) log.voted = maxBallot(log.voted, record.voted);
        log.floor = Math.max(log.floor, record.floor);
        log.highest = Math.max(log.highest, record.highest);
    }
  }

  /**
   * Whether the record adds a new promise or vote. After a restart, the acceptor may rewrite its last records, which
   * adds nothing.
   */
  #isNews(record: AcceptorRecord): boolean {
    if (record.kind === 'vote') return !this.hasVote(record.log, record.first, record.ballot, undefined);
    return record.kind === 'promise' && compareBallots(record.ballot, this.log(record.log).promised) > 0;
  }

  #vote(segment: DurableSegment, log: DurableLog, record: VoteRecord): void {
    const { log: name, ballot, first, batch } = record;
    const { count } = batch;
    if (ballot.kind === FAST)
      batch.values().forEach((bytes, i) => {
        log.fast.set(`${first + i} ${formatBallot(ballot)}`, identityBySight(ballot, bytes) ?? '');
      });
    log.voted = maxBallot(log.voted, ballot);
    log.highest = Math.max(log.highest, first + count - 1);
    segment.votes.push({ log: name, first, end: first + count });
    for (let slot = first; slot < first + count; slot++) {
      const ballots = log.votes.get(slot);
      if (ballots === undefined) log.votes.set(slot, [ballot]);
      else if (compareBallots(ballots[ballots.length - 1] as Ballot, ballot) < 0) ballots.push(ballot);
      log.where.set(slot, segment.number);
    }
  }

  /**
   * R10: checks that a segment may be removed. Each of its votes must be below a durable trim floor, be repeated in a
   * later segment, or belong to an ended log.
   */
  #removed(name: string, segment: DurableSegment): void {
    this.#segments.delete(name);
    if ([...this.ended.values()].includes(segment.number))
      this.broken ??= `R1: ${name} was removed with the only tombstone of a log that was ended`;
    for (const { log: of, first, end } of segment.votes) {
      if (this.ended.has(tombstoneOf(of))) continue;
      const log = this.log(of);
      for (let slot = Math.max(first, log.floor); slot < end; slot++)
        if (log.where.get(slot) === segment.number)
          this.broken ??= `R10: ${name} was removed with the vote for slot ${slot} of ${of}; the durable floor is ${log.floor}`;
    }
  }
}
