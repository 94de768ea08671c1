/**
 * The acceptor: promises and votes, for every log. It does not know which protocol a proposer uses.
 *
 * Votes at or above the watermark of a log are kept in memory. Older votes are in the journal. Events that need them
 * request a `load`, and are handled again when the votes are `loaded`.
 */
import { assert, assertNever } from '#shared/base/assert.ts';
import { LIMITS } from '#shared/base/limits.ts';
import type { Machine, Moment } from '#shared/base/step.ts';
import { compareBallots, isFast, isInherited, sameBallot, type Owner } from '../ballot.ts';
import { ENDED_TIP } from '../messages.ts';
import type { Accept, Any, Fetch, Prepare, RejectReason, TipQuestion } from '../messages.ts';
import { handOverRequest, inherit, outlivesClosing } from './inheritance.ts';
import { acceptedAt, headOf, isLedByOther, newLog, noteChosen, notFast, openFastVoting, firstPage } from './log.ts';
import { raisePromise, raiseWatermark, votesOf, watermarkAfter, type LogRecord } from './log.ts';
import { OldVotes, type Loaded } from './old-votes.ts';
import { Output } from './output.ts';
import { AcceptorState } from './state.ts';
import { Trimming } from './trimming.ts';
import { ACCEPTOR_DEFAULTS, type AcceptorEffect, type AcceptorEvent, type AcceptorOptions } from './types.ts';

export { ACCEPTOR_DEFAULTS } from './types.ts';
export type { AcceptorLogStatus } from './log.ts';
export type { AcceptorEffect, AcceptorEvent, AcceptorOptions } from './types.ts';

/** Milliseconds after the end of its grace period until a silent proposer is removed from `#lastSeen`. */
const FORGET_PROPOSER_MS = 60_000;

type FromProposer = AcceptorEvent & { kind: 'proposer' };
type FromLearner = AcceptorEvent & { kind: 'learner' };

export class Acceptor implements Machine<AcceptorEvent, AcceptorEffect> {
  /**
   * The caller restores every journal record into this state before the first step. Afterwards only steps change it.
   */
  readonly state = new AcceptorState();
  readonly #options: AcceptorOptions;
  readonly #out: Output;
  readonly #oldVotes: OldVotes;
  readonly #trimming: Trimming;
  /** For each incarnation of a proposer (`ownerKey`): when its last message arrived, and on which stream. */
  readonly #lastSeen = new Map<string, { readonly at: number; readonly stream: string }>();
  #isClosed = false;
  #now = 0;

  /** `position` is the journal position that the next record will get. */
  constructor(position: number, options: Partial<AcceptorOptions> = {}) {
    this.#options = { ...ACCEPTOR_DEFAULTS, ...options };
    this.#out = new Output(position);
    this.#oldVotes = new OldVotes(this.state, this.#out);
    this.#trimming = new Trimming(this.state, this.#out, this.#options);
  }

  step(event: AcceptorEvent, moment: Moment): AcceptorEffect[] {
    this.#out.begin(this.#options.space.room);
    this.#now = moment.now;
    this.#handle(event, undefined);
    return this.#out.effects;
  }

