/** Votes below a log's watermark are only in the journal. An event that needs them waits here until they are read. */
import type { Range, RangeMap } from '#shared/base/range-map.ts';
import type { VoteRange } from '../messages.ts';
import { newVotes, PAGE_VOTES_MAX, type LogRecord, type Vote } from './log.ts';
import { RECORD_BYTES, type Output } from './output.ts';
import type { AcceptorState } from './state.ts';
import { valueBytesOf, type AcceptorEvent } from './types.ts';
import type { Piece, Weight } from './vote-index.ts';

/**
 * The votes of [from, to) as read from the journal. For a rewrite, only the votes in the oldest pieces are included.
 */
export interface Loaded {
  /**
   * For an Accept that is checked in parts: the number of its slots below `from` that already have this same vote. No
   * slot below `from` conflicts with the Accept.
   */
  readonly again?: number | undefined;
  /** For a rewrite: the pieces that begin below this journal position were read. */
  readonly below?: number | undefined;
  readonly from: number;
  readonly to: number;
  readonly votes: RangeMap<Vote>;
}

/**
 * The result of an abandoned load. The event is handled without old votes, and its reply ends before the first of them.
 */
const UNREAD: Loaded = { from: 0, to: 0, votes: newVotes() };

/** Estimated memory of one loaded vote, excluding its values. */
const VOTE_BYTES = 256;

/** An event that waits for old votes to be read from the journal. */
interface PendingLoad extends Omit<Loaded, 'votes'> {
  readonly log: string;
  readonly version: number;
  readonly event: AcceptorEvent;
}

export class OldVotes {
  readonly #loads = new Map<number, PendingLoad & { readonly position: number }>();
  readonly #state: AcceptorState;
  readonly #out: Output;
  #loadId = 0;

  constructor(state: AcceptorState, out: Output) {
    this.#state = state;
    this.#out = out;
  }

  /**
   * Returns the votes of [from, to), or only up to `end` if no more has been read. Ranges after the first
   * `PAGE_VOTES_MAX` + 1 may be missing. Returns undefined if votes must first be read from the journal; the event is
   * then handled again after the read.
   */
  votesFor(
    event: AcceptorEvent,
    log: LogRecord,
    from: number,
    to: number,
    loaded: Loaded | undefined,
  ): { ranges: readonly { from: number; to: number; value: Vote }[]; end: number } | undefined {
    const [old, most] = [Math.min(to, log.watermark), PAGE_VOTES_MAX + 1];
    if (from >= old) return { ranges: from < to ? log.votes.within(from, to, most) : [], end: to };
    if (loaded === UNREAD) return { ranges: [], end: from };
    if (loaded === undefined || from < loaded.from || from >= loaded.to) {
      this.load(event, log, { from, to });
      return undefined;
    }
    // The watermark may have risen since the load was requested. The slots between the end of the load and the new
    // watermark are then neither loaded nor in memory, so the result ends before them.
    const end = Math.min(loaded.to, old);
    const ranges = loaded.votes.within(from, end, most);
    return end < old ? { ranges, end } : { ranges: [...ranges, ...log.votes.within(old, to, most)], end: to };
  }

  /** Requests the first part of the votes of [from, to) from the journal. The event is handled again after the read. */
  load(event: AcceptorEvent, log: LogRecord, { from, to, again }: Omit<Loaded, 'votes' | 'below'>): void {
    const end = log.index.loadEnd(from, Math.min(to, log.watermark), event.kind === 'hand-over');
    const load = { log: log.name, from, to: end, again, version: log.oldVotesVersion, event };
    this.#ask(load, log.index.find(from, end));
  }

