/** Votes below a log's watermark are only in the journal. An event that needs them waits here until they are read. */
import type { Range, RangeMap } from '../../base/range-map.ts';
import type { VoteRange } from '../messages.ts';
import { newVotes, PAGE_VOTES_MAX, type LogRecord, type Vote } from './log.ts';
import type { AcceptorEffect, AcceptorEvent } from './types.ts';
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

/** What the requests that wait for old votes may hold, and what each takes beside its values. Further ones are lost, and sent again (R14). */
const WAITING_BYTES = { all: 64 * 1024 * 1024, proposer: 16 * 1024 * 1024, each: 1024 };

/** Work that waits for old votes. */
interface PendingLoad extends Omit<Loaded, 'votes'> {
  readonly log: string;
  readonly version: number;
  readonly event: AcceptorEvent;
}

export class OldVotes {
  readonly #loads = new Map<number, PendingLoad & { readonly position: number }>();
  /** Bytes of the requests that wait, by the number of their proposer. */
  readonly #waiting = new Map<number, number>();
  #waitingBytes = 0;
  #loadId = 0;

  /**
   * The votes of [from, to), up to the end of what was read so far. Ranges after the first `PAGE_VOTES_MAX` + 1 may be missing. Returns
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
    const [old, most] = [Math.min(to, log.watermark), PAGE_VOTES_MAX + 1];
    if (from >= old) return { ranges: from < to ? log.votes.within(from, to, most) : [], end: to };
    if (loaded === UNREAD) return { ranges: [], end: from };
    if (loaded === undefined || from < loaded.from || from >= loaded.to) {
      this.load(out, event, log, { from, to });
      return undefined;
    }
    // The loaded votes end where the load was asked to end, even if the watermark and the floor have moved since. Slots above are neither
    // here nor in memory, so the reply ends there and says so.
    const end = Math.min(loaded.to, old);
    const ranges = loaded.votes.within(from, end, most);
    return end < old ? { ranges, end } : { ranges: [...ranges, ...log.votes.within(old, to, most)], end: to };
  }

  /** Asks for the first votes of [from, to) in the journal. The event is handled again when they are there, unless too many wait. */
  load(
    out: AcceptorEffect[],
    event: AcceptorEvent,
    log: LogRecord,
    { from, to, again }: Omit<Loaded, 'votes' | 'below'>,
  ): void {
    const own = event.kind === 'proposer' ? (this.#waiting.get(event.owner.proposer) ?? 0) : undefined;
    if (own !== undefined && (own >= WAITING_BYTES.proposer || this.#waitingBytes >= WAITING_BYTES.all)) return;
    const end = log.index.loadEnd(from, Math.min(to, log.watermark), event.kind === 'hand-over');
    const load = { log: log.name, from, to: end, again, version: log.oldVotesVersion, event };
    this.#ask(out, load, log.index.find(from, end));
  }

  /**
   * The votes that the oldest pieces of a rewrite are still needed for. Returns undefined if they must first be read, as `votesFor` does.
   * The pieces must be closed.
   */
  oldest(
    out: AcceptorEffect[],
    event: AcceptorEvent & { kind: 'rewrite' },
    log: LogRecord,
    loaded: Loaded | undefined,
  ): readonly Range<Vote>[] | undefined {
    if (loaded === undefined && log.floor < log.watermark) {
      const pieces = log.index.oldestLoad(event.below);
      const slots = { from: log.floor, to: log.highest + 1, below: (pieces.at(-1)?.first ?? -1) + 1 };
      this.#ask(out, { log: log.name, ...slots, version: log.oldVotesVersion, event }, pieces);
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

  #ask(out: AcceptorEffect[], load: PendingLoad, pieces: readonly (Piece & Weight)[]): void {
    const { log, from, to, event } = load;
    const id = this.#loadId++;
    this.#count(event, 1);
    this.#loads.set(id, { ...load, event: withoutFrame(event), position: pieces[0]?.first ?? Infinity });
    const bytes = pieces.reduce((sum, piece) => sum + piece.bytes + piece.records * VOTE_BYTES, 0);
    const sender = event.kind === 'proposer' || event.kind === 'learner' ? event.from : event.kind;
    out.push({ kind: 'load', id, log, from, to, pieces, bytes, sender });
  }

  #count(event: AcceptorEvent, sign: 1 | -1): void {
    if (event.kind !== 'proposer') return;
    const { owner, message } = event;
    const bytes = sign * (WAITING_BYTES.each + (message.kind === 'accept' ? message.batch.bytes.length : 0));
    const own = (this.#waiting.get(owner.proposer) ?? 0) + bytes;
    if (own > 0) this.#waiting.set(owner.proposer, own);
    else this.#waiting.delete(owner.proposer);
    this.#waitingBytes += bytes;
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
    const { event, from, to, below, again } = load;
    this.#count(event, -1);
    const version = logs.get(load.log)?.oldVotesVersion;
    // R10: the log was ended, or its old votes have left their place, and the read may have found nothing there.
    const isGone = version === undefined || load.position < trimmedBelow;
    // A rewrite skips votes that have changed instead.
    const isStale = (isGone || version !== load.version) && event.kind !== 'rewrite';
    // For proposers and heirs it is a lost message. A fetch and a rewrite must end, because each keeps others from beginning.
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
  return { ...event, message: { ...event.message, batch: event.message.batch.kept() } };
}
