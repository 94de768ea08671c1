/** Votes below a log's `kept`, usually its watermark, are only in the journal. An event that needs them waits here until they are read. */
import { assert } from '../../base/assert.ts';
import type { Range, RangeMap } from '../../base/range-map.ts';
import { sameBallot, type Ballot } from '../ballot.ts';
import type { VoteRange } from '../messages.ts';
import { newVotes, type LogRecord, type Vote } from './log.ts';
import type { AcceptorEffect, AcceptorEvent } from './types.ts';
import type { Piece, Weight } from './vote-index.ts';

/** Votes that were read from the journal: all votes of [from, to), and nothing beyond. For a rewrite, only those in the oldest pieces; after `readOn`, only those at one ballot. */
export interface Loaded {
  /** For a rewrite: the pieces that begin below this position were read. */
  readonly below?: number | undefined;
  readonly from: number;
  readonly to: number;
  readonly votes: RangeMap<Vote>;
}

/** Stands for a load that was given up. The event is handled without old votes, and its answer ends before the first of them. */
const UNREAD: Loaded = { from: 0, to: 0, votes: newVotes() };

/** What a vote that was read takes of the memory beside its values. */
const VOTE_BYTES = 256;

/** A rewrite takes as many ranges at once as its pieces have records, which is what it has room for, or else so many. */
const RANGES_MIN = 1_024;

/** Work that waits for old votes. */
interface PendingLoad extends Omit<Loaded, 'votes'> {
  readonly log: string;
  readonly version: number;
  readonly event: AcceptorEvent;
  /** What has been read for the same event so far, up to `from`. */
  readonly before?: Loaded | undefined;
}

export class OldVotes {
  readonly #loads = new Map<number, PendingLoad & { readonly position: number }>();
  #loadId = 0;

  /**
   * The votes of [from, to), up to the end of what was read so far. Returns
   * undefined if votes must first be read from the journal: then the event is handled again when they are there, and `out` gets the request.
   */
  votesFor(
    out: AcceptorEffect[],
    event: AcceptorEvent,
    log: LogRecord,
    from: number,
    to: number,
    loaded: Loaded | undefined,
  ): { ranges: readonly { from: number; to: number; value: Vote }[]; end: number } | undefined {
    const old = Math.min(to, log.kept);
    if (from >= old) return { ranges: from < to ? log.votes.within(from, to) : [], end: to };
    if (loaded === UNREAD) return { ranges: [], end: from };
    if (loaded === undefined || from < loaded.from || from >= loaded.to) {
      this.#load(out, event, log, from, old, undefined);
      return undefined;
    }
    // The loaded votes end where the load was asked to end, even if the watermark and the floor have moved since. Slots above are neither
    // here nor in memory, so the reply ends there and says so.
    const end = Math.min(loaded.to, old);
    const ranges = loaded.votes.within(from, end);
    return end < old ? { ranges, end } : { ranges: [...ranges, ...log.votes.within(old, to)], end: to };
  }

  /**
   * Reads on, up to `to`, where `votesFor` has ended earlier. Of what was read so far, the event gets only the votes at this ballot:
   * a short Accept can span hundreds of megabytes (R14).
   */
  readOn(
    out: AcceptorEffect[],
    event: AcceptorEvent,
    log: LogRecord,
    to: number,
    loaded: Loaded | undefined,
    ballot: Ballot,
  ): void {
    assert(loaded !== undefined, 'R10', () => `${log.name}: votes end early although none were read`);
    const votes = newVotes();
    for (const range of loaded.votes)
      if (sameBallot(range.value.ballot, ballot)) votes.set(range.from, range.to, range.value);
    this.#load(out, event, log, loaded.to, Math.min(to, log.kept), { ...loaded, votes });
  }

