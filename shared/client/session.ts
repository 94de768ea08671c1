/**
 * One session of a client in a log (R12). Each proposal has one sequence number in all its attempts. The floor is the
 * number up to which the client has all answers; numbers in use are at most a window above it.
 */
import { randomBytes } from 'node:crypto';
import { assert } from '../base/assert.ts';
import { messageOf } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { CLIENT_KEY_BYTES } from '../machine/client-id.ts';
import { ClientError, abortedError } from './errors.ts';
import { OutOfTime, Waiters } from './waiting.ts';
import type { Deadline } from './waiting.ts';

/** What a proposer says of a session that it has opened. */
interface Opened {
  readonly session: number;
  readonly window: number;
}

/** What the requests of a new session send as `client`. Entries show only its hash, the client id. */
export function newClientKey(): Buffer {
  return randomBytes(CLIENT_KEY_BYTES);
}

export class Session {
  /**
   * The client's key, used by no other session. Every attempt to open has the same, because a failed one may have
   * succeeded.
   */
  readonly client: Buffer;
  /** Why the last attempt to open it has failed. */
  lastError: unknown;
  readonly #waitingMax: number;
  #opened: Opened | undefined;
  /** While it is being opened: those who wait for that. They are woken with the error, if there is one. */
  #opening: Waiters<unknown> | undefined;
  readonly #waiting = new Waiters<number>();
  readonly #answered = new Set<number>();
  #next = 1;
  #floor = 0;

  constructor(client: Buffer, waitingMax: number) {
    this.client = client;
    this.#waitingMax = waitingMax;
  }

  /** The slot at which the session was opened; undefined until then. */
  get id(): number | undefined {
    return this.#opened?.session;
  }

  /** All numbers up to this one are answered. Sent with every attempt. */
  get acknowledged(): number {
    return this.#floor;
  }

  /**
   * Resolves with the id. Calls `open` unless another caller has: all share that call, so it must ignore this caller's
   * signal. If it runs out of time, a caller that still has time makes the next one.
   */
  async opened(open: () => Promise<Opened>, deadline: Deadline): Promise<number> {
    const late = (time: string): string =>
      `the session was not opened within ${time}${this.lastError === undefined ? '' : `; last: ${messageOf(this.lastError)}`}`;
    while (this.#opened === undefined) {
      if (deadline.signal?.aborted === true) throw abortedError('none');
      const isOwn = this.#opening === undefined;
      // Its own call ends in time, and its error says more.
      const limit = isOwn ? { signal: deadline.signal } : deadline.limit(late);
      const error = await (this.#opening ?? this.#open(open)).wait(limit);
      if (error === undefined || (error instanceof OutOfTime && !isOwn && !deadline.isOver)) continue;
      // Opening a session again returns the first one, so a failed opening has no effect.
      throw error instanceof ClientError ? error.withOutcome('none') : (error as Error);
    }
    return this.#opened.session;
  }

  #open(open: () => Promise<Opened>): Waiters<unknown> {
    const waiters = (this.#opening = new Waiters<unknown>());
    const end = (error?: unknown): void => {
      this.#opening = undefined;
      waiters.wakeAll(error);
    };
    open().then((opened) => {
      this.#opened = { session: opened.session, window: clampWindow(opened) };
      end();
    }, end);
    return waiters;
  }

  /** A number for one proposal; return it with `end`. Undefined if the window is full. */
  tryBegin(): number | undefined {
    return this.#waiting.length === 0 && this.#isInWindow() ? this.#next++ : undefined;
  }

  /** Waits for a number. Rejects with RESOURCE_EXHAUSTED if too many calls wait already. */
  async begin(deadline: Deadline): Promise<number> {
    if (this.#waiting.length >= this.#waitingMax)
      throw new ClientError(
        'RESOURCE_EXHAUSTED',
        `${this.#waiting.length} proposals wait for room in their session already; the limit is ${this.#waitingMax} (waitingMax)`,
        'none',
      );
    return this.#waiting.wait(
      deadline.limit((time) => `no room in the session within ${time}: too many proposals are on their way`),
    );
  }

  /** The proposal has its answer, or no one will ask for it again. */
  end(sequence: number): void {
    assert(sequence > this.#floor && !this.#answered.has(sequence), 'R12', () => `number ${sequence} ends twice`);
    this.#answered.add(sequence);
    while (this.#answered.delete(this.#floor + 1)) this.#floor++;
    while (this.#waiting.length > 0 && this.#isInWindow()) this.#waiting.wakeFirst(this.#next++);
  }

  #isInWindow(): boolean {
    return this.#next - this.#floor <= (this.#opened?.window ?? 0);
  }
}

/** The window that a proposer names, within what can work. With 0, nothing would ever be sent. */
export function clampWindow({ window }: { readonly window: number }): number {
  return Math.max(1, Math.min(window, LIMITS.sessionWindow));
}
