/**
 * Slots for which a learner could not count a quorum of votes, finished by the leader of the log: it reads them again at its own
 * ballot and sends again what it finds there. Where a quorum has no vote and it never sent a value, it sends a no-op (R10).
 */
import { Batch } from '../../base/batch.ts';
import { LIMITS } from '../../base/limits.ts';
import type { RangeMap } from '../../base/range-map.ts';
import { sameBallot, type Ballot } from '../ballot.ts';
import type { Accepted, Promised } from '../messages.ts';
import { Phase1, type Found } from '../phase1.ts';
import { countVote, newFlights, type Flight } from './flights.ts';
import { note, type Context } from './types.ts';

export type FinishStep =
  | { readonly kind: 'waits' }
  /** A promise holds no more than the slots below `to`: ask for these alone, the learner asks again for the rest. */
  | { readonly kind: 'too-long'; readonly to: number }
  /** Send these. */
  | { readonly kind: 'found'; readonly flights: readonly Flight[] }
  /** It sent some of these slots when it finished them before, and finds no votes for that: only a new ballot may send them again. */
  | { readonly kind: 'spent' }
  | { readonly kind: 'over' };

const WAITS: FinishStep = { kind: 'waits' };
const OVER: FinishStep = { kind: 'over' };

export class LeaderFinishing {
  readonly from: number;
  readonly to: number;
  readonly since: number;
  readonly #ctx: Context;
  readonly #log: string;
  readonly #phase1: Phase1;
  /** What was found and sent again; undefined until a phase-1 quorum has answered. */
  #flights: readonly Flight[] | undefined;

  /** Finishes the slots [from, to) at the leader's ballot. */
  constructor(ctx: Context, log: string, ballot: Ballot, from: number, to: number) {
    this.#ctx = ctx;
    this.#log = log;
    this.from = from;
    this.to = to;
    this.since = ctx.now;
    this.#phase1 = new Phase1(ballot, ctx.quorum, from, false, to);
  }

  /** The leader sent the slots from `start` on, and of those below, the ones in `finished`. What is to be sent now is added there. */
  onPromised(acceptor: number, page: Promised, start: number, finished: RangeMap<true>): FinishStep {
    if (this.#flights !== undefined) return WAITS;
    const heard = this.#phase1.onPromised(acceptor, page);
    if (heard.kind === 'more') return heard.from > this.from ? { kind: 'too-long', to: heard.from } : WAITS;
    if (heard.kind !== 'counted' || !this.#phase1.reached) return WAITS;
    const from = Math.max(this.from, this.#phase1.floor);
    if (from >= this.to) return OVER;
    const { ballot } = this.#phase1;
    const all = this.#phase1.choose(from, this.to);
    // R2: what this leader sent has votes at its ballot. An answer without them would bring another value for the same slot: it is older
    // than the votes, or the Accept was lost. Nothing is sent, and a learner that still lacks the slots asks again.
    const others = all.filter((f) => f.ballot === undefined || !sameBallot(f.ballot, ballot));
    const isSpent = others.some((f) => finished.within(f.from, Math.min(f.to, start)).length > 0);
    const isTooFar = others.some((f) => f.batch === undefined && start - f.from > LIMITS.gapSlotsMax);
    if (isSpent || isTooFar || others.some((f) => f.to > start)) {
      note(this.#ctx, { kind: 'unfound', log: this.#log, from, to: this.to });
      return isSpent ? { kind: 'spent' } : OVER;
    }
    // Joined with the range before it, so that a long gap takes one entry.
    if (from < start) finished.set(finished.rangeAt(from - 1)?.from ?? from, Math.min(this.to, start), true);
    note(this.#ctx, { kind: 'reproposed', log: this.#log, first: from, count: this.to - from });
    const batches = all.map((found) => found.batch ?? this.#fill(found));
    const flights = newFlights(this.#ctx, ballot, from, batches);
    this.#flights = flights;
    return { kind: 'found', flights };
  }

  /**
   * Free slots below the watermark that the leader began at. Either that was false, and nobody else fills them; or a higher ballot chose
   * them since, and a quorum refuses this one. Phase 1 makes a no-op safe in both cases (R8).
   */
  #fill({ from, to }: Found): Batch {
    note(this.#ctx, { kind: 'no-op', log: this.#log, first: from, count: to - from });
    return Batch.of(new Array<Uint8Array>(to - from).fill(this.#ctx.noOp));
  }

  /** True when all slots have their quorum. */
  onAccepted(acceptor: number, message: Accepted): boolean {
    if (this.#flights === undefined) return false;
    countVote(this.#ctx, this.#flights, acceptor, message);
    return this.#flights.every((flight) => this.#ctx.quorum.isPhase2(flight.voters));
  }
}
