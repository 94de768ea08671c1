/**
 * Sends a proposer's FAST proposals for one log while the log is open for fast voting. A value goes straight to all
 * acceptors at the open fast ballot, in the slot that seems to be next. A value that loses its slot is sent again in
 * the next one. If values collide, the proposer that opened the ballot (the opener) recovers the slot. If there is no
 * opener (ballot zero), or recovery takes too long, the proposals go to a leader.
 *
 * A proposal can be answered only when every lower slot is chosen and the session table covers those slots (R12). This
 * proposer feeds its copy of the table with each slot that it sees chosen. If it misses a slot, it loads the table from
 * a learner that has applied that slot.
 */
import { LIMITS } from '#shared/base/limits.ts';
import { Fifo } from '#shared/base/fifo.ts';
import {
  BALLOT_ZERO,
  compareBallots,
  isFast,
  maxBallot,
  ownedBy,
  sameBallot,
  successor,
  type Ballot,
} from '../ballot.ts';
import { identityOf } from '../identity.ts';
import type { Accepted, Rejected } from '../messages.ts';
import type { FastLeft, FastOutcome } from '../notes.ts';
import type { Path } from '../peers.ts';
import { answer, judged, reportProgress } from '../proposer/proposals.ts';
import { note, sendTo, sentIn, type Admission, type Context, type Proposal } from '../proposer/context.ts';
import { FastVotes, noteVotes } from './votes.ts';

export interface FastPorts {
  /**
   * Passes proposals to the leader of the log, electing one if needed; its phase 1 finds the fast votes. `opener` is
   * set if another proposer is opening the log. The proposals then go to that proposer, because a new leader would
   * close the log again.
   */
  readonly toLeader: (proposals: readonly Proposal[], why: FastLeft, opener: number | undefined) => void;
  /**
   * Called for each value that is sent. If this proposer opened the log, its `Opener` needs the value, because
   * acceptors do not echo a value to its sender.
   */
  readonly onSent: (slot: number, identity: string, value: Uint8Array) => void;
  /** Whether this proposer is still opening the log. No value is sent until that has finished. */
  readonly isOpening: () => boolean;
}

/** The value that this proposer has in flight. There is at most one per log. */
interface Flight {
  readonly proposal: Proposal;
  readonly slot: number;
  readonly ballot: Ballot;
  readonly identity: string;
  readonly since: number;
  readonly votes: FastVotes;
  /** Bit mask of the acceptors that rejected the value. */
  refused: number;
  /** The greatest ballot that a rejecting acceptor has promised. */
  promised: Ballot;
  /** The greatest fast ballot at which a rejecting acceptor has the log open. */
  open: Ballot | undefined;
  /**
   * Whether the slot is being recovered: an acceptor that has the log open at this ballot has voted at a higher one in
   * this slot.
   */
  isTaken: boolean;
  /** The highest slot in which a rejecting acceptor has a vote. */
  highest: number;
  /**
   * Set while waiting for a learner's session table to show the proposal's outcome: either another proposer decides the
   * slot, or the values of lower slots are unknown here.
   */
  resolving: { readonly since: number; askedAt: number; readonly path: Path } | undefined;
}

/** The collision rate is measured over the last `WINDOW` slots, and acted on once there are at least `WINDOW_MIN`. */
const WINDOW = 100;
const WINDOW_MIN = 20;

export class FastLog {
  readonly log: string;
  readonly #ctx: Context;
  readonly #ports: FastPorts;
  readonly #queue = new Fifo<Proposal>();
  /** The fast ballot at which this proposer believes the log to be open, and the slot that seems to be next. */
  #ballot: Ballot = BALLOT_ZERO;
  #next = 0;
  #watermark = 0;
  #flight: Flight | undefined;
  /** The session table, which covers all slots below `#fed`. */
  #admission: Admission | undefined;
  #fed = 0;
  /** For each recent slot, oldest first, whether it had a collision. */
  readonly #collided: boolean[] = [];
  usedAt: number;
  /** When the missing session table was last requested. */
  #askedAt: number;

