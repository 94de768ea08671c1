/**
 * The acceptor: promises and votes, for every log. It does not know which protocol a proposer uses.
 *
 * Votes at or above the watermark of a log are kept in memory. Older votes are in the journal. Events that need them
 * request a `load`, and are handled again when the votes are `loaded`.
 */
import { assert, assertNever } from '../../base/assert.ts';
import type { Batch } from '../../base/batch.ts';
import { LIMITS } from '../../base/limits.ts';
import { Tombstones } from './ended.ts';
import {
  ACCEPTOR_DEFAULTS,
  type AcceptorEffect,
  type AcceptorEvent,
  type AcceptorLogStatus,
  type AcceptorOptions,
  type Returned,
} from './types.ts';
import {
  acceptedAt,
  ALONE_BYTES,
  headOf,
  higherOf,
  isCrowded,
  isLedByOther,
  identityAt,
  keepersAmong,
  keptBy,
  mayGrow,
  newLog,
  noteChosen,
  notFast,
  open,
  pageOf,
  raise,
  RECORD_BYTES,
  RELIEF_BYTES,
  isRelief,
  reliefBytes,
  restoreHead,
  setFloor,
  watermarkAfter,
  type Kept,
  type LogRecord,
  statusOf,
} from './log.ts';
import { bytesOfRecords, handOverOf, isPartial, outlivesClosing } from './inheritance.ts';
import { Logs } from './logs.ts';
import { movesOf } from './moving.ts';
import { OldVotes, type Loaded } from './old-votes.ts';
import {
  BALLOT_ZERO,
  compareBallots,
  isFast,
  isInherited,
  maxBallot,
  sameBallot,
  type Ballot,
  type Owner,
} from '../ballot.ts';
import { ENDED_TIP, PROBE_ID } from '../messages.ts';
import type {
  Accept,
  AcceptorRecord,
  Any,
  Fetch,
  Prepare,
  RecordedLearner,
  RejectReason,
  TipQuestion,
  VoteRange,
} from '../messages.ts';
import { dropDisk, whyNeeded } from './holders.ts';
import type { Weight } from './vote-index.ts';
import type { Machine, Moment } from '../../base/step.ts';
import type { NoteEffect } from '../notes.ts';

export { ACCEPTOR_DEFAULTS } from './types.ts';
export type { AcceptorEffect, AcceptorEvent, AcceptorLogStatus, AcceptorOptions } from './types.ts';

/** The space that is reserved for floors when everything else is refused. */
const FLOORS_BYTES = 8 * 1024;

export class Acceptor implements Machine<AcceptorEvent, AcceptorEffect> {
  readonly #options: AcceptorOptions;
  readonly #logs = new Logs();
  readonly #ended: Tombstones;
  /** When each start of a proposer was last heard from, and on which stream, by owner. */
  readonly #heard = new Map<string, { readonly at: number; readonly stream: string }>();
  /** The disk of each learner that may hold trimmed values, and the learners of which the journal does not say so yet. */
  readonly #learners = new Map<number, string>();
  readonly #unwritten = new Set<number>();
  readonly #forgotten = new Set<string>();
  readonly #oldVotes = new OldVotes();
  readonly #dirty = new Set<string>();
  #isClosed = false;
  #hasRoom = true;
  #room = Infinity;
  /** The remaining budget in this step. */
  #left = Infinity;
  /** What all logs kept at the last look, and the votes since. */
  #kept: Kept = { bytes: 0, heldBack: 0 };
  #trimAt = 0;
  #trimmedBelow = 0;
  /** The journal position of the next record. */
  #position: number;
  /** Bytes of the votes in the journal, as far as this start knows them. */
  #written = 0;
  #out: AcceptorEffect[] = [];
  #now = 0;

  /** `position`: where the journal continues. Call `restore` for every record in the journal before the first step. */
  constructor(position: number, options: Partial<AcceptorOptions> = {}) {
    this.#options = { ...ACCEPTOR_DEFAULTS, ...options };
    this.#ended = new Tombstones(this.#options.holders);
    this.#position = position;
  }

  step(event: AcceptorEvent, moment: Moment): AcceptorEffect[] {
    this.#out = [];
    this.#now = moment.now;
    this.#left = this.#room;
    this.#handle(event, undefined);
    return this.#out;
  }

