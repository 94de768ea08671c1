/**
 * Slots for which a learner could not count a quorum of votes, finished by the leader of the log: it reads them again at its own
 * ballot and sends again what it finds there. Where no acceptor has a vote and it never sent a value, it sends a no-op (R10).
 */
import { Batch } from '../../base/batch.ts';
import { LIMITS } from '../../base/limits.ts';
import { RangeMap } from '../../base/range-map.ts';
import { sameBallot, type Ballot } from '../ballot.ts';
import type { Accepted, Promised } from '../messages.ts';
import { Phase1 } from '../phase1.ts';
import { countVote, newFlights, type Flight } from './flights.ts';
import { note, type Context } from './types.ts';

export type FinishStep =
  | { readonly kind: 'waits' }
  /** A promise holds no more than the slots below `to`: ask for these alone, the learner asks again for the rest. */
  | { readonly kind: 'too-long'; readonly to: number }
  /** Send these. */
  | { readonly kind: 'found'; readonly flights: readonly Flight[] }
  /** It sent some of these slots before, finds no votes for that and no longer has the values: only a new ballot may send them. */
  | { readonly kind: 'spent' }
  | { readonly kind: 'over' };

const WAITS: FinishStep = { kind: 'waits' };
const OVER: FinishStep = { kind: 'over' };

/** About what a kept batch takes of memory beside its values. */
const BATCH_BYTES = 512;
/** Ranges of finished slots that a leader tells apart. */
const RANGES_MAX = 1_000;

const batchesBySlot = (): RangeMap<Batch> => new RangeMap((batch, from, to) => batch.slice(from, to));

/**
 * What a leader sent below its first slot. Where the watermark was false, two quorums may report different values there, and one
 * ballot has one value for a slot (R2).
 */
export class Finished {
  readonly slots = new RangeMap<true>(() => true);
  /** The latest values, to be sent again if their Accepts were lost or refused. */
  readonly values = batchesBySlot();

  add({ finished: all, options }: Context, from: number, batch: Batch): void {
    const to = from + batch.count;
    if (this.values.gaps(from, to).length === 0) return;
    // Joined with the range before it, so that a long gap takes one entry.
    this.slots.set(this.slots.rangeAt(from - 1)?.from ?? from, to, true);
    // To take a slot for sent that was not is safe: at worst, it costs the ballot.
    if (this.slots.size > RANGES_MAX) this.slots.set(this.slots.first ?? from, this.slots.end ?? to, true);
    if (all.bytes > options.finishedBytesMax) {
      for (const values of all.values) values.clear();
      all.values.clear();
      all.bytes = 0;
    }
    this.values.set(from, to, batch.kept());
    all.values.add(this.values);
    all.bytes += batch.bytes.length + BATCH_BYTES;
  }
}

export class LeaderFinishing {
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

  /** The leader sent the slots from `start` on, and of those below, the ones in `finished`. What is to be sent now is added there. */
  onPromised(acceptor: number, page: Promised, start: number, finished: Finished): FinishStep {
    if (this.#flights !== undefined) return WAITS;
    const step = this.#read(acceptor, page, start, finished);
    if (step.kind !== 'waits') this.#ctx.promiseRoom.release(this.#phase1);
    return step;
  }

  #read(acceptor: number, page: Promised, start: number, finished: Finished): FinishStep {
    const heard = this.#ctx.promiseRoom.offer(this.#phase1, acceptor, page, this.#ctx.now);
    if (heard.kind === 'more') return heard.from > this.from ? { kind: 'too-long', to: heard.from } : WAITS;
    if (heard.kind !== 'counted' || !this.#phase1.reached) return WAITS;
    const from = Math.max(this.from, this.#phase1.floor);
    if (from >= this.to) return OVER;
    const { ballot } = this.#phase1;
    const all = this.#phase1.choose(from, this.to);
    // R2: what this leader sent has votes at its ballot. An answer without them would bring another value for the same slot: it is older
    // than the votes, or the Accept was lost. Unless the leader kept the value, nothing is sent, and a learner asks again.
    const others = all.filter((f) => f.ballot === undefined || !sameBallot(f.ballot, ballot));
    const unkept = others.flatMap((f) => finished.values.gaps(f.from, f.to));
    if (unkept.some((gap) => finished.slots.within(gap.from, gap.to).length > 0))
      return this.#unfound({ kind: 'spent' });
    if (unkept.some((gap) => gap.to > start)) return this.#unfound(OVER);
    const values = batchesBySlot();
    for (const found of all) if (found.batch !== undefined) values.set(found.from, found.to, found.batch);
    for (const kept of finished.values.within(from, this.to)) values.set(kept.from, kept.to, kept.value);
    const free = values.gaps(from, this.to);
    if (free.some((gap) => start - gap.from > LIMITS.gapSlotsMax)) return this.#unfound(OVER);
    if (free.length > 0 && !this.#phase1.hasAll) return WAITS;
    note(this.#ctx, { kind: 'reproposed', log: this.#log, first: from, count: this.to - from });
    for (const gap of free) values.set(gap.from, gap.to, this.#fill(gap.from, gap.to));
    const batch = Batch.concat([...values].map(({ value }) => value));
    if (from < start) finished.add(this.#ctx, from, batch.slice(0, Math.min(this.to, start) - from));
    this.#flights = newFlights(this.#ctx, ballot, from, [batch]);
    return { kind: 'found', flights: this.#flights };
  }

  /** Says so if it waited in vain for the acceptors outside the quorum. */
  onTimeout(): void {
    if (this.#flights === undefined && this.#phase1.reached) this.#unfound(OVER);
  }

  #unfound(step: FinishStep): FinishStep {
    note(this.#ctx, { kind: 'unfound', log: this.#log, from: Math.max(this.from, this.#phase1.floor), to: this.to });
    return step;
  }

  /**
   * Slots below the watermark that the leader began at, in which no acceptor has a vote. Either that was false, and nobody else fills them;
   * or a higher ballot chose them since, and a quorum refuses this one. Phase 1 makes a no-op safe in both cases (R8).
   */
  #fill(from: number, to: number): Batch {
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
