/**
 * Opens a log for fast voting, and recovers its collided slots. The proposer runs phase 1 at a fast ballot f that only
 * this incarnation owns, then sends Any(f, s) with a slot s above everything that phase 1 found.
 *
 * While the log is open, this proposer receives all votes at f. If the votes in a slot collide, it treats them as
 * promises of f's classic successor c, *for that one slot*: there is no ballot between f and c, so an acceptor that
 * voted at f has nothing else to report there. No other proposer may do that, and this one may not do it for another
 * slot, at another ballot, or at ballot zero.
 */
import { Patience } from '../proposer/patience.ts';
import { assert } from '#shared/base/assert.ts';
import { Batch } from '#shared/base/batch.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { ballotIn, compareBallots, FAST, sameBallot, successor, type Ballot } from '../ballot.ts';
import { slotsUsedUp } from '../broken-log.ts';
import { identityOf } from '../identity.ts';
import type { Accepted, Opened, Promised, Rejected } from '../messages.ts';
import { Phase1 } from '../phase1.ts';
import { addPromisePage, note, sendTo, type Context } from '../proposer/context.ts';
import { FastVotes, noteVotes } from './votes.ts';

/** A slot in which some acceptor has voted at the fast ballot. */
interface OpenSlot {
  readonly since: number;
  readonly votes: FastVotes;
  /** The value that was sent to recover the slot at the classic ballot. R2: it never changes once it is set. */
  sent: Uint8Array | undefined;
  /** Bit mask of the acceptors that voted for `sent` at the classic ballot. */
  voters: number;
  sentAt: number;
  isChosen: boolean;
}

type State =
  | { readonly kind: 'preparing'; readonly phase1: Phase1; readonly patience: Patience; refused: number }
  | { readonly kind: 'open'; readonly from: number; opened: number; sentAt: number }
  | { readonly kind: 'closed' };

export class Opener {
  readonly log: string;
  /** The fast ballot. */
  readonly ballot: Ballot;
  readonly #ctx: Context;
  #state: State;
  readonly #slots = new Map<number, OpenSlot>();
  /** All slots below this one are known to be chosen. */
  #watermark = 0;

  /** Starts phase 1 at a fast ballot higher than `above`. */
  constructor(ctx: Context, log: string, above: Ballot) {
    this.#ctx = ctx;
    this.log = log;
    this.ballot = ballotIn(ctx.usedRounds.next(log, above.round), ctx.self, FAST);
    const phase1 = new Phase1(this.ballot, ctx.quorum, 0, true);
    this.#state = { kind: 'preparing', phase1, patience: new Patience(ctx, phase1), refused: 0 };
    this.#prepare(undefined, 0, true);
  }

  get isOpen(): boolean {
    return this.#state.kind === 'open';
  }

  get isPreparing(): boolean {
    return this.#state.kind === 'preparing';
  }

  get isClosed(): boolean {
    return this.#state.kind === 'closed';
  }

  /** Whether the opener needs no ticks: the log is open at every connected acceptor, and no slot is undecided. */
  get isAtRest(): boolean {
    return this.#state.kind === 'open' && this.#slots.size === 0 && this.#notOpen(this.#state.opened) === 0;
  }