  #handle(event: AcceptorEvent, loaded: Loaded | undefined): void {
    // R17: this also ends what was postponed before the configuration closed.
    if (this.#isClosed && !outlivesClosing(event)) return;
    switch (event.kind) {
      case 'proposer':
        return this.#onProposer(event, loaded);
      case 'proposer-gone':
        this.#heard.delete(ownerKey(event.owner));
        return;
      case 'learner':
        return this.#onLearner(event, loaded);
      case 'learner-joined':
        this.#countAnew(event);
        for (const log of this.#logs.values())
          this.#out.push({ kind: 'reply-learner', to: event.from, message: headOf(log) });
        return;
      case 'question':
        return this.#onQuestion(event.from, event.message);
      case 'forget':
        return this.#onForget(event.from, event.disk, event.force);
      case 'loaded':
        return this.#onLoaded(event.id, event.votes);
      case 'room':
        this.#hasRoom = event.hasRoom;
        this.#room = event.bytes;
        return;
      case 'compact':
        return this.#onCompact(event);
      case 'rewrite':
        return this.#onRewrite(event, loaded);
      case 'close':
        this.#isClosed = true;
        return;
      case 'hand-over':
        return this.#onHandOver(event, loaded);
      case 'inherit':
        return this.#onInherit(event);
      case 'tick':
        return this.#onTick();
      default:
        return assertNever(event);
    }
  }

  // ── proposers ────────────────────────────────────────────────────────────────────────────────────────────────────────

  #onProposer(event: AcceptorEvent & { kind: 'proposer' }, loaded: Loaded | undefined): void {
    // Work that was postponed is no sign of life.
    if (loaded === undefined) this.#heard.set(ownerKey(event.owner), { at: this.#now, stream: event.from });
    const { message } = event;
    const isAsking = message.kind === 'prepare' || message.kind === 'accept' || message.kind === 'any';
    if (isAsking && this.#isEnded(message.log))
      return this.#reject(event.from, message, 'first' in message ? message.first : undefined, 'ended', undefined);
    switch (message.kind) {
      case 'prepare':
        return this.#onPrepare(event, message, loaded);
      case 'accept':
        return this.#onAccept(event, message, loaded);
      case 'resign':
        return this.#onResign(message.log, message.ballot);
      case 'tell': {
        const log = this.#logs.get(message.log);
        if (log === undefined || message.watermark > LIMITS.slotsMax) return;
        if (message.chosen !== undefined) noteChosen(log, message.chosen);
        this.#raiseWatermark(log, message.watermark);
        return;
      }
      case 'any':
        return this.#onAny(event, message);
      case 'alive':
        return;
      default:
        return assertNever(message);
    }
  }

  /** R2: fast voting opens at the promised ballot, and the next promise closes it. */
  #onAny(event: AcceptorEvent & { kind: 'proposer' }, any: Any): void {
    const log = this.#logs.get(any.log);
    if (log === undefined || !sameBallot(any.ballot, log.promised))
      return this.#reject(event.from, any, undefined, 'ballot', log);
    if (log.openFrom === undefined) {
      if (!this.#takesFor(log, 0)) return this.#reject(event.from, any, undefined, 'space', log);
      this.#persist({ kind: 'any', log: log.name, ballot: any.ballot, from: any.from });
      open(log, any.from);
      this.#note({ kind: 'opened', log: log.name, ballot: any.ballot, from: any.from });
    }
    log.opener = event.from;
    this.#out.push({ kind: 'reply', to: event.from, message: { kind: 'opened', log: log.name, ballot: any.ballot } });
  }

  #onPrepare(event: AcceptorEvent & { kind: 'proposer' }, prepare: Prepare, loaded: Loaded | undefined): void {
    const refuse = (reason: RejectReason, log: LogRecord | undefined): void => {
      this.#reject(event.from, prepare, undefined, reason, log);
    };
    const { ballot } = prepare;
    const log = this.#logs.get(prepare.log) ?? this.#logs.begin(prepare.log, this.#options, this.#hasRoom);
    if (typeof log === 'string') return refuse(log, undefined);
    if (prepare.to !== undefined && prepare.to <= log.floor) return refuse('floor', log);

    // R1: the owner of the promised ballot gets another answer, for any range, and nothing changes.
    if (!sameBallot(ballot, log.promised)) {
      if (compareBallots(ballot, log.promised) < 0 || compareBallots(ballot, log.voted) < 0)
        return refuse('ballot', log);
      const leaderHeard = this.#leaderHeard(log, event.owner);
      if (leaderHeard && !(prepare.override && this.#now - log.overrideAt >= this.#options.overrideMs))
        return refuse('led', log);
      if (ballot.round > LIMITS.roundMax) return refuse('round', log);
      if (!this.#takesFor(log, 0)) return refuse('space', log);
      if (prepare.ask) {
        this.#out.push({
          kind: 'reply',
          to: event.from,
          message: { kind: 'would-promise', log: log.name, ballot, highest: log.highest, watermark: log.watermark },
        });
        return;
      }
      if (leaderHeard) log.overrideAt = this.#now;
      this.#logs.set(log.name, log);
      this.#promise(log, ballot, prepare);
    }
    this.#report(event, log, prepare, loaded);
  }

  #promise(log: LogRecord, ballot: Ballot, prepare: Prepare): void {
    const lead = prepare.purpose === 'lead';
    this.#persist({ kind: 'promise', log: log.name, ballot, lead });
    assert(compareBallots(ballot, log.promised) > 0, 'R1', () => `${log.name}: a promise does not grow`);
    raise(log, ballot, lead);
    this.#note({ kind: 'promised', log: log.name, ballot, purpose: prepare.purpose });
  }