  // ── phase 1 ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  #onPrepare(event: FromProposer, prepare: Prepare, loaded: Loaded | undefined): void {
    const log = this.#logFor(prepare.log);
    if (typeof log === 'string') return this.#out.reject(event.from, prepare, log);
    const refuse = (reason: RejectReason): void => this.#out.reject(event.from, prepare, reason, log);
    const { ballot, purpose } = prepare;
    if (prepare.to !== undefined && prepare.to <= log.floor) return refuse('floor');
    // R1: the owner of the promised ballot may repeat its Prepare for any range of slots. The acceptor reports the
    // votes again and changes no state.
    if (sameBallot(ballot, log.promised)) return this.#report(event, log, prepare, loaded);
    if (compareBallots(ballot, log.promised) < 0 || compareBallots(ballot, log.voted) < 0) return refuse('ballot');
    const isLed = this.#hasLiveLeader(log, event.owner);
    if (isLed && !(prepare.override && this.#now - log.overrideAt >= this.#options.overrideMs)) return refuse('led');
    if (ballot.round > LIMITS.roundMax) return refuse('round');
    if (!this.#fits(log, 0)) return refuse('space');
    if (prepare.ask) {
      const { name, highest, watermark } = log;
      return this.#out.reply(event.from, { kind: 'would-promise', log: name, ballot, highest, watermark });
    }

    const lead = purpose === 'lead';
    if (isLed) log.overrideAt = this.#now;
    this.#out.persist({ kind: 'promise', log: log.name, ballot, lead });
    assert(compareBallots(ballot, log.promised) > 0, 'R1', () => `${log.name}: a promise does not grow`);
    raisePromise(this.state.keep(log), ballot, lead);
    this.#out.note({ kind: 'promised', log: log.name, ballot, purpose });
    this.#report(event, log, prepare, loaded);
  }

  /** Replies with the votes of the requested slots, one page at a time (R10). */
  #report(event: AcceptorEvent & { from: string }, log: LogRecord, prepare: Prepare, loaded: Loaded | undefined): void {
    const from = Math.max(prepare.from, log.floor, prepare.fromWatermark ? log.watermark : 0);
    const end = Math.min(prepare.to ?? Infinity, log.highest + 1);
    const votes = this.#oldVotes.votesFor(event, log, from, end, loaded);
    if (votes === undefined) return;
    const page = firstPage(votes.ranges, this.#options.pageBytes);
    let until = page.until ?? (votes.end < end ? votes.end : undefined);
    // R10: if there are votes beyond the requested range, state where the page ends. Otherwise the proposer could
    // mistake this page for the complete reply to another Prepare with a longer range.
    if (until === undefined && end <= log.highest) until = Math.max(from, end);
    this.#out.reply(event.from, {
      kind: 'promised',
      log: log.name,
      ballot: prepare.ballot,
      from,
      until,
      votes: page.ranges.map(({ from: first, value }) => ({ first, ...value })),
      highest: log.highest,
      watermark: log.watermark,
      floor: log.floor,
    });
  }

  // ── phase 2 ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  #onAccept(event: FromProposer, accept: Accept, loaded: Loaded | undefined): void {
    const log = this.#logFor(accept.log);
    if (typeof log === 'string') return this.#out.reject(event.from, accept, log);
    const refuse = (reason: RejectReason): void => this.#out.reject(event.from, accept, reason, log);
    const { ballot, first, batch } = accept;
    const end = first + batch.count;
    if (first < log.floor) return refuse('floor');
    // R2: a vote must be at or above the promise of the log.
    if (compareBallots(ballot, log.promised) < 0) return refuse('ballot');
    if (ballot.round > LIMITS.roundMax) return refuse('round');
    // Every slot below a vote must get a value eventually, so refuse a vote that is too far above the watermark.
    const most = Math.min(LIMITS.slotsMax, Math.max(accept.watermark, log.watermark) + LIMITS.slotsAheadMax);
    if (end > most || accept.watermark > LIMITS.slotsMax) return refuse('ahead');
    const closed = isFast(ballot) ? notFast(log, accept) : undefined;
    if (closed !== undefined) return refuse(closed);
    if (end - 1 > log.highest && !this.#options.space.mayGrow(log, first, this.state)) return refuse('space');

    // A ballot above every vote in the log cannot conflict with any of them, so skip reading old votes from the
    // journal.
    const votes =
      compareBallots(ballot, log.voted) > 0
        ? { ranges: [], end }
        : this.#oldVotes.votesFor(event, log, Math.max(first, loaded?.from ?? 0), end, loaded);
    if (votes === undefined) return;
    let again = loaded?.again ?? 0;
    for (const { from, to, value } of votes.ranges) {
      const order = compareBallots(ballot, value.ballot);
      // An earlier vote in the slot also acts as a promise for that slot, so a lower ballot is refused.
      if (order < 0) return refuse('ballot');
      if (order > 0) continue;
      if (!value.batch.equals(batch.slice(from - first, to - first))) {
        // R2: an acceptor votes for only one value per slot and ballot. At a fast ballot, the rejection includes the
        // value that came first.
        const voted = isFast(ballot) ? value.batch.values()[0] : undefined;
        return this.#out.reject(event.from, accept, 'conflict', log, voted);
      }
      again += to - from;
    }
    // R14: the old votes in the slots of a small Accept can total hundreds of megabytes, so they are loaded and checked
    // in parts. If an old vote changes in between, the check starts over.
    if (votes.end < end) return this.#oldVotes.load(event, log, { from: votes.end, to: end, again });

    if (again < batch.count) {
      if (!this.#fits(log, batch.bytes.length)) return refuse('space');
      this.#vote(this.state.keep(log), accept, event.from);
    }
    // A duplicate Accept gets the same reply as the original. The node delays the reply until the vote is durable (R3).
    this.#out.reply(event.from, acceptedAt(log, ballot, first, batch));
    if (accept.chosenFrom !== undefined) noteChosen(log, { ballot, from: accept.chosenFrom, to: accept.watermark });
    raiseWatermark(log, accept.watermark);
  }

  #vote(log: LogRecord, accept: Accept, from: string): void {
    const { ballot, first, batch } = accept;
    assert(compareBallots(ballot, log.promised) >= 0, 'R2', () => `${log.name}: a vote below the promise`);
    const watermark = watermarkAfter(log, accept.watermark, first + batch.count);
    const vote = { kind: 'vote', log: log.name, ballot, first, batch, watermark } as const;
    this.state.addVote(log, vote, this.#out.persist(vote));
    this.#out.push({ kind: 'publish', votes: votesOf(vote, true), awaitedBy: accept.awaitedBy });
    // Send a copy of a fast vote to the proposer that opened the ballot, which counts all votes to detect collisions
    // early.
    if (isFast(ballot) && log.opener !== undefined && log.opener !== from && sameBallot(ballot, log.promised))
      this.#out.reply(log.opener, { ...acceptedAt(log, ballot, first, batch), voted: batch.values()[0] });
    this.#out.note({ kind: 'voted', log: log.name, ballot, first, count: batch.count, bytes: batch.bytes.length });
  }

  /**
   * Handles Any, which opens the log for fast voting. R2: only the promised ballot can be opened, and the next promise
   * closes it.
   */
  #onAny(from: string, any: Any): void {
    const log = this.state.logs.get(any.log);
    if (log === undefined || !sameBallot(any.ballot, log.promised)) return this.#out.reject(from, any, 'ballot', log);
    if (log.openFrom === undefined) {
      if (!this.#fits(log, 0)) return this.#out.reject(from, any, 'space', log);
      this.#out.persist({ kind: 'any', log: log.name, ballot: any.ballot, from: any.from });
      openFastVoting(log, any.from);
      this.#out.note({ kind: 'opened', log: log.name, ballot: any.ballot, from: any.from });
    }
    log.opener = from;
    this.#out.reply(from, { kind: 'opened', log: log.name, ballot: any.ballot });
  }

  /**
   * Returns the log, or the reason why it cannot be created. A new log is stored only once it has a promise or a vote.
   */
  #logFor(name: string): LogRecord | RejectReason {
    return this.state.logs.get(name) ?? this.#options.space.whyNoLog(name, this.state) ?? newLog(name);
  }