  constructor(ctx: Context, log: string, ports: FastPorts) {
    this.#ctx = ctx;
    this.log = log;
    this.#ports = ports;
    this.usedAt = ctx.now;
    this.#askedAt = ctx.now;
    ctx.out.push({ kind: 'load-sessions', log, slot: 0 });
  }

  get isBusy(): boolean {
    return this.#flight !== undefined || this.#queue.length > 0;
  }

  /** The approximate memory of the log's session table, in bytes. */
  get tableBytes(): number {
    return this.#admission?.bytes ?? 0;
  }

  /**
   * Drops the session table to free memory. It must be loaded from a learner again before the next proposal is
   * answered.
   */
  forgetTable(): void {
    this.#admission = undefined;
  }

  propose(proposal: Proposal): void {
    this.usedAt = this.#ctx.now;
    this.#queue.push(proposal);
    this.#pump();
  }

  #pump(): void {
    while (this.#flight === undefined && !this.#ports.isOpening()) {
      const proposal = this.#queue.peek();
      // A forwarded proposal is validated against the session table before it is sent, so wait until the table is
      // loaded.
      if (proposal === undefined || (proposal.via !== undefined && this.#admission === undefined)) return;
      this.#queue.shift();
      if (proposal.done) continue;
      const verdict = proposal.via === undefined ? undefined : this.#admission?.check(proposal.entries.first);
      // This table may lack earlier values of the session, so only a leader can tell that a value is out of order.
      if (verdict?.kind === 'invalid' && verdict.refused.code === 'INVALID_ARGUMENT')
        answer(this.#ctx, proposal, judged(proposal, verdict.refused));
      else this.#send(proposal);
    }
  }

  /** Called when this proposer has opened the log at `ballot`. The slots from `from` on are free. */
  onOpened(ballot: Ballot, from: number): void {
    this.#ballot = ballot;
    this.#next = Math.max(this.#next, from);
    this.#watermark = Math.max(this.#watermark, from);
    if (this.#fed < from) {
      this.#fed = -1;
      this.#ctx.out.push({ kind: 'load-sessions', log: this.log, slot: from });
    }
    this.#pump();
  }

  /** Called when opening the log has failed. The queued proposals go to a leader. */
  onNotOpened(): void {
    if (this.#flight === undefined && this.#queue.length > 0) this.#fallBackToLeader('led', 'classic');
  }

  #send(proposal: Proposal): void {
    const ctx = this.#ctx;
    const identity = identityOf(proposal.entries.first);
    const ballot = this.#ballot;
    const slot = this.#next;
    const flight: Flight = {
      proposal,
      slot,
      ballot,
      identity,
      since: ctx.now,
      votes: new FastVotes(ctx.quorum),
      refused: 0,
      promised: BALLOT_ZERO,
      open: undefined,
      isTaken: false,
      highest: -1,
      resolving: undefined,
    };
    flight.votes.expect(identity, proposal.entries.first);
    this.#flight = flight;
    if (!this.#isOpen(flight) || slot >= LIMITS.slotsMax) return this.#fallBackToLeader('unreachable', 'classic');
    sentIn(proposal, slot);
    const batch = proposal.entries;
    sendTo(ctx, undefined, { kind: 'accept', log: this.log, ballot, first: slot, batch, watermark: this.#watermark });
    this.#ports.onSent(slot, identity, proposal.entries.first);
  }

  // ── votes ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  onAccepted(acceptor: number, message: Accepted): void {
    if (message.watermark !== undefined) this.#watermark = Math.max(this.#watermark, message.watermark);
    const flight = this.#flightOf(message.ballot, message.first);
    // If this proposer opened the log, acceptors also send it their votes for other proposers' values. Count those too.
    if (flight !== undefined && message.identity !== undefined)
      this.#vote(flight, acceptor, message.identity, message.voted);
  }

  onRejected(acceptor: number, message: Rejected): void {
    const flight = this.#flightOf(message.ballot, message.first);
    if (flight === undefined || message.reason === 'busy') return;
    this.#watermark = Math.max(this.#watermark, message.watermark, message.floor);
    flight.highest = Math.max(flight.highest, message.highest);
    if (message.reason === 'conflict' && message.voted !== undefined)
      return this.#vote(flight, acceptor, identityOf(message.voted), message.voted);
    flight.promised = maxBallot(flight.promised, message.promised);
    if (message.state === 'open' && isFast(message.promised))
      flight.open = maxBallot(flight.open ?? BALLOT_ZERO, message.promised);
    if (message.state === 'open' && message.reason === 'ballot' && sameBallot(message.promised, flight.ballot))
      flight.isTaken = true;
    flight.refused |= 1 << acceptor;
    this.#count(flight);
  }

  #flightOf(ballot: Ballot, first: number | undefined): Flight | undefined {
    const flight = this.#flight;
    return flight !== undefined && first === flight.slot && sameBallot(ballot, flight.ballot) ? flight : undefined;
  }

  #vote(flight: Flight, acceptor: number, identity: string, value: Uint8Array | undefined): void {
    if (flight.votes.add(acceptor, identity, value)) {
      note(this.#ctx, { kind: 'accept-rtt', acceptor, ms: this.#ctx.now - flight.since });
      const { proposal, ballot, slot } = flight;
      if (identity === flight.identity)
        reportProgress(this.#ctx, proposal, { kind: 'accepted', acceptor, ballot, slot });
    }
    this.#count(flight);
  }

  #count(flight: Flight): void {
    if (flight.resolving !== undefined) return;
    const { chosen } = flight.votes;
    if (chosen?.[0] === flight.identity) return this.#won(flight);
    const other = chosen?.[1];
    if (other !== undefined) return this.#lost(flight, other);
    if (!this.#isOpen(flight)) this.#onNoFastQuorum(flight);
  }

  /** Whether some value can still get a fast quorum in the slot. */
  #isOpen({ votes, refused }: Flight): boolean {
    return votes.isOpen(refused | this.#ctx.down);
  }

  /** Handles a fast quorum for this proposer's value. */
  #won(flight: Flight): void {
    this.#recordSlot(false);
    noteVotes(this.#ctx, 'reached', { log: this.log, ballot: flight.ballot, since: flight.since }, flight.slot);
    this.#next = Math.max(this.#next, flight.slot + 1);
    // R12: the answer needs a session table that covers every lower slot. Without one, load it from a learner that has
    // applied this slot.
    if (this.#admission === undefined || this.#fed !== flight.slot) return this.#resolve(flight, 'fast');
    const { proposal } = flight;
    const verdict = this.#admission.check(proposal.entries.first);
    this.#feed(flight.slot, proposal.entries.first);
    // R15: the proposal was sent only once, and is refused in that slot, so it is certain to have had no effect.
    if (verdict.kind === 'refused' && !proposal.retry) proposal.sent = false;
    this.#answer(flight, verdict, 'fast');
  }

  /** Handles a fast quorum for another proposer's value. This proposer's value is sent again in a later slot. */
  #lost(flight: Flight, value: Uint8Array): void {
    this.#recordSlot(false);
    if (this.#admission !== undefined && this.#fed === flight.slot) this.#feed(flight.slot, value);
    // Other proposers may be several slots ahead, so skip all slots that are known to have votes.
    this.#next = Math.max(this.#next, flight.slot + 1, flight.highest + 1);
    this.#retryInNextSlot(flight);
  }

  #feed(slot: number, value: Uint8Array): void {
    this.#admission?.feed(slot, value);
    this.#fed = slot + 1;
    this.#watermark = Math.max(this.#watermark, this.#fed);
  }

  /** Sends the value again in the next slot, marked as a retry (R12). */
  #retryInNextSlot({ proposal }: Flight): void {
    proposal.retry = true;
    this.#flight = undefined;
    if (proposal.done) return this.#pump();
    this.#send(proposal);
  }

  /** Decides how to continue when no value can reach a fast quorum in this slot at this ballot. */
  #onNoFastQuorum(flight: Flight): void {
    const voted = flight.votes.voted.length;
    const { promised, open, ballot, slot, isTaken } = flight;
    const isCollision = voted > 1 || isTaken;
    this.#recordSlot(isCollision);
    if (voted > 1) this.#noteCollision(flight);
    const order = open === undefined ? -1 : compareBallots(open, ballot);
    // The log counts as open even if one acceptor reports the successor of the open ballot. That acceptor missed the
    // opening, and then voted in a recovered slot.
    const isOpen = open !== undefined && compareBallots(promised, successor(open)) <= 0;
    // The opener has recovered the slot, possibly with this same value. Look up the outcome first: a value that is sent
    // again could be chosen twice.
    if (isOpen && order === 0 && isTaken) return this.#resolve(flight, 'recovered');
    if (isOpen && (order > 0 || (order === 0 && this.#watermark > slot))) {
      // The log has since been opened at a higher ballot, or from a later slot on. The values of the slots in between
      // are unknown here, so the session table is out of date.
      this.#ballot = open;
      this.#next = Math.max(flight.highest + 1, this.#watermark);
      this.#fed = -1;
      return this.#retryInNextSlot(flight);
    }
    const path = isCollision ? 'recovered' : 'classic';
    if (this.#tooManyCollided()) return this.#fallBackToLeader('collided', path);
    // The opener sees the same collision and recovers the slot, so wait for the outcome.
    if (isCollision && this.#hasOpener(ballot)) return this.#resolve(flight, path);
    const isOpening = !isOpen && isFast(promised) && compareBallots(promised, ballot) > 0;
    const why = isCollision ? 'collided' : flight.refused === 0 ? 'unreachable' : 'led';
    this.#fallBackToLeader(why, path, isOpening ? promised.proposer : undefined);
  }

  #noteCollision({ ballot, slot, since }: Flight): void {
    const { log } = this;
    // If this proposer opened the ballot, its `Opener` reports the collision, so do not report it twice.
    if (!ownedBy(ballot, this.#ctx.self)) note(this.#ctx, { kind: 'collision', log, slot, ballot });
    noteVotes(this.#ctx, 'collision', { log, ballot, since });
  }

  /** Whether a proposer opened this ballot and will recover its collided slots. Ballot zero has no opener. */
  #hasOpener(ballot: Ballot): boolean {
    return ballot.round > 0 && this.#ctx.options.fastRecovery === 'coordinated';
  }

  #recordSlot(isCollision: boolean): void {
    this.#collided.push(isCollision);
    if (this.#collided.length > WINDOW) this.#collided.shift();
  }

  #tooManyCollided(): boolean {
    const collided = this.#collided.filter(Boolean).length;
    const most = (this.#ctx.options.fastCollisionsMax / 100) * this.#collided.length;
    return this.#collided.length >= WINDOW_MIN && collided > most;
  }

  // ── resolving an outcome through a learner ─────────────────────────────────────────────────────────────────────────

  #resolve(flight: Flight, path: Path): void {
    const { now } = this.#ctx;
    flight.resolving = { since: now, askedAt: now, path };
    // If the last table from a learner already covers the slot, it has the outcome.
    if (this.#admission !== undefined && this.#fed > flight.slot) return this.#decide(flight, this.#admission, path);
    this.#ctx.out.push({ kind: 'load-sessions', log: this.log, slot: flight.slot + 1 });
  }

  /** Takes a session table from a learner. It covers all slots below `next`, and every proposal in it is chosen. */
  onSessions(next: number, admission: Admission | undefined): void {
    if (admission === undefined || (this.#admission !== undefined && next <= this.#fed)) return;
    this.#admission = admission;
    this.#fed = next;
    this.#watermark = Math.max(this.#watermark, next);
    this.#next = Math.max(this.#next, next);
    const flight = this.#flight;
    if (flight === undefined) return this.#pump();
    if (flight.resolving !== undefined && next > flight.slot) this.#decide(flight, admission, flight.resolving.path);
  }

  /** Answers the proposal or sends it again, according to a session table that covers the flight's slot. */
  #decide(flight: Flight, admission: Admission, path: Path): void {
    const verdict = admission.check(flight.proposal.entries.first);
    if (verdict.kind === 'new') return this.#retryInNextSlot(flight);
    this.#answer(flight, verdict, path);
  }

  #answer(flight: Flight, verdict: ReturnType<Admission['check']>, path: Path): void {
    const { proposal, slot, ballot } = flight;
    this.#flight = undefined;
    if (!proposal.done) {
      const outcome: FastOutcome = path === 'fast' ? 'fast' : path === 'recovered' ? 'coordinated' : 'fallback';
      note(this.#ctx, { kind: 'fast', log: this.log, outcome, ms: this.#ctx.now - proposal.since });
      if (verdict.kind !== 'new' && verdict.kind !== 'known')
        answer(this.#ctx, proposal, judged(proposal, verdict.refused));
      else {
        const at = verdict.kind === 'known' ? verdict.slot : slot;
        const seen = at === slot && path === 'fast' ? ballot : undefined;
        answer(this.#ctx, proposal, {
          kind: 'chosen',
          slot: at,
          ballot: seen,
          entry: undefined,
          leader: undefined,
          path,
          rounds: proposal.rounds,
        });
      }
    }
    this.#pump();
  }

  // ── falling back to a leader ───────────────────────────────────────────────────────────────────────────────────────

  /** Passes the value in flight and all queued proposals to a leader. */
  #fallBackToLeader(why: FastLeft, path: Path, opener?: number): void {
    const flight = this.#flight;
    this.#flight = undefined;
    const waiting = [...(flight === undefined ? [] : [flight.proposal]), ...this.#queue.drain()];
    for (const proposal of waiting) {
      if (proposal.sent) proposal.retry = true;
      proposal.path = proposal === flight?.proposal ? path : 'classic';
      // A value that collided or was left undecided needs a leader. Clear `fast`, so that the proposer that receives it
      // does not try fast voting again.
      if (why === 'collided' || why === 'unknown') proposal.fast = false;
    }
    // This proposer stops following the log's slots, so its session table goes out of date.
    this.#fed = -1;
    note(this.#ctx, { kind: 'left', log: this.log, why });
    this.#ports.toLeader(
      waiting.filter((proposal) => !proposal.done),
      why,
      opener,
    );
  }

  /**
   * Requests the session table again while forwarded proposals wait for it. The first request may have reached no
   * learner.
   */
  #askAgain(): void {
    const { now, options, out } = this.#ctx;
    if (this.#admission !== undefined || this.#queue.length === 0 || now - this.#askedAt < options.fastMs) return;
    this.#askedAt = now;
    out.push({ kind: 'load-sessions', log: this.log, slot: 0 });
  }

  onTick(): void {
    // R14: drop answered proposals, because no memory limit counts them. That may unblock the proposals behind them.
    if (this.#queue.drop(({ done }) => done) > 0) this.#pump();
    const flight = this.#flight;
    const { now, options } = this.#ctx;
    if (flight === undefined) return this.#askAgain();
    const { resolving } = flight;
    if (resolving === undefined) {
      if (now - flight.since < options.fastMs && this.#isOpen(flight)) return;
      // No fast quorum formed in time. The opener decides the slot from the votes that have arrived.
      if (flight.votes.voters !== 0 && this.#hasOpener(flight.ballot)) return this.#resolve(flight, 'recovered');
      return this.#onNoFastQuorum(flight);
    }
    if (now - resolving.since >= 3 * options.fastMs)
      return this.#fallBackToLeader('unknown', resolving.path === 'fast' ? 'classic' : resolving.path);
    if (now - resolving.askedAt < options.fastMs / 4) return;
    resolving.askedAt = now;
    this.#ctx.out.push({ kind: 'load-sessions', log: this.log, slot: flight.slot + 1 });
  }
}
