/** The proposals of a stream that have no answer yet, by their sequence numbers. */
import { LIMITS } from '../base/limits.ts';
import type { ClientError } from './errors.ts';
import { BEHIND_OTHERS, StreamTurns } from './large-values.ts';
import type { Lines } from './large-values.ts';
import type { Refusals } from './refusals.ts';
import { range } from './stream-messages.ts';
import type { ProposalId, Proposed, StreamAnswer } from './types.ts';

/** The caller that waits for one proposal. */
export interface Waiter {
  readonly resolve: (answer: Proposed) => void;
  readonly reject: (error: ClientError) => void;
  /** Ends the caller's time limit. */
  readonly cancel: (() => void) | undefined;
}

export class Unanswered {
  /** By sequence modulo the length. */
  readonly #values: (Uint8Array | undefined)[] = new Array<Uint8Array | undefined>(LIMITS.sessionWindow).fill(
    undefined,
  );
  readonly #waiters = new Map<number, Waiter>();
  #next = 1;
  #floor = 0;
  #length = 0;
  readonly #turns: StreamTurns;

  /** `onTurn`: more may be `ready` now. */
  constructor(largeValues: Lines | undefined, onTurn: () => void) {
    this.#turns = new StreamTurns(largeValues, onTurn);
  }

  /** Why the next value is not `ready`, for people; empty if none waits for its turn. */
  get whyWaiting(): string {
    return this.#turns.isWaiting ? BEHIND_OTHERS : '';
  }

  get length(): number {
    return this.#length;
  }

  /** The number of the next proposal. */
  get next(): number {
    return this.#next;
  }

  /** This one and all before it are answered. */
  get floor(): number {
    return this.#floor;
  }

  add(value: Uint8Array): number {
    const sequence = this.#next++;
    this.#values[sequence % this.#values.length] = value;
    this.#length++;
    return sequence;
  }

  /** Undefined once it is answered. */
  valueOf(sequence: number): Uint8Array | undefined {
    return sequence > this.#floor ? this.#values[sequence % this.#values.length] : undefined;
  }

  /** The numbers from `from` on, below `end`, up to a large value whose turn has not come. */
  ready(from: number, end: number): number[] {
    return this.#turns.ready(range(from, end), (sequence) => this.valueOf(sequence));
  }

  /** The numbers up to `last` that have no answer, without those in `except`. */
  upTo(last: number, except: ReadonlySet<number>): number[] {
    return range(this.#floor + 1, last + 1).filter((each) => this.valueOf(each) !== undefined && !except.has(each));
  }

  wait(sequence: number, waiter: Waiter): void {
    this.#waiters.set(sequence, waiter);
  }

  /** Whoever waits for a proposal does so no longer. */
  leave(sequence: number): Waiter | undefined {
    const waiter = this.#waiters.get(sequence);
    this.#waiters.delete(sequence);
    waiter?.cancel?.();
    return waiter;
  }

  /** The proposal is answered. Returns who waits for it. */
  remove(sequence: number): Waiter | undefined {
    this.#values[sequence % this.#values.length] = undefined;
    this.#length--;
    this.#turns.leave(sequence);
    while (this.#floor + 1 < this.#next && this.#values[(this.#floor + 1) % this.#values.length] === undefined)
      this.#floor++;
    return this.leave(sequence);
  }

  /** Removes the proposals of an answer, and tells those who wait for them. A refusal that nobody waits for goes to `refusals`. */
  settle(answer: StreamAnswer, refusals: Refusals, log: string, idOf: (sequence: number) => ProposalId): void {
    const end = answer.firstSequence + answer.count;
    for (let sequence = answer.firstSequence; sequence < end; sequence++) {
      const waiter = this.remove(sequence);
      if (waiter === undefined) {
        if (answer.kind === 'refused') refusals.add(sequence, answer.error);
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

  /** Visits the ranges of [first, first + count) without an answer. The others were answered on an earlier stream. */
  eachRun(first: number, count: number, visit: (from: number, length: number) => void): void {
    // Both numbers may come from a server.
    let from = Math.max(first, this.#floor + 1);
    const end = Math.min(first + count, this.#next);
    for (let at = from; at <= end; at++) {
      if (at < end && this.valueOf(at) !== undefined) continue;
      if (at > from) visit(from, at - from);
      from = at + 1;
    }
  }
}