  /** Replies with the votes of the requested slots, one page at a time (R10). */
  #report(
    event: AcceptorEvent & { kind: 'proposer' | 'hand-over' },
    log: LogRecord,
    prepare: Prepare,
    loaded: Loaded | undefined,
  ): void {
    const from = Math.max(prepare.from, log.floor, prepare.fromWatermark ? log.watermark : 0);
    const end = Math.min(prepare.to ?? Infinity, log.highest + 1);
    const votes = this.#oldVotes.votesFor(this.#out, event, log, from, end, loaded);
    if (votes === undefined) return;
    const page = pageOf(votes.ranges, this.#options.pageBytes);
    let until = page.until ?? (votes.end < end ? votes.end : undefined);
    // R10: a page states the range that it covers, so that the reply to a shorter question is never taken for that to a longer one.
    if (until === undefined && end <= log.highest) until = Math.max(from, end);
    this.#out.push({
      kind: 'reply',
      to: event.from,
      message: {
        kind: 'promised',
        log: log.name,
        ballot: prepare.ballot,
        from,
        until,
        votes: page.ranges.map(({ from: first, value }) => ({ first, ...value })),
        highest: log.highest,
        watermark: log.watermark,
        floor: log.floor,
      },
    });
  }

  #onAccept(event: AcceptorEvent & { kind: 'proposer' }, accept: Accept, loaded: Loaded | undefined): void {
    const { ballot, first, batch } = accept;
    const end = first + batch.count;
    const refuse = (reason: RejectReason, log: LogRecord | undefined): void => {
      this.#reject(event.from, accept, first, reason, log);
    };
    const log = this.#logs.get(accept.log) ?? this.#logs.begin(accept.log, this.#options, this.#hasRoom);
    if (typeof log === 'string') return refuse(log, undefined);
    if (first < log.floor) return refuse('floor', log);
    // R2: a vote must be at or above the promise of the log …
    if (compareBallots(ballot, log.promised) < 0) return refuse('ballot', log);
    if (ballot.round > LIMITS.roundMax) return refuse('round', log);
    // Every slot below a vote must get a value eventually. A single Accept far above the others would force proposers to fill all slots
    // up to it.
    const most = Math.min(LIMITS.slotsMax, Math.max(accept.watermark, log.watermark) + LIMITS.slotsAheadMax);
    if (end > most || accept.watermark > LIMITS.slotsMax) return refuse('ahead', log);
    const closed = isFast(ballot) ? notFast(log, accept) : undefined;
    if (closed !== undefined) return refuse(closed, log);
    // Without room there are no new slots, but slots in flight may be completed, and space may be freed.
    if (end - 1 > log.highest && !mayGrow(log, accept, this.#hasRoom, this.#kept, this.#options))
      return refuse('space', log);
    // Above every vote of the log, none can stand in the way: old ones need not be read from the journal.
    const votes =
      compareBallots(ballot, log.voted) > 0
        ? { ranges: [], end }
        : this.#oldVotes.votesFor(this.#out, event, log, Math.max(first, loaded?.from ?? 0), end, loaded);
    if (votes === undefined) return;
    let again = loaded?.again ?? 0;
    for (const { from, to, value } of votes.ranges) {
      const order = compareBallots(ballot, value.ballot);
      // … and the promise of the slot is also the ballot of its vote.
      if (order < 0) return refuse('ballot', log);
      if (order > 0) continue;
      if (!value.batch.equals(batch.slice(from - first, to - first))) {
        // R2: one vote per ballot. At a fast ballot, a proposer that comes second is told which value came first.
        const voted = isFast(ballot) ? value.batch.values()[0] : undefined;
        return this.#reject(event.from, accept, first, 'conflict', log, voted);
      }
      again += to - from;
    }
    // R14: a short Accept can span hundreds of megabytes, so no votes are kept. If one of them changes, the check begins again.
    if (votes.end < end)
      return this.#oldVotes.load(this.#out, event, log, { ...loaded, from: votes.end, to: end, again });
    if (again < batch.count && !this.#takesFor(log, batch.bytes.length)) return refuse('space', log);
    this.#logs.set(log.name, log);
    if (again < batch.count) this.#vote(log, accept, event.from);
    // A duplicate gets the same reply, once everything that the first reply depends on is durable (R3, in the shell).
    this.#out.push({
      kind: 'reply',
      to: event.from,
      message: acceptedAt(log, ballot, first, batch),
    });
    if (accept.chosenFrom !== undefined) noteChosen(log, { ballot, from: accept.chosenFrom, to: accept.watermark });
    this.#raiseWatermark(log, accept.watermark);
  }

  #vote(log: LogRecord, accept: Accept, from: string): void {
    const { ballot, first, batch } = accept;
    const watermark = watermarkAfter(log, accept.watermark, first + batch.count);
    assert(compareBallots(ballot, log.promised) >= 0, 'R2', () => `${log.name}: a vote below the promise`);
    const position = this.#persist({ kind: 'vote', log: log.name, ballot, first, batch, watermark });
    this.#remember(log, position, ballot, first, batch);
    this.#kept.bytes += batch.bytes.length + ALONE_BYTES;
    this.#out.push({
      kind: 'publish',
      votes: {
        kind: 'votes',
        log: log.name,
        ballot,
        first,
        count: batch.count,
        batch,
        watermark,
        ...identityAt(ballot, batch),
      },
    });
    // The proposer that opened the ballot counts all votes, so it notices a collision as early as possible.
    if (isFast(ballot) && log.opener !== undefined && log.opener !== from && sameBallot(ballot, log.promised))
      this.#out.push({
        kind: 'reply',
        to: log.opener,
        message: { ...acceptedAt(log, ballot, first, batch), voted: batch.values()[0] },
      });
    this.#note({ kind: 'voted', log: log.name, ballot, first, count: batch.count, bytes: batch.bytes.length });
  }

  #remember(log: LogRecord, position: number, ballot: Ballot, first: number, batch: Batch): void {
    const end = first + batch.count;
    log.index.add(position, first, end, batch.bytes.length, this.#written);
    this.#written += batch.bytes.length;
    if (first < log.watermark) log.oldVotesVersion++;
    const from = Math.max(first, log.watermark);
    // The last vote of an idle log may stay for good, and its frame has the values of other logs, too.
    if (from < end) log.votes.set(from, end, { ballot, batch: batch.slice(from - first, batch.count).kept() });
    log.highest = Math.max(log.highest, end - 1);
    log.voted = maxBallot(log.voted, ballot);
    // R17: it votes in a partial log only if nothing was chosen there before. What comes late must not take the place of the vote.
    if (isPartial(log) && !isInherited(ballot)) log.state = 'open';
  }

  #onResign(name: string, ballot: Ballot): void {
    const log = this.#logs.get(name);
    if (log?.state !== 'led' || !sameBallot(log.promised, ballot)) return;
    // Treated like a lost message: the grace period ends on its own.
    if (!this.#takes(0)) return;
    this.#persist({ kind: 'resign', log: name, ballot });
    log.state = 'closed';
  }

  /** Whether a leader other than the asker was heard from within its grace period, from the start that the promise names. */
  #leaderHeard(log: LogRecord, asker: Owner): boolean {
    const at = this.#heard.get(ownerKey(log.promised))?.at ?? -Infinity;
    return isLedByOther(log, asker) && this.#now - at < this.#options.graceMs;
  }

  #reject(
    to: string,
    asked: Pick<Prepare | Accept | Any, 'kind' | 'log' | 'ballot'>,
    first: number | undefined,
    reason: RejectReason,
    log: LogRecord | undefined,
    voted?: Uint8Array,
  ): void {
    const promised = log === undefined ? BALLOT_ZERO : higherOf(log);
    this.#out.push({
      kind: 'reply',
      to,
      message: {
        kind: 'rejected',
        log: asked.log,
        ballot: asked.ballot,
        first,
        reason,
        promised,
        state: log?.state ?? 'open',
        leader: log?.state === 'led' ? log.promised.proposer : undefined,
        highest: log?.highest ?? -1,
        watermark: log?.watermark ?? 0,
        floor: log?.floor ?? 0,
        ...(voted === undefined ? {} : { voted }),
      },
    });
    this.#note({ kind: 'rejected', phase: asked.kind, log: asked.log, reason, ballot: asked.ballot, promised });
  }

  #raiseWatermark(log: LogRecord, told: number): void {
    log.watermark = watermarkAfter(log, told, 0);
    // Chosen values are read from the journal by the few members that still need them.
    log.votes.dropBelow(log.watermark);
  }

  #onLoaded(id: number, votes: readonly VoteRange[] | undefined): void {
    const again = this.#oldVotes.onLoaded(id, votes, this.#logs, this.#trimmedBelow);
    if (again !== undefined) this.#handle(again.event, again.loaded);
  }

  // ── learners ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  #onLearner(event: AcceptorEvent & { kind: 'learner' }, loaded: Loaded | undefined): void {
    const { message } = event;
    switch (message.kind) {
      case 'fetch':
        return this.#onFetch(event, message, loaded);
      case 'held': {
        const log = this.#logs.get(message.log);
        if (log === undefined || this.#forgotten.has(event.disk)) return;
        log.holders.set(event.disk, message);
        this.#dirty.add(log.name);
        return;
      }
      case 'ended':
        return this.#onEnded(event.from, event.disk, message.log);
      case 'wish':
        // The shell keeps track of who wants values: that belongs to the stream, not to the log.
        return;
      default:
        return assertNever(message);
    }
  }

  #onFetch(event: AcceptorEvent & { kind: 'learner' }, fetch: Fetch, loaded: Loaded | undefined): void {
    const log = this.#logs.get(fetch.log);
    const head = log ?? newLog(fetch.log);
    head.asked = Math.max(head.asked, fetch.to);
    const from = Math.max(fetch.from, head.floor);
    const end = Math.min(fetch.to, head.highest + 1);
    let until = Math.max(from, fetch.to);
    if (log !== undefined && from < end) {
      const votes = this.#oldVotes.votesFor(this.#out, event, log, from, end, loaded);
      if (votes === undefined) return;
      const page = pageOf(votes.ranges, fetch.values ? this.#options.pageBytes : Infinity);
      until = page.until ?? (votes.end < end ? votes.end : until);
      // R17: an inherited value is no vote of this acceptor.
      for (const { from: first, to: last, value } of page.ranges.filter((each) => !isInherited(each.value.ballot)))
        this.#out.push({
          kind: 'reply-learner',
          to: event.from,
          message: {
            kind: 'votes',
            log: log.name,
            ballot: value.ballot,
            first,
            count: last - first,
            batch: fetch.values ? value.batch : undefined,
            watermark: log.watermark,
            ...identityAt(value.ballot, value.batch),
          },
        });
    }
    const chosen = head.chosenAt.filter((each) => Math.max(each.from, from) < Math.min(each.to, fetch.to));
    this.#out.push({
      kind: 'reply-learner',
      to: event.from,
      message: {
        kind: 'fetched',
        log: fetch.log,
        from: fetch.from,
        until,
        highest: head.highest,
        watermark: head.watermark,
        floor: head.floor,
        ...(chosen.length > 0 && { chosen }),
      },
    });
  }

  /**
   * The log is dropped when as many learner disks say so as for any other votes that are dropped (`trim.holders`): no single learner, such
   * as one that belongs to a copy of this cluster, can remove data. The name is kept, and refused for ever.
   */
  #onEnded(to: string, disk: string, name: string): void {
    const isKnown = this.#isEnded(name);
    // It frees a full journal, so it may use the last of its space. The learners ask again.
    const doesCount = this.#left >= RECORD_BYTES && !this.#forgotten.has(disk);
    const learners = isKnown ? [to] : doesCount ? this.#ended.say(name, disk, to) : [];
    if (!isKnown && learners.length > 0) {
      const log = this.#logs.get(name) ?? newLog(name);
      this.#persist({ kind: 'ended', log: name });
      this.#note({ kind: 'trimmed', log: name, floor: log.highest + 1 });
      // A leader at rest would never ask, and go on to say that it leads the log.
      const leader = this.#heard.get(ownerKey(log.promised));
      if (leader !== undefined)
        this.#reject(
          leader.stream,
          { kind: 'prepare', log: name, ballot: log.promised },
          undefined,
          'ended',
          undefined,
        );
      this.#drop(name);
    }
    for (const learner of learners)
      this.#out.push({ kind: 'reply-learner', to: learner, message: { kind: 'ended', log: name } });
  }

  #drop(log: string): void {
    this.#ended.add(log);
    this.#logs.delete(log);
  }

  #isEnded(log: string): boolean {
    return !this.#logs.has(log) && this.#ended.has(log);
  }

  #onQuestion(to: string, question: TipQuestion): void {
    const log = this.#logs.get(question.log);
    const none = this.#isEnded(question.log) ? ENDED_TIP : -1;
    const tip = log === undefined ? none : log.highest;
    const message = { kind: 'tip', log: question.log, id: question.id, tip } as const;
    const isProbe = question.id === PROBE_ID;
    this.#out.push({ kind: 'reply-tip', to, message: isProbe ? { ...message, learners: this.learners } : message });
  }

  // ── from one configuration to the next ───────────────────────────────────────────────────────────────────────────────

  #onHandOver(event: AcceptorEvent & { kind: 'hand-over' }, loaded: Loaded | undefined): void {
    const asked = handOverOf(event.log, event.slot);
    if (this.#isEnded(event.log)) this.#reject(event.from, asked, undefined, 'ended', undefined);
    else this.#report(event, this.#logs.get(event.log) ?? newLog(event.log), asked, loaded);
  }

  #onInherit({ from, records, learners, coming }: AcceptorEvent & { kind: 'inherit' }): void {
    this.#logs.coming = coming ?? this.#logs.coming;
    const isStored = this.#takes(bytesOfRecords(records));
    for (const record of isStored ? records : []) {
      // Promises and votes may have been given since the records were asked for.
      if ('log' in record && this.isWhole(record.log)) continue;
      if (record.kind === 'learner' && this.#learners.has(record.learner)) continue;
      this.restore(record, this.#persist(record));
      const whole = record.kind === 'promise' ? this.#logs.get(record.log) : undefined;
      if (whole !== undefined)
        for (const to of learners) this.#out.push({ kind: 'reply-learner', to, message: headOf(whole) });
    }
    this.#out.push({ kind: 'reply-inherit', to: from, isStored });
  }

  /** The end of the votes in the journal. Unlike the highest slot, it counts none that only the head of a segment speaks of. */
  storedBelow(name: string): number {
    return this.#logs.get(name)?.index.end ?? 0;
  }

  /** Whether nothing more is to be inherited in this log: it was inherited, or was begun or ended in this configuration. */
  isWhole(name: string): boolean {
    const log = this.#logs.get(name);
    return log === undefined ? this.#ended.has(name) : !isPartial(log);
  }

  has(name: string): boolean {
    return this.#logs.has(name);
  }

  /** The votes that the journal keeps for a log. */
  kept(name: string): Weight {
    return this.#logs.get(name)?.index ?? { bytes: 0, records: 0 };
  }

  get tombstones(): ReadonlySet<string> {
    return this.#ended.all;
  }

  // ── trimming ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  #onTick(): void {
    if (this.#now - this.#trimAt < this.#options.trimMs) return;
    this.#trimAt = this.#now;
    // R10: before the floors that rise on their word.
    this.#writeLearners();
    for (const name of this.#dirty) {
      // Floors free a full journal, so they may use the last of its space.
      if (this.#left < RECORD_BYTES) break;
      this.#dirty.delete(name);
      const log = this.#logs.get(name);
      if (log !== undefined) this.#raiseFloor(log);
    }
    this.#kept = keptBy(this.#logs.values(), this.#options.holders);
    let oldest = this.#position;
    for (const log of this.#logs.values()) oldest = Math.min(oldest, log.index.oldest ?? this.#position);
    if (oldest > this.#trimmedBelow) {
      this.#trimmedBelow = oldest;
      this.#out.push({ kind: 'trim', below: oldest });
    }
  }

  #raiseFloor(log: LogRecord): void {
    const agreed = [...log.holders.values()].map((h) => Math.min(h.held, h.agreed)).sort((a, b) => b - a);
    const floor = Math.min(agreed[this.#options.holders - 1] ?? 0, log.highest + 1);
    if (floor <= log.floor) return;
    // R10: the floor is durable before the votes are dropped. The shell carries out `trim` only after everything before it is synced, and
    // the journal keeps the votes until then.
    this.#persist({ kind: 'floor', log: log.name, floor });
    setFloor(log, floor);
    this.#note({ kind: 'trimmed', log: log.name, floor });
  }

  #onCompact({ below, bytes = Infinity }: AcceptorEvent & { kind: 'compact' }): void {
    const written = { bytes: this.#written, records: this.#position };
    const room = this.#left - FLOORS_BYTES;
    const journal = { below, written, room, atOnce: bytes, isCrowded: isCrowded(this.#kept, this.#options) };
    for (const move of movesOf([...this.#logs.values()], journal)) {
      // The pieces to be moved must not change while they are read.
      move.log.index.close();
      this.#onRewrite({ kind: 'rewrite', log: move.log.name, below: move.below }, undefined);
    }
  }

  #onRewrite(event: AcceptorEvent & { kind: 'rewrite' }, loaded: Loaded | undefined): void {
    const log = this.#logs.get(event.log);
    if (log === undefined) return;
    const votes = this.#oldVotes.oldest(this.#out, event, log, loaded);
    log.rewriting = votes === undefined;
    if (votes === undefined) return;
    const allFit = this.#takes(votes.reduce((sum, { value }) => sum + value.batch.bytes.length + RECORD_BYTES, 0));
    for (const { from, to, value } of votes) {
      if (!allFit && !this.#takes(value.batch.bytes.length + RELIEF_BYTES)) return;
      // The same vote, not a new one: the state of the log does not change, and nothing is sent.
      const position = this.#persist({
        kind: 'vote',
        log: log.name,
        ballot: value.ballot,
        first: from,
        batch: value.batch,
        watermark: log.watermark,
      });
      log.index.add(position, from, to, value.batch.bytes.length, this.#written);
      this.#written += value.batch.bytes.length;
    }
    // Only a load leads to the next one. The rest waits until the journal asks again, as it does if that is nearly full.
    const goesOn = loaded?.below !== undefined && (log.index.oldest ?? 0) >= loaded.below;
    if (goesOn && (log.index.oldest ?? Infinity) < event.below) this.#onRewrite(event, undefined);
  }

  #onForget(to: string, disk: string, force: boolean): void {
    const refused = this.#whyNotForget(disk, force);
    if (refused === undefined) {
      if (!this.#forgotten.has(disk)) this.#persist({ kind: 'forget', learnerDisk: disk });
      this.#forget(disk);
    }
    this.#out.push({ kind: 'reply-forget', to, refused });
  }

  #whyNotForget(disk: string, force: boolean): string | undefined {
    const needed = force ? undefined : whyNeeded(this.#logs.values(), disk, this.#options.holders);
    if (needed !== undefined || this.#takes(0)) return needed;
    return `learner disk ${disk} is not forgotten: the journal is full and its reserve used up (journal.bytes.max, or no space on the disk); free space first`;
  }

  #forget(disk: string): void {
    this.#forgotten.add(disk);
    for (const [learner, its] of this.#learners) if (its === disk) this.#learners.delete(learner);
    this.#ended.forget(disk);
    dropDisk(this.#logs.values(), disk);
  }

  /**
   * A learner is here, so its disk counts again, and the one before does not. It tells anew what it holds, which may be less than before:
   * an older copy of a folder.
   */
  #countAnew({ disk, learner }: Returned): void {
    const before = learner === undefined ? disk : this.#learners.get(learner);
    for (const each of new Set([disk, before ?? disk])) {
      this.#ended.forget(each);
      dropDisk(this.#logs.values(), each);
    }
    if (learner === undefined || before === disk) return;
    this.#record({ learner, disk });
    this.#unwritten.add(learner);
    this.#writeLearners();
  }

  #record({ learner, disk }: RecordedLearner): void {
    this.#learners.set(learner, disk);
    this.#forgotten.delete(disk);
  }

  /** Floors need these records, so they too may use the last space of a full journal. */
  #writeLearners(): void {
    for (const learner of this.#unwritten) {
      if (this.#left < RECORD_BYTES) return;
      this.#unwritten.delete(learner);
      const disk = this.#learners.get(learner);
      if (disk !== undefined) this.#persist({ kind: 'learner', learner, disk });
    }
  }

  // ── the journal ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Restores a record from the journal. `position` is undefined for the records at the head of its oldest segment. */
  restore(record: AcceptorRecord, position: number | undefined): void {
    if (record.kind === 'learner') return this.#record(record);
    if (record.kind === 'forget') return this.#forget(record.learnerDisk);
    if (record.kind === 'tombstones') return this.#ended.restore(record.tombstones);
    if (record.kind === 'ended') return this.#drop(record.log);
    // The head of a segment may be newer than records that follow it.
    if (this.#isEnded(record.log)) return;
    let log = this.#logs.get(record.log);
    if (log === undefined) this.#logs.set(record.log, (log = newLog(record.log)));
    switch (record.kind) {
      case 'promise':
        if (compareBallots(record.ballot, log.promised) <= 0) return;
        raise(log, record.ballot, record.lead);
        return;
      case 'any':
        if (sameBallot(record.ballot, log.promised)) open(log, record.from);
        return;
      case 'vote':
        assert(position !== undefined, 'R6', () => 'a vote at the head of a segment');
        this.#remember(log, position, record.ballot, record.first, record.batch);
        return this.#raiseWatermark(log, record.watermark);
      case 'resign':
        if (sameBallot(log.promised, record.ballot)) log.state = 'closed';
        return;
      case 'floor':
        return setFloor(log, record.floor);
      case 'log':
        restoreHead(log, record);
        this.#raiseWatermark(log, record.watermark);
        return setFloor(log, record.floor);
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
    yield* this.#ended.head();
    for (const each of this.learners) yield { kind: 'learner', ...each };
    for (const learnerDisk of this.#forgotten) yield { kind: 'forget', learnerDisk };
  }

  /** Whether the journal has room for a record with this many bytes of values, and some floors after it. */
  #takes(bytes: number): boolean {
    return bytes + RECORD_BYTES + FLOORS_BYTES <= this.#left;
  }

  /** The same for a proposer's request. */
  #takesFor(log: LogRecord, bytes: number): boolean {
    return this.#takes(bytes + (isRelief(log, this.#options) ? 0 : reliefBytes(this.#options)));
  }

  #persist(record: AcceptorRecord): number {
    this.#left -= RECORD_BYTES + (record.kind === 'vote' ? record.batch.bytes.length : 0);
    this.#out.push({ kind: 'persist', record });
    return this.#position++;
  }

  #note(note: NoteEffect['note']): void {
    this.#out.push({ kind: 'note', note });
  }

  // ── for people ───────────────────────────────────────────────────────────────────────────────────────────────────────

  /** With those that are still to be inherited. */
  get logs(): number {
    return this.#logs.size + this.#logs.coming;
  }

  get logsMax(): number {
    return this.#options.logsMax;
  }

  /** The learners that have connected, in any start or configuration, and were not forgotten. That says nothing of what they hold now. */
  get learners(): RecordedLearner[] {
    return Array.from(this.#learners, ([learner, disk]) => ({ learner, disk }));
  }

  /** Whether an operator dropped this learner disk: its reports no longer count. */
  isForgotten(disk: string): boolean {
    return this.#forgotten.has(disk);
  }

  get names(): Iterable<string> {
    return this.#logs.keys();
  }

  /** How each log stands here, and what is kept and why. `names`: of these alone. */
  *status(names = this.names): IterableIterator<AcceptorLogStatus> {
    for (const name of names) yield* statusOf(this.#logs.get(name), this.#kept, this.#options);
  }

  /** The same for the few logs that the journal is chiefly kept for. */
  keepers(): IterableIterator<AcceptorLogStatus> {
    return this.status(keepersAmong(this.#logs.values(), this.#kept, this.#options));
  }
}

function ownerKey(owner: Owner): string {
  return `${owner.proposer}.${owner.incarnation}`;
}
