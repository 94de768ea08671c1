/**
 * Phase 1 at a proposer: collects the reports of a phase-1 quorum and determines the value of every slot (R8, R10). A
 * slot that a promise does not report is unknown, never free. A promise counts only when it has reported all slots.
 */
import { assert } from '../base/assert.ts';
import { Batch, compareBytes } from '../base/batch.ts';
import { copyOf } from '../base/bytes.ts';
import { RangeMap } from '../base/range-map.ts';
import { compareBallots, formatBallot, isFast, isInherited, type Ballot } from './ballot.ts';
import { checkLog } from './broken-log.ts';
import type { Promised } from './messages.ts';
import { bitCount, type QuorumSystem } from './quorum/quorum.ts';

interface Vote {
  readonly ballot: Ballot;
  readonly batch: Batch;
}

/** A value with votes at a ballot, and the acceptors that voted for it. */
interface Voted {
  readonly batch: Batch;
  readonly voters: number;
}

/** The highest ballot with votes in some slots, and the values voted for at that ballot. */
interface Best {
  readonly ballot: Ballot;
  readonly values: readonly Voted[];
}

interface Report {
  /** Once complete, the promise covers all slots from here to the requested end. */
  readonly from: number;
  next: number;
  complete: boolean;
  /** The memory of its votes. */
  bytes: number;
  readonly votes: { readonly first: number; readonly vote: Vote }[];
  /** The values of these votes, by their first slots. */
  readonly batches: Map<number, Batch>;
}

/** Consecutive slots for which phase 1 found one value each, or none: then the slots are free. */
export interface Found {
  readonly from: number;
  readonly to: number;
  readonly batch: Batch | undefined;
  /** The ballot of the votes that determined the value. */
  readonly ballot: Ballot | undefined;
}

export type PageResult =
  | { readonly kind: 'ignored' }
  /** The acceptor has more to report: ask it again from this slot. */
  | { readonly kind: 'more'; readonly from: number }
  /** A vote above the requested ballot: it counts as a reject. */
  | { readonly kind: 'higher'; readonly ballot: Ballot }
  /** The promise has grown beyond the limit. It is dropped, and its further pages are ignored. */
  | { readonly kind: 'too-large'; readonly bytes: number }
  | { readonly kind: 'counted' };

/**
 * What a kept vote counts beside its values. More than it takes, because it is on the heap, the smaller part of the
 * memory.
 */
const VOTE_BYTES = 2_048;

export class Phase1 {
  readonly ballot: Ballot;
  readonly #quorum: QuorumSystem;
  readonly #from: number;
  readonly #fromWatermark: boolean;
  #to: number;
  readonly #reports = new Map<number, Report>();
  #complete = 0;
  /** The acceptors whose promises are too large, as a set of bits. */
  #tooLarge = 0;
  /** The greatest values in the promises received so far. */
  highest = -1;
  watermark = 0;
  floor = 0;

  /** `from`, `fromWatermark` and `to` as in the Prepare. */
  constructor(ballot: Ballot, quorum: QuorumSystem, from: number, fromWatermark: boolean, to = Infinity) {
    this.ballot = ballot;
    this.#quorum = quorum;
    this.#from = from;
    this.#fromWatermark = fromWatermark;
    this.#to = to;
  }