  /**
   * Copies old votes to the end of the journal, so that the segments that held them can be deleted. The state of the
   * log does not change, and no message is sent.
   */
  rewrite(event: AcceptorEvent & { kind: 'rewrite' }, loaded: Loaded | undefined): void {
    const [log, out] = [this.#state.logs.get(event.log), this.#out];
    if (log === undefined || (log.rewriting && loaded === undefined)) return;
    // Add no new votes to the pieces that are about to be copied: they must not change during the read.
    if (loaded === undefined) log.index.closeBelow(event.below);
    const votes = this.#oldest(event, log, loaded);
    log.rewriting = votes === undefined;
    if (votes === undefined) return;
    const allFit = out.fits(votes.reduce((sum, { value }) => sum + value.batch.bytes.length + RECORD_BYTES, 0));
    for (const { from: first, value } of votes) {
      if (!allFit && !out.fits(value.batch.bytes.length + event.reserve)) return;
      const vote = { kind: 'vote', log: log.name, first, watermark: log.watermark, ...value } as const;
      this.#state.locate(log, vote, out.persist(vote));
    }
    // Continue with the next load only if all the loaded pieces were copied. Otherwise stop until the next `rewrite`
    // event, which comes when the journal is nearly full.
    const goesOn = loaded?.below !== undefined && (log.index.oldest ?? 0) >= loaded.below;
    if (goesOn && (log.index.oldest ?? Infinity) < event.below) this.rewrite(event, undefined);
  }

  /**
   * Returns the votes in the oldest pieces that are still needed, or undefined if they must first be read from the
   * journal. The caller must have closed those pieces to new votes.
   */
  #oldest(
    event: AcceptorEvent & { kind: 'rewrite' },
    log: LogRecord,
    loaded: Loaded | undefined,
  ): readonly Range<Vote>[] | undefined {
    if (loaded === undefined && log.floor < log.watermark) {
      const pieces = log.index.oldestLoad(event.below);
      const slots = { from: log.floor, to: log.highest + 1, below: (pieces.at(-1)?.first ?? -1) + 1 };
      this.#ask({ log: log.name, ...slots, version: log.oldVotesVersion, event }, pieces);
      return undefined;
    }
    const [votes, below] = [loaded?.votes ?? log.votes, loaded?.below ?? event.below];
    const ranges: Range<Vote>[] = [];
    for (const vote of votes) {
      // R10: skip slots whose latest vote is in a newer piece, including votes cast during the read. Copying the old
      // vote would undo the newer one.
      for (const { from, to } of log.index.runsBelow(below, vote.from, vote.to)) ranges.push(...votes.within(from, to));
    }
    return ranges;
  }

  #ask(load: PendingLoad, pieces: readonly (Piece & Weight)[]): void {
    const { log, from, to, event } = load;
    const id = this.#loadId++;
    this.#loads.set(id, { ...load, event: withoutFrame(event), position: pieces[0]?.first ?? Infinity });
    const bytes = pieces.reduce((sum, piece) => sum + piece.bytes + piece.records * VOTE_BYTES, 0);
    const sender = event.kind === 'proposer' || event.kind === 'learner' ? event.from : event.kind;
    this.#out.push({ kind: 'load', id, log, from, to, pieces, bytes, waitingBytes: valueBytesOf(event), sender });
  }

  /**
   * Returns the event that waited for this load, together with the votes that were read, or undefined if there is no
   * event to handle again. The journal may have deleted the records below position `trimmedBelow`.
   */
  onLoaded(
    id: number,
    votes: readonly VoteRange[] | undefined,
    trimmedBelow: number,
  ): { readonly event: AcceptorEvent; readonly loaded: Loaded | undefined } | undefined {
    const load = this.#loads.get(id);
    if (load === undefined) return undefined;
    this.#loads.delete(id);
    const { event, from, to, below, again } = load;
    const version = this.#state.logs.get(load.log)?.oldVotesVersion;
    // R10: if the log was ended or the pieces were trimmed during the read, the result may lack votes and must not be
    // used.
    const isGone = version === undefined || load.position < trimmedBelow;
    // A stale load is repeated, except for a rewrite, which skips the votes that have changed.
    const isStale = (isGone || version !== load.version) && event.kind !== 'rewrite';
    // The load was abandoned. A proposer's or new member's request is dropped like a lost message. A fetch or a rewrite
    // must still complete, because it blocks the next one.
    if (votes === undefined)
      return event.kind === 'learner' || event.kind === 'rewrite' ? { event, loaded: UNREAD } : undefined;
    if (isStale) return { event, loaded: { from: 0, to: 0, votes: newVotes() } };
    const found = newVotes();
    for (const vote of votes)
      found.set(vote.first, vote.first + vote.batch.count, { ballot: vote.ballot, batch: vote.batch });
    return { event, loaded: { from, to, below, again, votes: found } };
  }
}

/**
 * Detaches the values of an Accept from their network frame, which can be far larger and would stay in memory while the
 * event waits.
 */
function withoutFrame(event: AcceptorEvent): AcceptorEvent {
  if (event.kind !== 'proposer' || event.message.kind !== 'accept') return event;
  return { ...event, message: { ...event.message, batch: event.message.batch.detached() } };
}