  /** Returns the bit mask of the connected acceptors that have not confirmed the opening. */
  #notOpen(opened: number): number {
    return this.#everybody & ~opened & ~this.#ctx.down;
  }

  /** The first slot that takes fast votes. */
  get from(): number {
    return this.#state.kind === 'open' ? this.#state.from : 0;
  }

  #prepare(to: number | undefined, from: number, fromWatermark: boolean): void {
    sendTo(this.#ctx, to, {
      kind: 'prepare',
      log: this.log,
      ballot: this.ballot,
      from,
      to: undefined,
      purpose: 'open',
      fromWatermark,
      override: false,
      ask: false,
    });
  }

  onPromised(acceptor: number, page: Promised): void {
    const state = this.#state;
    if (!sameBallot(page.ballot, this.ballot)) return;
    if (state.kind === 'open') return this.#sendAny(acceptor, state.from);
    if (state.kind !== 'preparing') return;
    const received = addPromisePage(this.#ctx, state.phase1, acceptor, page);
    if (received.kind === 'more' || received.kind === 'counted') state.patience.onProgress(acceptor);
    if (received.kind === 'more') return this.#prepare(acceptor, received.from, false);
    if (received.kind === 'higher') return this.#close('a higher ballot has votes');
    if (received.kind !== 'counted' || !state.phase1.reached) return;
    const { highest, watermark, floor } = state.phase1;
    const from = Math.max(watermark, floor);
    if (from >= LIMITS.slotsMax) return this.#close(slotsUsedUp(from));
    // Slots that have votes and are not known to be chosen must be finished first, which only a leader does.
    if (highest + 1 > from) return this.#close('slots below are not finished');
    this.#watermark = from;
    this.#state = { kind: 'open', from, opened: 0, sentAt: this.#ctx.now };
    note(this.#ctx, { kind: 'opened', log: this.log, ballot: this.ballot, from });
    // Give the acceptors the watermark. They include it in rejections, so a proposer that tries a lower slot learns
    // where to continue.
    sendTo(this.#ctx, undefined, { kind: 'tell', log: this.log, watermark: from });
    this.#sendAny(undefined, from);
  }

  #sendAny(to: number | undefined, from: number): void {
    sendTo(this.#ctx, to, { kind: 'any', log: this.log, ballot: this.ballot, from });
  }

  onOpened(acceptor: number, message: Opened): void {
    if (this.#state.kind === 'open' && sameBallot(message.ballot, this.ballot)) this.#state.opened |= 1 << acceptor;
  }

  /**
   * Counts a vote, either for any proposer's value at the fast ballot or for a recovered value at its classic
   * successor.
   */
  onAccepted(acceptor: number, message: Accepted): void {
    if (this.#state.kind !== 'open') return;
    if (sameBallot(message.ballot, successor(this.ballot))) return this.#onRecovered(acceptor, message);
    if (!sameBallot(message.ballot, this.ballot) || message.identity === undefined) return;
    this.#raiseWatermark(message.watermark ?? 0);
    this.#vote(message.first, acceptor, message.identity, message.voted);
  }

  onRejected(acceptor: number, message: Rejected): void {
    const state = this.#state;
    const mine = sameBallot(message.ballot, this.ballot) || sameBallot(message.ballot, successor(this.ballot));
    if (!mine || state.kind === 'closed') return;
    if (state.kind === 'open') this.#raiseWatermark(Math.max(message.watermark, message.floor));
    if (message.voted !== undefined && message.first !== undefined && state.kind === 'open')
      this.#vote(message.first, acceptor, identityOf(message.voted), message.voted);
    // A higher promise ends fast voting: another proposer has taken over the log.
    if (message.reason === 'ballot' && compareBallots(message.promised, successor(this.ballot)) > 0)
      return this.#close('a higher ballot is promised');
    if (state.kind !== 'preparing') return;
    state.refused |= 1 << acceptor;
    if (!this.#ctx.quorum.isPhase1(this.#everybody & ~state.refused)) this.#close(`refused: ${message.reason}`);
  }

  get #everybody(): number {
    return (1 << this.#ctx.quorum.size) - 1;
  }

  #slot(first: number): OpenSlot {
    const known = this.#slots.get(first);
    if (known !== undefined) return known;
    const { now, quorum } = this.#ctx;
    const slot: OpenSlot = {
      since: now,
      votes: new FastVotes(quorum),
      sent: undefined,
      voters: 0,
      sentAt: now,
      isChosen: first < this.#watermark,
    };
    if (first >= this.#watermark) this.#slots.set(first, slot);
    return slot;
  }

  /**
   * Records a value that this proposer itself sends at the fast ballot, because acceptors do not echo it to its sender.
   */
  sends(first: number, identity: string, value: Uint8Array): void {
    if (this.#state.kind === 'open') this.#slot(first).votes.expect(identity, value);
  }

  #vote(first: number, acceptor: number, identity: string, value: Uint8Array | undefined): void {
    const slot = this.#slot(first);
    if (slot.isChosen) return;
    slot.votes.add(acceptor, identity, value);
    if (slot.votes.chosen !== undefined) return this.#chosen(first, slot);
    if (!slot.votes.isOpen(this.#ctx.down)) this.#recover(first, slot);
  }

  /**
   * Recovers one slot: treats a phase-1 quorum of fast votes as promises of the classic successor ballot, and sends an
   * Accept at that ballot.
   */
  #recover(first: number, slot: OpenSlot): void {
    const { quorum, now, options } = this.#ctx;
    if (options.fastRecovery === 'classic') return;
    if (slot.sent !== undefined || !quorum.isPhase1(slot.votes.voters)) return;
    const { voted } = slot.votes;
    const value = this.#pick(voted);
    if (value === undefined) return;
    if (voted.length > 1) note(this.#ctx, { kind: 'collision', log: this.log, slot: first, ballot: this.ballot });
    note(this.#ctx, { kind: 'recovering', log: this.log, slot: first, ballot: successor(this.ballot) });
    slot.sent = value;
    slot.sentAt = now;
    this.#accept(undefined, first, value);
  }

  /**
   * Selects the value as phase 1 does (R8): the one that a fast quorum may have chosen, or else any. Returns undefined
   * while some value is known only by its hash.
   */
  #pick(voted: FastVotes['voted']): Uint8Array | undefined {
    const phase1 = new Phase1(successor(this.ballot), this.#ctx.quorum, 0, false, 1);
    for (const [, { voters, value }] of voted) {
      if (value === undefined) return undefined;
      const votes = [{ first: 0, ballot: this.ballot, batch: Batch.of([value]) }];
      for (let acceptor = 0; acceptor < this.#ctx.quorum.size; acceptor++)
        if ((voters & (1 << acceptor)) !== 0) phase1.onPromised(acceptor, this.#promiseWith(votes));
    }
    const value = phase1.choose(0, 1)[0]?.batch?.values()[0];
    assert(value !== undefined, 'R8', () => `${this.log}: votes without a value`);
    return value;
  }

  /** Builds the promise that an acceptor with these votes would send for a Prepare at the classic successor ballot. */
  #promiseWith(votes: Promised['votes']): Promised {
    return {
      kind: 'promised',
      log: this.log,
      ballot: successor(this.ballot),
      from: 0,
      until: undefined,
      votes,
      highest: 0,
      watermark: 0,
      floor: 0,
    };
  }

  #accept(to: number | undefined, first: number, value: Uint8Array): void {
    const ballot = successor(this.ballot);
    const batch = Batch.of([value]);
    sendTo(this.#ctx, to, { kind: 'accept', log: this.log, ballot, first, batch, watermark: this.#watermark });
  }

  /** Counts a vote for recovered slots. An acceptor may combine the votes for consecutive slots in one message. */
  #onRecovered(acceptor: number, message: Accepted): void {
    for (const [first, slot] of this.#slots) {
      if (first < message.first || first >= message.first + message.count || slot.sent === undefined) continue;
      slot.voters |= 1 << acceptor;
      if (!this.#ctx.quorum.isPhase2(slot.voters) || slot.isChosen) continue;
      const { since } = slot;
      noteVotes(this.#ctx, 'recovered', { log: this.log, ballot: successor(this.ballot), since }, first);
      this.#chosen(first, slot);
      // Send the new watermark at once, for the proposers that wait for this slot.
      sendTo(this.#ctx, undefined, { kind: 'tell', log: this.log, watermark: this.#watermark });
    }
  }

  #chosen(first: number, slot: OpenSlot): void {
    slot.isChosen = true;
    slot.votes.clear();
    this.#advance();
  }

  #advance(): void {
    for (let next = this.#slots.get(this.#watermark); next?.isChosen === true; next = this.#slots.get(this.#watermark))
      this.#slots.delete(this.#watermark++);
  }

  /** Adopts a higher watermark from an acceptor, and stops waiting for votes below it, which may have been lost. */
  #raiseWatermark(watermark: number): void {
    if (watermark <= this.#watermark) return;
    this.#watermark = watermark;
    for (const first of this.#slots.keys()) if (first < watermark) this.#slots.delete(first);
    this.#advance();
  }

  #close(why: string): void {
    note(this.#ctx, { kind: 'closed', log: this.log, ballot: this.ballot, why });
    this.#state = { kind: 'closed' };
    this.#slots.clear();
  }

  onAcceptorUp(acceptor: number): void {
    if (this.#state.kind === 'open') this.#prepare(acceptor, this.#watermark, false);
    else if (this.#state.kind === 'preparing') this.#prepareAgain(this.#state, 'all');
  }

  /** Repeats the Prepare to the acceptors whose promises are incomplete, starting where their last page ended. */
  #prepareAgain({ patience, phase1 }: State & { kind: 'preparing' }, which: 'due' | 'all'): void {
    for (const { acceptor, from } of patience.askAgain(which)) this.#prepare(acceptor, from, phase1.isNew(acceptor));
  }

  onTick(): void {
    const state = this.#state;
    const { now, options } = this.#ctx;
    if (state.kind === 'closed') return;
    if (state.kind === 'preparing') {
      if (state.patience.isOver) return this.#close('no phase-1 quorum promised');
      return this.#prepareAgain(state, 'due');
    }
    // Repeat the Prepare, which is followed by Any, until every connected acceptor has confirmed the opening. A
    // disconnected acceptor gets them when it reconnects.
    if (now - state.sentAt >= options.resendMs) {
      state.sentAt = now;
      const asked = this.#notOpen(state.opened);
      for (let acceptor = 0; acceptor < this.#ctx.quorum.size; acceptor++)
        if ((asked & (1 << acceptor)) !== 0) this.#prepare(acceptor, this.#watermark, false);
    }
    for (const [first, slot] of this.#slots) this.#tickSlot(first, slot);
  }

  #tickSlot(first: number, slot: OpenSlot): void {
    const { now, options, quorum } = this.#ctx;
    if (slot.isChosen) return;
    // No fast quorum formed in time. Recover the slot from the votes so far, provided that they form a phase-1 quorum.
    if (slot.sent === undefined && now - slot.since >= options.fastMs) return this.#recover(first, slot);
    if (slot.sent === undefined || now - slot.sentAt < options.resendMs) return;
    slot.sentAt = now;
    for (let acceptor = 0; acceptor < quorum.size; acceptor++)
      if ((slot.voters & (1 << acceptor)) === 0) this.#accept(acceptor, first, slot.sent);
  }
}
