/**
 * A log of many slots at a proposer that has FAST proposals for it, while it is open for fast voting: a value goes
 * straight to all acceptors at the open fast ballot, in the slot that seems to be next. A value that loses its slot
 * goes on to the next one. Where values collide, the proposer that opened the ballot recovers the slot; where nobody
 * opened it (ballot zero), or recovery takes too long, the proposals go to a leader.
 *
 * An answer needs every slot below to be chosen, and the session table up to there (R12). This proposer feeds its copy
 * of the table with each slot that it saw chosen; where it missed one, it asks a learner that applied the slot.
 */
import { LIMITS } from '../../base/limits.ts';
import { Fifo } from '../../base/fifo.ts';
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
   * Gives proposals to the leader of the log, or has one elected; it finds what was voted. Where another proposer is
   * opening the log, that one is named. It takes the proposals when it is done: a leader would close the log again.
   */
  readonly toLeader: (proposals: readonly Proposal[], why: FastLeft, opener: number | undefined) => void;
  /**
   * A value was sent. If this proposer opened the log, its opener has to know: acceptors do not repeat the value to its
   * sender.
   */
  readonly onSent: (slot: number, identity: string, value: Uint8Array) => void;
  /** This proposer is opening the log: nothing is sent until it is open. */
  readonly isOpening: () => boolean;
}

/** The one value of this proposer that is under way. */
interface Flight {
  readonly proposal: Proposal;
  readonly slot: number;
  readonly ballot: Ballot;
  readonly identity: string;
  readonly since: number;
  readonly votes: FastVotes;
  /** Acceptors that refused. */
  out: number;
  /** The greatest ballot that one of them has promised. */
  promised: Ballot;
  /** The greatest ballot at which one of them is open. */
  open: Ballot | undefined;
  /** An acceptor that has the log open at this very ballot voted above it in this slot: the slot is being recovered. */
  isTaken: boolean;
  /** The highest slot that has a vote at one of them. */
  highest: number;
  /** Its slot is decided elsewhere, or below something unknown: a learner must say what became of it. */
  resolving: { readonly since: number; askedAt: number; readonly path: Path } | undefined;
}

/** Collisions are counted over the last WINDOW slots, and judged once there are WINDOW_MIN. */
const WINDOW = 100;
const WINDOW_MIN = 20;

export class FastLog {
  readonly log: string;
  readonly #ctx: Context;
  readonly #ports: FastPorts;
  readonly #queue = new Fifo<Proposal>();
  /** Where fast voting is open, as far as is known here, and the slot that seems to be next. */
  #ballot: Ballot = BALLOT_ZERO;
  #next = 0;
  #watermark = 0;
  #flight: Flight | undefined;
  /** The session table, complete for all slots below `fed`. */
  #admission: Admission | undefined;
  #fed = 0;
  /** Whether the last slots collided, the latest last. */
  readonly #collided: boolean[] = [];
  usedAt: number;
  /** When the session table was last asked for while there was none. */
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

  /** Memory of its session table. */
  get tableBytes(): number {
    return this.#admission?.bytes ?? 0;
  }

  /** The next answer then needs a learner, as after a slot that was missed. */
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
      // A peer's proposal is judged before it is sent. If the session table is not loaded yet, it will be in a moment.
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

  /** This proposer opened the log, so it knows from where on it is free. */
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

  /** The log could not be opened: the proposals that waited for that go to a leader. */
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
      out: 0,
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
    // Acceptors repeat the votes for other values to the opener. Those count here too.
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
    flight.out |= 1 << acceptor;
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
  #isOpen({ votes, out }: Flight): boolean {
    return votes.isOpen(out | this.#ctx.down);
  }

  /** A fast quorum voted for the own value. */
  #won(flight: Flight): void {
    this.#recordSlot(false);
    noteVotes(this.#ctx, 'reached', { log: this.log, ballot: flight.ballot, since: flight.since }, flight.slot);
    this.#next = Math.max(this.#next, flight.slot + 1);
    // R12: the table has every slot below. Otherwise a learner that applied the slot says what became of the proposal.
    if (this.#admission === undefined || this.#fed !== flight.slot) return this.#resolve(flight, 'fast');
    const { proposal } = flight;
    const verdict = this.#admission.check(proposal.entries.first);
    this.#feed(flight.slot, proposal.entries.first);
    // R15: it was sent once, to this slot, and has no effect there.
    if (verdict.kind === 'refused' && !proposal.retry) proposal.sent = false;
    this.#answer(flight, verdict, 'fast');
  }

  /** A fast quorum voted for the value of another proposer: the own value goes to the next slot. */
  #lost(flight: Flight, value: Uint8Array): void {
    this.#recordSlot(false);
    if (this.#admission !== undefined && this.#fed === flight.slot) this.#feed(flight.slot, value);
    // Others may be several slots ahead: they are passed over at once, not one by one.
    this.#next = Math.max(this.#next, flight.slot + 1, flight.highest + 1);
    this.#retryInNextSlot(flight);
  }

  #feed(slot: number, value: Uint8Array): void {
    this.#admission?.feed(slot, value);
    this.#fed = slot + 1;
    this.#watermark = Math.max(this.#watermark, this.#fed);
  }

