/**
 * Keeps the proposals of a stream that have no answer yet, by sequence number, and builds the messages that send them.
 */
import { LIMITS } from '#shared/base/limits.ts';
import type { Proposals } from '#shared/wire/gen/synod/v1/proposer.ts';
import type { ClientError } from './errors.ts';
import type { ProposalId, Proposed, StreamAnswer } from './types.ts';
import { WINDOW_BYTES } from './window.ts';

/** The maximum number of values, and of their bytes, in one message. A single value may be larger. */
const MESSAGE_VALUES = 500;
const MESSAGE_BYTES = 256 * 1024;

/** The caller that waits for one proposal. */
export interface Waiter {
  readonly resolve: (answer: Proposed) => void;
  readonly reject: (error: ClientError) => void;
  /** Cancels the timer of the caller's time limit. */
  readonly cancel: (() => void) | undefined;
}

export class Unanswered {
  /** A ring buffer of the values, indexed by sequence number modulo its length. */
  readonly #values: (Uint8Array | undefined)[] = new Array<Uint8Array | undefined>(LIMITS.sessionWindow).fill(
    undefined,
  );
  readonly #waiters = new Map<number, Waiter>();
  #next = 1;
  #floor = 0;
  #length = 0;
  #sent = 0;
  /** The total size of the unanswered values with sequence numbers up to `sent`. */
  #sentBytes = 0;
  /** Sequence numbers to send again on the current stream. */
  readonly #again = new Set<number>();
  /**
   * Summarizes the refused values that no caller waits for: the first one, their count, and the first error with an
   * outcome that covers them all.
   */
  #refused: { readonly first: number; readonly count: number; readonly error: ClientError } | undefined;

  get length(): number {
    return this.#length;
  }

  /** The sequence number of the next proposal. */
  get next(): number {
    return this.#next;
  }

  /** All proposals up to and including this sequence number are answered. */
  get floor(): number {
    return this.#floor;
  }

  /** The greatest sequence number that was sent in this session. */
  get sent(): number {
    return this.#sent;
  }

  add(value: Uint8Array): number {
    const sequence = this.#next++;
    this.#values[sequence % this.#values.length] = value;
    this.#length++;
    return sequence;
  }

  /** Returns the value of a proposal, or undefined once the proposal is answered. */
  valueOf(sequence: number): Uint8Array | undefined {
    return sequence > this.#floor ? this.#values[sequence % this.#values.length] : undefined;
  }

  /** Returns the sequence numbers that were sent and have no answer, except those in `except`. */
  inFlight(except: ReadonlySet<number>): number[] {
    const all = Array.from({ length: Math.max(0, this.#sent - this.#floor) }, (_, at) => this.#floor + 1 + at);
    return all.filter((each) => this.valueOf(each) !== undefined && !except.has(each));
  }

  /** Marks every proposal in flight from `first` on for resending, in order. */
  resendFrom(first: number, except: ReadonlySet<number>): void {
    const again = this.inFlight(except).filter((sequence) => sequence >= first || this.#again.has(sequence));
    this.#again.clear();
    for (const sequence of again) this.#again.add(sequence);
  }

  /** Marks all unanswered proposals as never sent, for the start of a new session. */
  unsend(): void {
    this.#sent = this.#floor;
    this.#sentBytes = 0;
    this.#again.clear();
  }

  /**
   * Builds the next message. Consecutive retries come first. If there are none, it takes new values with sequence
   * numbers below `end`, as far as the byte window allows.
   */
  take(end: number): Omit<Proposals, 'progress'> | undefined {
    const message = { firstSequence: 0, payloads: [] as Uint8Array[], acknowledged: this.#floor };
    const { payloads } = message;
    let bytes = 0;
    /**
     * Adds a proposal to the message, or skips it if it is answered. Returns false if it does not fit or is not
     * consecutive.
     */
    const add = (sequence: number): boolean => {
      const value = this.valueOf(sequence);
      if (value === undefined) return true;
      bytes += value.length;
      if (payloads.length === 0) message.firstSequence = sequence;
      else if (sequence !== message.firstSequence + payloads.length) return false;
      else if (bytes > MESSAGE_BYTES || payloads.length === MESSAGE_VALUES) return false;
      payloads.push(value);
      return true;
    };
    for (const sequence of this.#again) {
      if (!add(sequence)) break;
      this.#again.delete(sequence);
    }
    if (payloads.length > 0) return { ...message, retry: true };
    while (this.#sent + 1 < Math.min(end, this.#next) && this.#sentBytes < WINDOW_BYTES && add(this.#sent + 1))
      this.#sentBytes += this.valueOf(++this.#sent)?.length ?? 0;
    return payloads.length > 0 ? { ...message, retry: false } : undefined;
  }

  wait(sequence: number, waiter: Waiter): void {
    this.#waiters.set(sequence, waiter);
  }

  /** Detaches and returns the caller that waits for a proposal. The proposal itself stays. */
  leave(sequence: number): Waiter | undefined {
    const waiter = this.#waiters.get(sequence);
    this.#waiters.delete(sequence);
    waiter?.cancel?.();
    return waiter;
  }

  /** Removes an answered proposal, and returns the caller that waits for it. */
  remove(sequence: number): Waiter | undefined {
    if (sequence <= this.#sent) this.#sentBytes -= this.valueOf(sequence)?.length ?? 0;
    this.#values[sequence % this.#values.length] = undefined;
    this.#length--;
    while (this.#floor + 1 < this.#next && this.#values[(this.#floor + 1) % this.#values.length] === undefined)
      this.#floor++;
    return this.leave(sequence);
  }

  /** Removes the proposals of an answer, and resolves or rejects the callers that wait for them. */
  settle(answer: StreamAnswer, log: string, idOf: (sequence: number) => ProposalId): void {
    const end = answer.firstSequence + answer.count;
    for (let sequence = answer.firstSequence; sequence < end; sequence++) {
      const waiter = this.remove(sequence);
      if (waiter === undefined) {
        if (answer.kind === 'refused') this.#addRefusal(sequence, answer.error);
        continue;
      }
      if (answer.kind === 'refused') waiter.reject(answer.error);
      else {
        const { ballot, leader, firstSlot, firstSequence } = answer;
        const slot = firstSlot + sequence - firstSequence;
        waiter.resolve({ log, id: idOf(sequence), slot, ballot, leader });
      }
    }
  }

  #addRefusal(sequence: number, newest: ClientError): void {
    const { first = sequence, count = 0, error = newest } = this.#refused ?? {};
    const all = newest.outcome === 'unknown' ? error.withOutcome('unknown') : error;
    this.#refused = { first, count: count + 1, error: all };
  }

  /** Throws if a value was refused that no caller waited for. This is how `write` and `finish` report refusals. */
  throwIfRefused(): void {
    if (this.#refused === undefined) return;
    const { first, count, error } = this.#refused;
    const which = count === 1 ? `value ${first} was` : `${count} values from number ${first} on were`;
    throw error.with({ message: `${which} refused: ${error.message}` });
  }

  /**
   * Visits each run of unanswered proposals in [first, first + count). The others were already answered on an earlier
   * stream.
   */
  eachRun(first: number, count: number, visit: (from: number, length: number) => void): void {
    // Clamp the range: `first` and `count` may come from a server, and cannot be trusted.
    let from = Math.max(first, this.#floor + 1);
    const end = Math.min(first + count, this.#next);
    for (let at = from; at <= end; at++) {
      if (at < end && this.valueOf(at) !== undefined) continue;
      if (at > from) visit(from, at - from);
      from = at + 1;
    }
  }
}