  #fits(log: LogRecord, bytes: number): boolean {
    return this.#out.fits(bytes + this.#options.space.reservedFrom(log));
  }

  /**
   * Whether another proposer leads the log, and the incarnation that owns the promise has sent a message within the
   * grace period.
   */
  #hasLiveLeader(log: LogRecord, asker: Owner): boolean {
    const at = this.#lastSeen.get(ownerKey(log.promised))?.at ?? -Infinity;
    return isLedByOther(log, asker) && this.#now - at < this.#options.graceMs;
  }

  // ── reads ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  #onFetch(event: FromLearner, fetch: Fetch, loaded: Loaded | undefined): void {
    const log = this.state.logs.get(fetch.log) ?? newLog(fetch.log);
    const { name, highest, watermark, floor } = log;
    log.asked = Math.max(log.asked, fetch.to);
    const from = Math.max(fetch.from, floor);
    const end = Math.min(fetch.to, highest + 1);
    let until = Math.max(from, fetch.to);
    if (from < end) {
      const votes = this.#oldVotes.votesFor(event, log, from, end, loaded);
      if (votes === undefined) return;
      const page = firstPage(votes.ranges, fetch.values ? this.#options.pageBytes : Infinity);
      until = page.until ?? (votes.end < end ? votes.end : until);
      // R17: an inherited value is no vote of this acceptor.
      for (const { from: first, value } of page.ranges.filter((each) => !isInherited(each.value.ballot)))
        this.#out.replyLearner(event.from, votesOf({ log: name, first, watermark, ...value }, fetch.values));
    }
    const chosen = log.chosenAt.filter((each) => Math.max(each.from, from) < Math.min(each.to, fetch.to));
    const fetched = { kind: 'fetched', log: name, from: fetch.from, until, highest, watermark, floor } as const;
    this.#out.replyLearner(event.from, chosen.length > 0 ? { ...fetched, chosen } : fetched);
  }

  /**
   * R13: replies with the highest slot that has a vote, from which a learner computes the index for a linearizable
   * read.
   */
  #onQuestion(to: string, { log, id }: TipQuestion): void {
    const readIndex = this.state.isEnded(log) ? ENDED_TIP : (this.state.logs.get(log)?.highest ?? -1);
    this.#out.push({ kind: 'reply-tip', to, message: { kind: 'tip', log, id, tip: readIndex } });
  }

  // ── events ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  #handle(event: AcceptorEvent, loaded: Loaded | undefined): void {
    // R17: a closed configuration ignores requests, including those that were waiting for old votes when it closed.
    if (this.#isClosed && !outlivesClosing(event)) return;
    const out = this.#out;
    switch (event.kind) {
      case 'proposer':
        return this.#onProposer(event, loaded);
      case 'proposer-gone':
        return void this.#lastSeen.delete(ownerKey(event.owner));
      case 'learner':
        return this.#onLearner(event, loaded);
      case 'learner-joined':
        this.#trimming.onJoined(event);
        for (const log of this.state.logs.values()) out.replyLearner(event.from, headOf(log));
        return;
      case 'question':
        return this.#onQuestion(event.from, event.message);
      case 'loaded': {
        const again = this.#oldVotes.onLoaded(event.id, event.votes, this.#trimming.trimmedBelow);
        return again && this.#handle(again.event, again.loaded);
      }
      case 'tick':
        // Forget silent proposers. One that uses single calls instead of a stream never causes a `proposer-gone` event.
        for (const [owner, { at }] of this.#lastSeen)
          if (this.#now - at > this.#options.graceMs + FORGET_PROPOSER_MS) this.#lastSeen.delete(owner);
        return this.#trimming.tick(this.#now);
      case 'pause-trimming':
        return this.#trimming.pauseUntil(this.#now + event.ms);
      case 'rewrite':
        return this.#oldVotes.rewrite(event, loaded);
      case 'close':
        this.#isClosed = true;
        return;
      case 'hand-over': {
        const asked = handOverRequest(event.log, event.slot);
        if (this.state.isEnded(event.log)) return out.reject(event.from, asked, 'ended');
        return this.#report(event, this.state.logs.get(event.log) ?? newLog(event.log), asked, loaded);
      }
      case 'inherit':
        return inherit(this.state, out, event);
      default:
        return assertNever(event);
    }
  }

  #onProposer(event: FromProposer, loaded: Loaded | undefined): void {
    // A message that is handled again after a journal read arrived earlier, so it does not show that the proposer is
    // still alive.
    if (loaded === undefined) this.#lastSeen.set(ownerKey(event.owner), { at: this.#now, stream: event.from });
    const { message } = event;
    const isAsking = message.kind === 'prepare' || message.kind === 'accept' || message.kind === 'any';
    if (isAsking && this.state.isEnded(message.log)) return this.#out.reject(event.from, message, 'ended');
    switch (message.kind) {
      case 'prepare':
        return this.#onPrepare(event, message, loaded);
      case 'accept':
        return this.#onAccept(event, message, loaded);
      case 'any':
        return this.#onAny(event.from, message);
      case 'resign': {
        const log = this.state.logs.get(message.log);
        // If the journal is full, drop the resignation like a lost message: the leader's grace period expires on its
        // own.
        if (log?.state !== 'led' || !sameBallot(log.promised, message.ballot) || !this.#out.fits()) return;
        this.#out.persist({ kind: 'resign', log: log.name, ballot: message.ballot });
        log.state = 'closed';
        return;
      }
      case 'tell': {
        const log = this.state.logs.get(message.log);
        if (log === undefined || message.watermark > LIMITS.slotsMax) return;
        if (message.chosen !== undefined) noteChosen(log, message.chosen);
        return raiseWatermark(log, message.watermark);
      }
      case 'alive':
        return;
      default:
        return assertNever(message);
    }
  }

  #onLearner(event: FromLearner, loaded: Loaded | undefined): void {
    const { message } = event;
    switch (message.kind) {
      case 'fetch':
        return this.#onFetch(event, message, loaded);
      case 'held':
        return this.#trimming.onHeld(event.disk, message);
      case 'ended': {
        const log = this.#trimming.onEnded(event.from, event.disk, message.log);
        const leader = log && this.#lastSeen.get(ownerKey(log.promised));
        if (log === undefined || leader === undefined) return;
        // Send the leader an unsolicited rejection. An idle leader sends no requests, so it would keep claiming the
        // ended log.
        return this.#out.reject(leader.stream, { kind: 'prepare', log: log.name, ballot: log.promised }, 'ended');
      }
      case 'wish':
        // Whether a learner wants values is a property of its stream, which the role tracks. No log changes.
        return;
      default:
        return assertNever(message);
    }
  }
}

function ownerKey(owner: Owner): string {
  return `${owner.proposer}.${owner.incarnation}`;
}
