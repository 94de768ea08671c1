/** A flight is a batch that was sent to the acceptors at one ballot and is not yet known to be chosen. */
import { assert } from '#shared/base/assert.ts';
import { Batch } from '#shared/base/batch.ts';
import { LIMITS } from '#shared/base/limits.ts';
import type { Ballot } from '../ballot.ts';
import type { Accepted } from '../messages.ts';
import type { Found } from '../phase1.ts';
import { entriesIn } from './proposals.ts';
import { note, type Admission, type Context, type Proposal } from './context.ts';

export interface Flight {
  readonly ballot: Ballot;
  readonly first: number;
  readonly batch: Batch;
  /** Bit mask of the acceptors that have voted for the whole batch. */
  voters: number;
  sentAt: number;
  readonly since: number;
}

export function flightEnd(flight: Flight): number {
  return flight.first + flight.batch.count;
}

/** The lowest throughput expected of a working acceptor, in bytes per millisecond. */
const BYTES_A_MS = 4_096;

/**
 * Returns the milliseconds to add to a timeout for transferring these flights. Large values take long on a slow disk or
 * link, and resending them too early only adds load on the acceptors.
 */
export function transferMs(flights: readonly Flight[]): number {
  return Math.floor(bytesOf(flights) / BYTES_A_MS);
}

function bytesOf(flights: readonly Flight[]): number {
  let bytes = 0;
  for (const { batch } of flights) bytes += batch.bytes.length;
  return bytes;
}

/** Counts an acceptor's vote for every flight that it fully covers. `flights` must be in slot order. */
export function countVote(ctx: Context, flights: readonly Flight[], acceptor: number, vote: Accepted): void {
  const end = vote.first + vote.count;
  for (const flight of flights) {
    if (flight.first >= end) break;
    if (flight.first < vote.first || flightEnd(flight) > end) continue;
    if ((flight.voters & (1 << acceptor)) === 0)
      note(ctx, { kind: 'accept-rtt', acceptor, ms: ctx.now - flight.sentAt });
    flight.voters |= 1 << acceptor;
  }
}

/** Feeds a session table with the values from slot `from` on, in the order of their slots (R12). */
export function feed(admission: Admission, flights: readonly Flight[], from: number): void {
  for (const { first, batch } of flights) {
    let slot = first;
    for (const value of batch.values()) {
      if (slot >= from) admission.feed(slot, value);
      slot++;
    }
  }
}

/** Cuts a batch so that no part exceeds the limits of one Accept; a single value always fits. */
export function* portions(batch: Batch, valuesMax: number, bytesMax: number): IterableIterator<Batch> {
  if (batch.count <= valuesMax && batch.bytes.length <= bytesMax) {
    if (batch.count > 0) yield batch;
    return;
  }
  const sizes = batch.values().map((value) => value.length);
  let from = 0;
  let bytes = 0;
  for (let i = 0; i < sizes.length; i++) {
    const size = sizes[i] ?? 0;
    if (i > from && (i - from >= valuesMax || bytes + size > bytesMax)) {
      yield batch.slice(from, i);
      from = i;
      bytes = 0;
    }
    bytes += size;
  }
  yield batch.slice(from, batch.count);
}

/**
 * Yields the batches that a new leader must propose for the slots that phase 1 found. A free slot lies below a voted
 * one, so it gets a no-op. R14: values are joined only up to the size of one Accept, and `found` is emptied on the way,
 * because copying everything at once would double the memory.
 */
export function* portionsOf(ctx: Context, log: string, found: Found[]): Iterable<Batch> {
  const { batchValuesMax, batchBytesMax } = ctx.options;
  const joined: Batch[] = [];
  const take = (): Iterable<Batch> =>
    portions(Batch.concat(joined.splice(0)).detached(), batchValuesMax, batchBytesMax);
  let [values, bytes] = [0, 0];
  found.reverse();
  for (let next = found.pop(); next !== undefined; next = found.pop()) {
    const count = next.to - next.from;
    note(ctx, { kind: next.batch === undefined ? 'no-op' : 'reproposed', log, first: next.from, count });
    const batch = next.batch ?? Batch.of(new Array<Uint8Array>(count).fill(ctx.noOp));
    if (values + count > batchValuesMax || bytes + batch.bytes.length > batchBytesMax) {
      yield* take();
      [values, bytes] = [0, 0];
    }
    joined.push(batch);
    values += count;
    bytes += batch.bytes.length;
  }
  yield* take();
}

/**
 * Creates the flights that propose `batches` from slot `first` on, in as few Accepts as the limits allow. Each Accept
 * may cost an acceptor a journal read for its earlier votes in those slots.
 */
export function newFlights(ctx: Context, ballot: Ballot, first: number, batches: readonly Batch[]): Flight[] {
  const { now, options } = ctx;
  const flights: Flight[] = [];
  for (const batch of portions(Batch.concat(batches), options.batchValuesMax, options.batchBytesMax)) {
    flights.push({ ballot, first, batch, voters: 0, sentAt: now, since: now });
    first += batch.count;
  }
  return flights;
}