  /**
   * The votes that the oldest pieces of a rewrite are still needed for. Returns undefined if they must first be read, as `votesFor` does.
   * The pieces must be closed. `isCut`: later votes have split their records into more ranges than are written at once.
   */
  oldest(
    out: AcceptorEffect[],
    event: AcceptorEvent & { kind: 'rewrite' },
    log: LogRecord,
    loaded: Loaded | undefined,
  ): { ranges: readonly Range<Vote>[]; isCut: boolean } | undefined {
    if (loaded === undefined && log.floor < log.kept) {
      const pieces = log.index.oldestLoad(event.below);
      const slots = { from: log.floor, to: log.highest + 1, below: (pieces.at(-1)?.first ?? -1) + 1 };
      this.#ask(out, { log: log.name, ...slots, version: log.oldVotesVersion, event }, pieces);
      return undefined;
    }
    const [votes, below] = [loaded?.votes ?? log.votes, loaded?.below ?? event.below];
    const most = Math.max(
      RANGES_MIN,
      log.index.below(below).reduce((sum, { records }) => sum + records, 0),
    );
    const ranges: Range<Vote>[] = [];
    for (const vote of votes) {
      // R10: a slot that has a later vote, also one given during the load, is in another piece by now.
      for (const { from, to } of log.index.runsBelow(below, vote.from, vote.to)) ranges.push(...votes.within(from, to));
      if (ranges.length > most) return { ranges: ranges.slice(0, most), isCut: true };
    }
    return { ranges, isCut: false };
  }

  #load(
    out: AcceptorEffect[],
    event: AcceptorEvent,
    log: LogRecord,
    from: number,
    to: number,
    before: Loaded | undefined,
  ): void {
    const end = log.index.loadEnd(from, to, event.kind === 'hand-over');
    const load = { log: log.name, from, to: end, version: log.oldVotesVersion, event, before };
    this.#ask(out, load, log.index.find(from, end));
  }

  #ask(out: AcceptorEffect[], load: PendingLoad, pieces: readonly (Piece & Weight)[]): void {
    const { log, from, to, event } = load;
    const id = this.#loadId++;
    this.#loads.set(id, { ...load, position: pieces[0]?.first ?? Infinity });
    const bytes = pieces.reduce((sum, piece) => sum + piece.bytes + piece.records * VOTE_BYTES, 0);
    const sender = event.kind === 'proposer' || event.kind === 'learner' ? event.from : event.kind;
    out.push({ kind: 'load', id, log, from, to, pieces, bytes, sender });
  }

  /** The event that waited for these votes, and what has been read for it; undefined if none waits. `trimmedBelow`: the journal may have dropped what is below. */
  onLoaded(
    id: number,
    votes: readonly VoteRange[] | undefined,
    logs: ReadonlyMap<string, LogRecord>,
    trimmedBelow: number,
  ): { readonly event: AcceptorEvent; readonly loaded: Loaded | undefined } | undefined {
    const load = this.#loads.get(id);
    if (load === undefined) return undefined;
    this.#loads.delete(id);
    const { event, before, to, below } = load;
    // For proposers and heirs it is a lost message. A fetch and a rewrite must end, because each keeps others from beginning.
    if (votes === undefined)
      return event.kind === 'learner' || event.kind === 'rewrite' ? { event, loaded: UNREAD } : undefined;
    // R10: the log was ended, or some of its old votes are others now, or were moved, and the read found nothing at their old place.
    const isStale = logs.get(load.log)?.oldVotesVersion !== load.version || load.position < trimmedBelow;
    // A rewrite skips such votes instead: if it began again, a proposer could keep it from ever ending.
    if (isStale && event.kind !== 'rewrite') return { event, loaded: undefined };
    const found = before?.votes ?? newVotes();
    for (const vote of votes)
      found.set(vote.first, vote.first + vote.batch.count, { ballot: vote.ballot, batch: vote.batch });
    return { event, loaded: { from: before?.from ?? load.from, to, below, votes: found } };
  }
}