  /** Sends the value again, in the next slot. A second sending is marked as a retry (R12). */
  #retryInNextSlot({ proposal }: Flight): void {
    proposal.retry = true;
    this.#flight = undefined;
    if (proposal.done) return this.#pump();
    this.#send(proposal);
  }

  /** No value can get a fast quorum in this slot at this ballot. */
  #onNoFastQuorum(flight: Flight): void {
    const voted = flight.votes.voted.length;
    const { promised, open, ballot, slot, isTaken } = flight;
    const isCollision = voted > 1 || isTaken;
    this.#recordSlot(isCollision);
    if (voted > 1) this.#noteCollision(flight);
    const order = open === undefined ? -1 : compareBallots(open, ballot);
    // An acceptor that did not hear of the opening, and voted in a recovered slot, names the successor of the open
    // ballot.
    const isOpen = open !== undefined && compareBallots(promised, successor(open)) <= 0;
    // The opener recovered the slot, maybe with this very value. If it was sent again, it could be chosen twice.
    if (isOpen && order === 0 && isTaken) return this.#resolve(flight, 'recovered');
    if (isOpen && (order > 0 || (order === 0 && this.#watermark > slot))) {
      // The log was opened at another ballot since, or from a later slot on. What the slots between hold is not known
      // here.
      this.#ballot = open;
      this.#next = Math.max(flight.highest + 1, this.#watermark);
      this.#fed = -1;
      return this.#retryInNextSlot(flight);
    }
    const path = isCollision ? 'recovered' : 'classic';
    if (this.#tooManyCollided()) return this.#fallBackToLeader('collided', path);
    // The opener sees the same votes, and recovers the slot.
    if (isCollision && this.#hasOpener(ballot)) return this.#resolve(flight, path);
    const isOpening = !isOpen && isFast(promised) && compareBallots(promised, ballot) > 0;
    const why = isCollision ? 'collided' : flight.out === 0 ? 'unreachable' : 'led';
    this.#fallBackToLeader(why, path, isOpening ? promised.proposer : undefined);
  }

  #noteCollision({ ballot, slot, since }: Flight): void {
    const { log } = this;
    // If this proposer opened the ballot, its opener notes the collision.
    if (!ownedBy(ballot, this.#ctx.self)) note(this.#ctx, { kind: 'collision', log, slot, ballot });
    noteVotes(this.#ctx, 'collision', { log, ballot, since });
  }

  /** Whether a proposer opened this ballot, and so recovers slots at it. Nobody opened ballot zero. */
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

  // ── what a learner says ────────────────────────────────────────────────────────────────────────────────────────────

  #resolve(flight: Flight, path: Path): void {
    const { now } = this.#ctx;
    flight.resolving = { since: now, askedAt: now, path };
    // The table that a learner sent last may be past the slot already: then it says all.
    if (this.#admission !== undefined && this.#fed > flight.slot) return this.#decide(flight, this.#admission, path);
    this.#ctx.out.push({ kind: 'load-sessions', log: this.log, slot: flight.slot + 1 });
  }

  /** A session table that is complete for all slots below `next`: every proposal in it is chosen. */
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

  /** The table is complete past the flight's slot. */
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

  // ── leaving ────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** The value in flight and all proposals that wait go to a leader. */
  #fallBackToLeader(why: FastLeft, path: Path, opener?: number): void {
    const flight = this.#flight;
    this.#flight = undefined;
    const waiting = [...(flight === undefined ? [] : [flight.proposal]), ...this.#queue.drain()];
    for (const proposal of waiting) {
      if (proposal.sent) proposal.retry = true;
      proposal.path = proposal === flight?.proposal ? path : 'classic';
      // The opener is not to try these FAST again: a value that collided, or was left undecided, needs a leader.
      if (why === 'collided' || why === 'unknown') proposal.fast = false;
    }
    // From here on this proposer does not see what the log gets.
    this.#fed = -1;
    note(this.#ctx, { kind: 'left', log: this.log, why });
    this.#ports.toLeader(
      waiting.filter((proposal) => !proposal.done),
      why,
      opener,
    );
  }

  /** Proposals of peers wait for the session table, and no learner may have heard that it is wanted. */
  #askAgain(): void {
    const { now, options, out } = this.#ctx;
    if (this.#admission !== undefined || this.#queue.length === 0 || now - this.#askedAt < options.fastMs) return;
    this.#askedAt = now;
    out.push({ kind: 'load-sessions', log: this.log, slot: 0 });
  }

  onTick(): void {
    // R14: answered proposals count against no limit, so they must not stay here. Others may have waited behind them.
    if (this.#queue.drop(({ done }) => done) > 0) this.#pump();
    const flight = this.#flight;
    const { now, options } = this.#ctx;
    if (flight === undefined) return this.#askAgain();
    const { resolving } = flight;
    if (resolving === undefined) {
      if (now - flight.since < options.fastMs && this.#isOpen(flight)) return;
      // The opener decides by the votes that came.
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