  /** Where the acceptor at this position must continue its report, undefined if nothing more is wanted. */
  nextFrom(acceptor: number): number | undefined {
    if ((this.#tooLarge & (1 << acceptor)) !== 0) return undefined;
    const report = this.#reports.get(acceptor);
    if (report === undefined) return this.#from;
    return report.complete ? undefined : report.next;
  }

  /** True before the first page of this acceptor: only that one may begin at the acceptor's own watermark. */
  isNew(acceptor: number): boolean {
    return !this.#reports.has(acceptor);
  }

  /** Handles a page from the acceptor at this position in the configuration. */
  onPromised(acceptor: number, page: Promised, bytesMax = Infinity): PageResult {
    if ((this.#tooLarge & (1 << acceptor)) !== 0) return { kind: 'ignored' };
    const known = this.#reports.get(acceptor);
    const start = known?.next ?? (this.#fromWatermark ? Math.max(this.#from, page.watermark) : this.#from);
    // A repeated page, or one for another question at this ballot, is not the next one.
    if (known?.complete === true || page.from !== Math.max(start, page.floor)) return { kind: 'ignored' };
    // It adds nothing, and asking again at once could go on without an end.
    if (known !== undefined && page.until === known.next) return { kind: 'ignored' };
    const report: Report = known ?? {
      from: page.from,
      next: page.from,
      complete: false,
      bytes: 0,
      votes: [],
      batches: new Map(),
    };
    for (const { ballot } of page.votes) if (compareBallots(ballot, this.ballot) > 0) return { kind: 'higher', ballot };
    for (const { batch } of page.votes) report.bytes += VOTE_BYTES + batch.bytes.length;
    if (report.bytes > bytesMax) {
      this.#tooLarge |= 1 << acceptor;
      this.#reports.delete(acceptor);
      return { kind: 'too-large', bytes: report.bytes };
    }
    for (const { first, ballot, batch: received } of page.votes) {
      const batch = this.#shareOrCopy(first, received);
      report.votes.push({ first, vote: { ballot, batch } });
      report.batches.set(first, batch);
    }
    this.#reports.set(acceptor, report);
    this.highest = Math.max(this.highest, page.highest);
    this.floor = Math.max(this.floor, page.floor);
    this.watermark = Math.max(this.watermark, page.watermark, page.floor);
    // A late reply to a shorter question at this ballot ends before ours does: the rest is requested.
    if (page.until !== undefined && page.until < this.#to) {
      report.next = page.until;
      return { kind: 'more', from: page.until };
    }
    report.complete = true;
    this.#complete |= 1 << acceptor;
    return { kind: 'counted' };
  }

  /**
   * Acceptors mostly have the same votes, which need memory only once. Others are copied: a view would keep its whole
   * frame.
   */
  #shareOrCopy(first: number, batch: Batch): Batch {
    for (const { batches } of this.#reports.values()) {
      const known = batches.get(first);
      if (known?.equals(batch) === true) return known;
    }
    return Batch.from(copyOf(batch.bytes), batch.count);
  }

  /** Ends the question where this acceptor's report has got to, once that has so many bytes. Returns the end. */
  shorten(acceptor: number, bytesMax: number): number {
    const { votes = [], next = this.#to } = this.#reports.get(acceptor) ?? {};
    const bytes = votes.reduce((sum, { vote }) => sum + vote.batch.bytes.length, 0);
    if (bytes < bytesMax || next <= this.#from) return this.#to;
    this.#to = Math.min(this.#to, next);
    for (const [position, report] of this.#reports) {
      report.complete ||= report.next >= this.#to;
      if (report.complete) this.#complete |= 1 << position;
    }
    return this.#to;
  }

  /** The positions of the acceptors with complete promises. */
  get promised(): number {
    return this.#complete;
  }

  /** True when a phase-1 quorum has reported all requested slots. */
  get reached(): boolean {
    return this.#quorum.isPhase1(this.#complete);
  }

  /**
   * The value of every slot in [from, to), by R8: that of the highest ballot with a vote; without votes, the slot is
   * free. At a fast ballot, it is the value that may be chosen there, otherwise any value with a vote. Every promise
   * that counts must begin at `from` or below.
   */
  choose(from: number, to: number): Found[] {
    const found = new RangeMap<Best>((best, a, b) => ({
      ballot: best.ballot,
      values: best.values.map(({ batch, voters }) => ({ batch: batch.slice(a, b), voters })),
    }));
    let quorum = 0;
    for (const [acceptor, report] of this.#reports) {
      if (!report.complete || report.from > from) continue;
      quorum |= 1 << acceptor;
      for (const { first, vote } of report.votes) merge(found, acceptor, first, vote, from, to);
    }
    assert(this.#quorum.isPhase1(quorum), 'R10', () => `no phase-1 quorum reports from slot ${from}`);
    const out: Found[] = [];
    let at = from;
    for (const range of found) {
      if (at < range.from) out.push({ from: at, to: range.from, batch: undefined, ballot: undefined });
      const { ballot, values } = range.value;
      out.push({ from: range.from, to: range.to, batch: this.#pick(ballot, values, quorum), ballot });
      at = range.to;
    }
    if (at < to) out.push({ from: at, to, batch: undefined, ballot: undefined });
    return out;
  }

  /** Chooses among the values voted for at the highest ballot. At a classic ballot there is only one. */
  #pick(ballot: Ballot, values: readonly Voted[], quorum: number): Batch | undefined {
    if (!isFast(ballot)) return values[0]?.batch;
    const possible = values.filter(({ voters }) => this.#quorum.couldBeFast(voters, quorum));
    assert(possible.length < 2, 'R8', () => `two values may be chosen at ballot ${formatBallot(ballot)}`);
    // If none can be chosen, any value will do. Proposers that find the same votes choose the same one, regardless of
    // the order.
    return (possible[0] ?? [...values].sort(byVotes)[0])?.batch;
  }
}

/** The value with most votes first; with equal votes, the one with the lower bytes. */
function byVotes(a: Voted, b: Voted): number {
  return bitCount(b.voters) - bitCount(a.voters) || compareBytes(a.batch.bytes, b.batch.bytes);
}

function merge(found: RangeMap<Best>, acceptor: number, first: number, vote: Vote, from: number, to: number): void {
  const end = Math.min(first + vote.batch.count, to);
  const voters = 1 << acceptor;
  const take = (a: number, b: number): void => {
    found.update(a, b, (old, x, y) => {
      const batch = vote.batch.slice(x - first, y - first);
      const mine: Best = { ballot: vote.ballot, values: [{ batch, voters }] };
      if (old === undefined) return mine;
      const order = compareBallots(vote.ballot, old.ballot);
      if (order !== 0) return order > 0 ? mine : old;
      return withVote(old, { batch, voters }, x, y);
    });
  };
  // At a fast ballot, the votes for each slot are independent of its neighbours.
  if (!isFast(vote.ballot)) return take(Math.max(first, from), end);
  for (let slot = Math.max(first, from); slot < end; slot++) take(slot, slot + 1);
}

function withVote(old: Best, { batch, voters }: Voted, from: number, to: number): Best {
  const same = old.values.find((voted) => voted.batch.equals(batch));
  // A classic ballot has one value per slot. Here its owner sent two: no choice is safe. Acceptors may have
  // inherited different values, but only where none was chosen, so that any will do (R17).
  checkLog(
    same !== undefined || isFast(old.ballot) || isInherited(old.ballot),
    'R8',
    () => `two values at one classic ballot in slots ${from} to ${to - 1}`,
  );
  const others = old.values.filter((voted) => voted !== same);
  return { ballot: old.ballot, values: [...others, { batch, voters: voters | (same?.voters ?? 0) }] };
}
