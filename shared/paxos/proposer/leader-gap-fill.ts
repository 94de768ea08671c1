/**
 * Lets a leader finish slots for which a learner could not count a quorum of votes. The leader repeats phase 1 for them
 * at its own ballot, and proposes again the values that it finds. These slots are already chosen, so it never proposes
 * a value of its own (R10).
 */
import type { RangeMap } from '#shared/base/range-map.ts';
import { sameBallot, type Ballot } from '../ballot.ts';
import type { Accepted, ChosenAt, Promised } from '../messages.ts';
import { Phase1 } from '../phase1.ts';
import { countVote, newFlights, type Flight } from './flights.ts';
import { addPromisePage, note, type Context } from './context.ts';

export type GapFillStep =
  | { readonly kind: 'waits' }
  /**
   * One page of a promise covers only the slots below `to`. Start over with just those; the learner will ask again for
   * the rest.
   */
  | { readonly kind: 'too-long'; readonly to: number }
  /** The values were found, and the leader must send these flights. */
  | { readonly kind: 'found'; readonly flights: readonly Flight[] }
  /**
   * The leader sent some of these slots before, but the promises show no votes at its ballot. Only a new ballot may
   * send them again.
   */
  | { readonly kind: 'spent' }
  | { readonly kind: 'over' };

const WAITS: GapFillStep = { kind: 'waits' };
const OVER: GapFillStep = { kind: 'over' };

export class LeaderGapFill {
  readonly from: number;
  readonly to: number;
  readonly since: number;
  readonly #ctx: Context;
  readonly #log: string;
  readonly #phase1: Phase1;
  /** The values that were found and sent again. Undefined until enough acceptors have replied. */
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

  /**
   * Handles one page of a promise. The leader has already sent all slots from `start` on, and the lower slots in
   * `finished`. Any lower slots that must be sent now are added to `finished`.
   */
  onPromised(acceptor: number, page: Promised, start: number, finished: RangeMap<true>): GapFillStep {
    if (this.#flights !== undefined) return WAITS;
    const received = addPromisePage(this.#ctx, this.#phase1, acceptor, page);
    if (received.kind === 'more') return received.from > this.from ? { kind: 'too-long', to: received.from } : WAITS;
    if (received.kind !== 'counted' || !this.#phase1.reached) return WAITS;
    const from = Math.max(this.from, this.#phase1.floor);
    if (from >= this.to) return OVER;
    const { ballot } = this.#phase1;
    const all = this.#phase1.choose(from, this.to);
    // R2: a slot that this leader has sent should have votes at its ballot. If the promises show none, they are older
    // than the votes, or the Accept was lost. They may then report a different value, which a higher ballot has chosen
    // since, and one ballot must never send two values for a slot.
    const others = all.filter((f) => f.ballot === undefined || !sameBallot(f.ballot, ballot));
    if (others.some((f) => finished.within(f.from, f.to).length > 0)) return this.#unfound({ kind: 'spent' });
    // For slots from `start` on, send nothing. The learner will ask again.
    if (others.some((f) => f.to > start)) return this.#unfound(OVER);
    // R10: a chosen slot must never be treated as free. Wait for the acceptors outside the quorum, which may have its
    // vote.
    if (others.some((f) => f.batch === undefined)) return WAITS;
    note(this.#ctx, { kind: 'reproposed', log: this.#log, first: from, count: this.to - from });
    // Merge with the preceding range, so that a long run of slots takes one entry.
    if (from < start) finished.set(finished.rangeAt(from - 1)?.from ?? from, Math.min(this.to, start), true);
    this.#flights = newFlights(
      this.#ctx,
      ballot,
      from,
      all.flatMap(({ batch }) => batch ?? []),
    );
    return { kind: 'found', flights: this.#flights };
  }

  /** Emits a note if a quorum replied, but no acceptor reported the missing values before the timeout. */
  onTimeout(): void {
    if (this.#flights === undefined && this.#phase1.reached) this.#unfound(OVER);
  }

  #unfound(step: GapFillStep): GapFillStep {
    note(this.#ctx, { kind: 'unfound', log: this.#log, from: Math.max(this.from, this.#phase1.floor), to: this.to });
    return step;
  }

  /** Counts a vote. Returns the range of slots that were sent again once all of them have a quorum. */
  onAccepted(acceptor: number, message: Accepted): ChosenAt | undefined {
    if (this.#flights === undefined) return undefined;
    countVote(this.#ctx, this.#flights, acceptor, message);
    if (!this.#flights.every((flight) => this.#ctx.quorum.isPhase2(flight.voters))) return undefined;
    return { ballot: this.#phase1.ballot, from: this.#flights[0]?.first ?? this.to, to: this.to };
  }
}
