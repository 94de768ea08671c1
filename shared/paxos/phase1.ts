/**
 * Phase 1 at a proposer: collects the reports of a phase-1 quorum and determines the value of every slot (R8, R10). A
 * slot that a promise does not report is unknown, never free. A promise counts only when it has reported all slots.
 */
import { assert } from '#shared/base/assert.ts';
import { Batch, compareBytes } from '#shared/base/batch.ts';
import { copyOf } from '#shared/base/bytes.ts';
import { RangeMap } from '#shared/base/range-map.ts';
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
  /** The estimated memory of this report's votes, in bytes. */
  bytes: number;
  readonly votes: { readonly first: number; readonly vote: Vote }[];
  /** The values of `votes`, keyed by their first slot. */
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
  /** The page has a vote above the requested ballot, which counts as a rejection. */
  | { readonly kind: 'higher'; readonly ballot: Ballot }
  /** The promise has grown beyond the limit. It is dropped, and its further pages are ignored. */
  | { readonly kind: 'too-large'; readonly bytes: number }
  | { readonly kind: 'counted' };

/**
 * The memory charged for one stored vote, excluding its values. It is more than the real size, because votes are on the
 * JavaScript heap, which is scarcer than buffer memory.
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
  /** Bit mask of the acceptors whose promises exceeded the size limit. */
  #tooLarge = 0;
  /** The maximum of each of these three fields over the promises received so far. */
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

  /**
   * Returns the slot from which this acceptor must continue its report, or undefined if no more pages are needed from
   * it.
   */
  nextFrom(acceptor: number): number | undefined {
    if ((this.#tooLarge & (1 << acceptor)) !== 0) return undefined;
    const report = this.#reports.get(acceptor);
    if (report === undefined) return this.#from;
    return report.complete ? undefined : report.next;
  }

  /** Whether no page from this acceptor has arrived yet. Only its first page may begin at its own watermark. */
  isNew(acceptor: number): boolean {
    return !this.#reports.has(acceptor);
  }

  /** Handles a page from the acceptor at this position in the configuration. */
  onPromised(acceptor: number, page: Promised, bytesMax = Infinity): PageResult {
    if ((this.#tooLarge & (1 << acceptor)) !== 0) return { kind: 'ignored' };
    const known = this.#reports.get(acceptor);
    const start = known?.next ?? (this.#fromWatermark ? Math.max(this.#from, page.watermark) : this.#from);
    // Ignore a page that does not continue the report: a duplicate, or the reply to a different Prepare at this ballot.
    if (known?.complete === true || page.from !== Math.max(start, page.floor)) return { kind: 'ignored' };
    // Ignore a page that makes no progress. Requesting the next page at once could loop forever.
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
    // If the page ends before the requested range does, ask for the rest. This also covers a late reply to a shorter
    // Prepare at the same ballot.
    if (page.until !== undefined && page.until < this.#to) {
      report.next = page.until;
      return { kind: 'more', from: page.until };
    }
    report.complete = true;
    this.#complete |= 1 << acceptor;
    return { kind: 'counted' };
  }

  /**
   * Returns a batch that is cheap to store. Acceptors mostly report the same values, so an equal batch from another
   * report is shared. Otherwise the batch is copied, because a view would keep its whole network frame in memory.
   */
  #shareOrCopy(first: number, batch: Batch): Batch {
    for (const { batches } of this.#reports.values()) {
      const known = batches.get(first);
      if (known?.equals(batch) === true) return known;
    }
    return Batch.from(copyOf(batch.bytes), batch.count);
  }

  /**
   * Once this acceptor's report has `bytesMax` of values, shortens the requested range to what it has reported so far.
   * Returns the end of the range.
   */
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

  /** Bit mask of the acceptors whose promises are complete. */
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
    // If no value can have been chosen, any is safe. Sort them, so that proposers with the same votes pick the same
    // value whatever the order of arrival.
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
  // A classic ballot has one value per slot. If its owner sent two, no choice is safe, so the log stops. Inherited
  // values may differ, but only in slots where nothing was chosen, so any of them is safe (R17).
  checkLog(
    same !== undefined || isFast(old.ballot) || isInherited(old.ballot),
    'R8',
    () => `two values at one classic ballot in slots ${from} to ${to - 1}`,
  );
  const others = old.values.filter((voted) => voted !== same);
  return { ballot: old.ballot, values: [...others, { batch, voters: voters | (same?.voters ?? 0) }] };
}