export interface LeaderFlight extends Flight {
  /**
   * The proposals whose entries are in the batch. Undefined for no-ops and for values recovered from an earlier leader.
   */
  readonly proposals: readonly Proposal[] | undefined;
}

/**
 * R14: maximum bytes in flight for one log, whatever the pipeline depth. The next leader receives these votes in
 * promises, whose size is limited.
 */
const OPEN_BYTES_MAX = 128 * 1024 * 1024;

/** Approximate memory of a proposal, besides its entries. */
const PROPOSAL_BYTES = 512;

/** The flights of a leader. They cover every slot from the watermark up to the next free slot. */
export class LeaderFlights {
  readonly #ctx: Context;
  readonly #ballot: Ballot;
  readonly #all: LeaderFlight[] = [];
  #watermark: number;
  #next: number;
  #progressAt: number;

  constructor(ctx: Context, ballot: Ballot, start: number) {
    this.#ctx = ctx;
    this.#ballot = ballot;
    this.#watermark = start;
    this.#next = start;
    this.#progressAt = ctx.now;
  }

  /** All slots below this one are chosen. */
  get watermark(): number {
    return this.#watermark;
  }

  /** The next free slot. */
  get next(): number {
    return this.#next;
  }

  get isEmpty(): boolean {
    return this.#all.length === 0;
  }

  get all(): readonly LeaderFlight[] {
    return this.#all;
  }

  /** Whether the pipeline takes one more batch. */
  get hasCapacity(): boolean {
    const { pipeline, batchValuesMax } = this.#ctx.options;
    if (this.#all.length * LIMITS.valueBytesMax >= OPEN_BYTES_MAX && bytesOf(this.#all) >= OPEN_BYTES_MAX) return false;
    return this.#all.length < pipeline && this.#next + batchValuesMax <= this.#watermark + LIMITS.slotsAheadMax;
  }

  /** Milliseconds for which flights have been pending without any being chosen; 0 if nothing is in flight. */
  get stuckMs(): number {
    return this.isEmpty ? 0 : this.#ctx.now - this.#progressAt;
  }

  /** Milliseconds for which nothing has been in flight. */
  get restMs(): number {
    return this.isEmpty ? this.#ctx.now - this.#progressAt : 0;
  }

  /**
   * The memory, in bytes, of expired proposals that are still in flight. Entries count twice, because the batch holds a
   * copy.
   */
  get abandonedBytes(): number {
    const abandoned = this.#all.flatMap(({ proposals = [] }) => proposals.filter(({ done }) => done));
    return abandoned.reduce((sum, { entries }) => sum + 2 * entries.bytes.length + PROPOSAL_BYTES, 0);
  }

  /** Gives the next free slots to a batch. No slot of this ballot ever gets another value (R2). */
  add(batch: Batch, proposals: readonly Proposal[] | undefined): LeaderFlight {
    const { now } = this.#ctx;
    if (this.isEmpty) this.#progressAt = now;
    const first = this.#next;
    const flight = { ballot: this.#ballot, first, batch, voters: 0, sentAt: now, since: now, proposals };
    this.#all.push(flight);
    this.#next += batch.count;
    return flight;
  }

  /** Returns the flights that were last sent at least `resendMs` ago, and marks them as sent now. */
  dueAgain(resendMs: number): LeaderFlight[] {
    const { now } = this.#ctx;
    const due = this.#all.filter(({ sentAt }) => now - sentAt >= resendMs);
    for (const flight of due) flight.sentAt = now;
    return due;
  }

  /** Removes and returns the lowest flight if a quorum has voted for it (R9). Flights thus complete in slot order. */
  takeChosen(): LeaderFlight | undefined {
    const lowest = this.#all[0];
    if (lowest === undefined || !this.#ctx.quorum.isPhase2(lowest.voters)) return undefined;
    this.#all.shift();
    this.#watermark = flightEnd(lowest);
    this.#progressAt = this.#ctx.now;
    return lowest;
  }

  /** Asserts the invariants that hold between two steps. */
  checkInvariants(): void {
    const { quorum, options } = this.#ctx;
    let slot = this.#watermark;
    let own = 0;
    for (const { first, batch, voters, proposals } of this.#all) {
      assert(first === slot, 'R10', () => `slot ${slot} is neither chosen nor in flight`);
      assert(voters >> quorum.size === 0, 'R9', () => `slot ${slot} has a vote of no acceptor`);
      if (proposals !== undefined) {
        own++;
        assert(entriesIn(proposals) >= batch.count, 'R12', () => `values from slot ${slot} on have no proposal`);
      }
      slot += batch.count;
    }
    assert(slot === this.#next, 'R10', () => `slot ${this.#next} is not the one after the last that was sent`);
    assert(own <= options.pipeline, 'R14', () => `${own} batches are in flight`);
    const lowest = this.#all[0];
    assert(lowest === undefined || !quorum.isPhase2(lowest.voters), 'R9', () => `a chosen slot is not answered`);
  }
}
