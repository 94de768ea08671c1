/**
 * Slots for which a learner could not count a quorum of votes, finished by the leader of the log: it reads them again
 * at its own ballot and sends again what it finds there. These slots are chosen, so it never sends a value of its own
 * (R10).
 */
import type { RangeMap } from '../../base/range-map.ts';
import { sameBallot, type Ballot } from '../ballot.ts';
import type { Accepted, ChosenAt, Promised } from '../messages.ts';
import { Phase1 } from '../phase1.ts';
import { countVote, newFlights, type Flight } from './flights.ts';
import { addPromisePage, note, type Context } from './context.ts';

export type GapFillStep =
  | { readonly kind: 'waits' }
  /** A promise holds no more than the slots below `to`: ask for these alone, the learner asks again for the rest. */
  | { readonly kind: 'too-long'; readonly to: number }
  /** Send these. */
  | { readonly kind: 'found'; readonly flights: readonly Flight[] }
  /** It sent some of these slots before, and finds no votes for that: only a new ballot may send them. */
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
  /** What was found and sent again; undefined until enough acceptors have answered. */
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
   * The leader sent the slots from `start` on, and of those below, the ones in `finished`. What is to be sent now is
   * added there.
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
    // R2: what this leader sent has votes at its ballot. Answers without them are older than the votes, or the Accept
    // was lost. They may bring another value for the same slot, if a higher ballot has chosen it since.
    const others = all.filter((f) => f.ballot === undefined || !sameBallot(f.ballot, ballot));
    if (others.some((f) => finished.within(f.from, f.to).length > 0)) return this.#unfound({ kind: 'spent' });
    // Nothing is sent, and the learner asks again.
    if (others.some((f) => f.to > start)) return this.#unfound(OVER);
    // R10: a chosen slot is never taken for free. The acceptors outside the quorum may have its vote.
    if (others.some((f) => f.batch === undefined)) return WAITS;
    note(this.#ctx, { kind: 'reproposed', log: this.#log, first: from, count: this.to - from });
    // Joined with the range before it, so that a long run takes one entry.
    if (from < start) finished.set(finished.rangeAt(from - 1)?.from ?? from, Math.min(this.to, start), true);
    this.#flights = newFlights(
      this.#ctx,
      ballot,
      from,
      all.flatMap(({ batch }) => batch ?? []),
    );
    return { kind: 'found', flights: this.#flights };
  }

  /** Says so if it waited in vain for the acceptors outside the quorum. */
  onTimeout(): void {
    if (this.#flights === undefined && this.#phase1.reached) this.#unfound(OVER);
  }

  #unfound(step: GapFillStep): GapFillStep {
    note(this.#ctx, { kind: 'unfound', log: this.#log, from: Math.max(this.from, this.#phase1.floor), to: this.to });
    return step;
  }

  /** The slots that were sent, once all have their quorum. */
  onAccepted(acceptor: number, message: Accepted): ChosenAt | undefined {
    if (this.#flights === undefined) return undefined;
    countVote(this.#ctx, this.#flights, acceptor, message);
    if (!this.#flights.every((flight) => this.#ctx.quorum.isPhase2(flight.voters))) return undefined;
    return { ballot: this.#phase1.ballot, from: this.#flights[0]?.first ?? this.to, to: this.to };
  }
}
