/**
 * A client's session in one log. R12: each proposal keeps one sequence number in all its attempts, so that the log can
 * drop duplicates. The floor is the number up to which the client has all answers. Numbers in use are at most one
 * window above it.
 */
import { randomBytes } from 'node:crypto';
import { assert } from '#shared/base/assert.ts';
import { messageOf } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { CLIENT_KEY_BYTES } from '#shared/machine/client-id.ts';
import { ClientError, abortedError } from './errors.ts';
import { OutOfTime, Waiters } from './waiting.ts';
import type { Deadline } from './waiting.ts';

/** A proposer's response to opening a session. */
interface Opened {
  readonly session: number;
  readonly window: number;
}

/**
 * Creates the random key that the requests of a new session send as `client`. Log entries show only its hash, the
 * client id.
 */
export function newClientKey(): Buffer {
  return randomBytes(CLIENT_KEY_BYTES);
}

export class Session {
  /**
   * The client key, which no other session uses. Every attempt to open the session sends the same key, because an
   * attempt that seemed to fail may have succeeded.
   */
  readonly client: Buffer;
  /** The error of the last attempt to open the session. */
  lastError: unknown;
  readonly #waitingMax: number;
  #opened: Opened | undefined;
  /** The callers that wait while the session is being opened. They are woken with the error, if there is one. */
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

  /** All sequence numbers up to this one are answered. Every attempt sends it to the proposer. */
  get acknowledged(): number {
    return this.#floor;
  }

  /**
   * Resolves with the session id, and calls `open` unless another caller already has. All callers share that call, so
   * `open` must ignore this caller's signal. If it times out, a caller that still has time starts the next one.
   */
  async opened(open: () => Promise<Opened>, deadline: Deadline): Promise<number> {
    const late = (time: string): string =>
      `the session was not opened within ${time}${this.lastError === undefined ? '' : `; last: ${messageOf(this.lastError)}`}`;
    while (this.#opened === undefined) {
      if (deadline.signal?.aborted === true) throw abortedError('none');
      const isOwn = this.#opening === undefined;
      // The caller that starts `open` needs no timer: that call has the same deadline, and gives a more informative
      // error.
      const limit = isOwn ? { signal: deadline.signal } : deadline.limit(late);
      const error = await (this.#opening ?? this.#open(open)).wait(limit);
      if (error === undefined || (error instanceof OutOfTime && !isOwn && !deadline.isOver)) continue;
      // The outcome is none: the proposal was not sent, and opening again would return the same session.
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

  /**
   * Takes a sequence number for one proposal, which must be given back with `end`. Returns undefined if the window is
   * full.
   */
  tryBegin(): number | undefined {
    return this.#waiting.length === 0 && this.#isInWindow() ? this.#next++ : undefined;
  }

  /** Waits for a sequence number. Rejects with RESOURCE_EXHAUSTED if too many calls are already waiting. */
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

  /**
   * Gives back a sequence number whose proposal was answered or abandoned, and wakes callers that now fit in the
   * window.
   */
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

/** Clamps the window size that a proposer reports to the usable range. With 0, nothing would ever be sent. */
export function clampWindow({ window }: { readonly window: number }): number {
  return Math.max(1, Math.min(window, LIMITS.sessionWindow));
}
