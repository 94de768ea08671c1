/** Votes below a log's watermark are only in the journal. An event that needs them waits here until they are read. */
import type { Range, RangeMap } from '../../base/range-map.ts';
import type { VoteRange } from '../messages.ts';
import { newVotes, PAGE_VOTES_MAX, type LogRecord, type Vote } from './log.ts';
import { RECORD_BYTES, type Output } from './output.ts';
import type { AcceptorState } from './state.ts';
import { valueBytesOf, type AcceptorEvent } from './types.ts';
import type { Piece, Weight } from './vote-index.ts';

/** Votes that were read from the journal: all votes of [from, to), and nothing beyond. For a rewrite, only those in the oldest pieces. */
export interface Loaded {
  /** For an Accept: so many of its slots below `from` have its vote already. None of these slots stands in its way. */
  readonly again?: number | undefined;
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

/** Work that waits for old votes. */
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
   * The votes of [from, to), up to the end of what was read so far. Ranges after the first `PAGE_VOTES_MAX` + 1 may be missing. Returns
   * undefined if votes must first be read from the journal: then the event is handled again when they are there.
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
    // The loaded votes end where the load was asked to end, even if the watermark and the floor have moved since. Slots above are neither
    // here nor in memory, so the reply ends there and says so.
    const end = Math.min(loaded.to, old);
    const ranges = loaded.votes.within(from, end, most);
    return end < old ? { ranges, end } : { ranges: [...ranges, ...log.votes.within(old, to, most)], end: to };
  }

  /** Asks for the first votes of [from, to) in the journal. The event is handled again when they are there. */
  load(event: AcceptorEvent, log: LogRecord, { from, to, again }: Omit<Loaded, 'votes' | 'below'>): void {
    const end = log.index.loadEnd(from, Math.min(to, log.watermark), event.kind === 'hand-over');
    const load = { log: log.name, from, to: end, again, version: log.oldVotesVersion, event };
    this.#ask(load, log.index.find(from, end));
  }

  /** Appends old votes again. They are the same votes: the state of the log does not change, and nothing is sent. */
  rewrite(event: AcceptorEvent & { kind: 'rewrite' }, loaded: Loaded | undefined): void {
    const [log, out] = [this.#state.logs.get(event.log), this.#out];
    if (log === undefined || (log.rewriting && loaded === undefined)) return;
    // The pieces to be moved must not change while they are read.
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
    // Only a load leads to the next one. The rest waits until the journal asks again, as it does if that is nearly full.
    const goesOn = loaded?.below !== undefined && (log.index.oldest ?? 0) >= loaded.below;
    if (goesOn && (log.index.oldest ?? Infinity) < event.below) this.rewrite(event, undefined);
  }

  /**
   * The votes that the oldest pieces of a rewrite are still needed for. Returns undefined if they must first be read, as `votesFor` does.
   * The pieces must be closed.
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
      // R10: a slot that has a later vote, also one given during the load, is in another piece by now.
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

  /** The event that waited for these votes, and what has been read for it; undefined if none waits. `trimmedBelow`: the journal may have dropped what is below. */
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
    // R10: the log was ended, or its old votes have left their place, and the read may have found nothing there.
    const isGone = version === undefined || load.position < trimmedBelow;
    // A rewrite skips votes that have changed instead.
    const isStale = (isGone || version !== load.version) && event.kind !== 'rewrite';
    // For proposers and new members it is a lost message. A fetch and a rewrite must end, because each keeps others from beginning.
    if (votes === undefined)
      return event.kind === 'learner' || event.kind === 'rewrite' ? { event, loaded: UNREAD } : undefined;
    if (isStale) return { event, loaded: { from: 0, to: 0, votes: newVotes() } };
    const found = newVotes();
    for (const vote of votes)
      found.set(vote.first, vote.first + vote.batch.count, { ballot: vote.ballot, batch: vote.batch });
    return { event, loaded: { from, to, below, again, votes: found } };
  }
}

/** The values of an Accept are a view of its frame, which can be far larger than they are. */
function withoutFrame(event: AcceptorEvent): AcceptorEvent {
  if (event.kind !== 'proposer' || event.message.kind !== 'accept') return event;
  return { ...event, message: { ...event.message, batch: event.message.batch.detached() } };
}
