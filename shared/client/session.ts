/**
 * The sequence numbers of one session (R12). Each proposal has one number in all its attempts. The floor is the number up to which the
 * client has all answers; numbers in use are at most a window above it.
 */
import { assert } from '../base/assert.ts';
import { SynodError } from '../base/errors.ts';
import { Fifo } from '../base/fifo.ts';
import { LIMITS } from '../base/limits.ts';

export class Session {
  /** The slot at which the session was opened. */
  readonly id: number;
  /** The client's key or id, used by no other session of the log. */
  readonly client: Buffer;
  readonly #window: number;
  readonly #waitingMax: number;
  readonly #answered = new Set<number>();
  readonly #waiting = new Fifo<Waiter>();
  #waitingCount = 0;
  #next = 1;
  #floor = 0;

  constructor(id: number, client: Buffer, window: number, waitingMax: number) {
    this.id = id;
    this.client = client;
    this.#window = window;
    this.#waitingMax = waitingMax;
  }

  /** All numbers up to this one are answered. Sent with every attempt. */
  get acknowledged(): number {
    return this.#floor;
  }

  /** A number for one proposal; return it with `end`. Undefined if there is no room. */
  tryBegin(): number | undefined {
    return this.#waitingCount === 0 && this.#hasRoom() ? this.#next++ : undefined;
  }

  /** Waits for a number. Throws RESOURCE_EXHAUSTED if too many calls wait already; rejects when `timeout` does. */
  begin(timeout: Promise<never>): Promise<number> {
    if (this.#waitingCount >= this.#waitingMax)
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `${this.#waitingCount} proposals wait for room in their session already; the limit is ${this.#waitingMax} (waitingMax)`,
      );
    return new Promise((resolve, reject) => {
      const waiter: Waiter = { resolve, gone: false };
      this.#waiting.push(waiter);
      this.#waitingCount++;
      timeout.catch((error: unknown) => {
        if (waiter.gone) return;
        waiter.gone = true;
        this.#waitingCount--;
        // While the oldest proposal has no answer, nothing else takes out those that have given up.
        if (this.#waiting.length > 2 * this.#waitingCount) this.#waiting.drop(({ gone }) => gone);
        reject(error instanceof Error ? error : new Error(String(error)));
      });
    });
  }

  /** The proposal has its answer, or no one will ask for it again. */
  end(sequence: number): void {
    assert(sequence > this.#floor && !this.#answered.has(sequence), 'R12', () => `number ${sequence} ends twice`);
    this.#answered.add(sequence);
    while (this.#answered.delete(this.#floor + 1)) this.#floor++;
    for (let waiter = this.#waiting.peek(); waiter !== undefined; waiter = this.#waiting.peek()) {
      if (!waiter.gone) {
        if (!this.#hasRoom()) return;
        waiter.gone = true;
        this.#waitingCount--;
        waiter.resolve(this.#next++);
      }
      this.#waiting.shift();
    }
  }

  #hasRoom(): boolean {
    return this.#next - this.#floor <= this.#window;
  }
}

interface Waiter {
  readonly resolve: (sequence: number) => void;
  /** Served, or no longer interested. */
  gone: boolean;
}

/** The window that a proposer names, within what can work. With 0, nothing would ever be sent. */
export function windowOf({ window }: { readonly window: number }): number {
  return Math.max(1, Math.min(window, LIMITS.sessionWindow));
}
