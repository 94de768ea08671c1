/**
 * Unary calls that wait for an answer from the acceptor's state machine. A periodic sweep fails all calls whose
 * deadline has passed, so no call needs a timer of its own.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import type { Fetched, FromAcceptor } from '#shared/paxos/messages.ts';
import type { Clock } from '#shared/base/clock.ts';

export interface Inherited {
  readonly kind: 'inherited';
  readonly isStored: boolean;
}

export type CallAnswer = FromAcceptor | Fetched | Inherited;

interface Waiting {
  readonly done: (answer: CallAnswer) => void;
  readonly failed: (error: SynodError) => void;
  readonly expiresAt: number;
}

/** Prefix of the tokens that address a reply to a unary call rather than to a stream. */
export const CALL = 'u';

/**
 * Longest wait of a call, in milliseconds. During a state transfer the gate can drop an event (R17), and its call would
 * otherwise wait until the caller's deadline, which may be days away.
 */
const WAIT_MS_MAX = 60_000;

export class Calls {
  readonly #clock: Clock;
  readonly #post: (event: AcceptorEvent) => void;
  readonly #waiting = new Map<string, Waiting>();
  #next = 0;
  #isClosed = false;

  constructor(clock: Clock, post: (event: AcceptorEvent) => void) {
    this.#clock = clock;
    this.#post = post;
  }

  /** Builds an event with a new call token, posts it, and resolves with the reply to that token. */
  ask(timeoutMs: number, of: (token: string) => AcceptorEvent): Promise<CallAnswer> {
    if (this.#isClosed) return Promise.reject(closed());
    return new Promise((done, failed) => {
      const token = `${CALL}${this.#next++}`;
      this.#waiting.set(token, { done, failed, expiresAt: this.#clock.now() + Math.min(timeoutMs, WAIT_MS_MAX) });
      this.#post(of(token));
    });
  }

  /** Resolves the call with this token. Does nothing if the call has already ended. */
  settle(token: string, answer: CallAnswer): void {
    this.#waiting.get(token)?.done(answer);
    this.#waiting.delete(token);
  }

  /**
   * Fails all pending calls. No answer or sweep will follow, and a caller left waiting would not try another acceptor.
   */
  close(): void {
    this.#isClosed = true;
    for (const call of this.#waiting.values()) call.failed(closed());
    this.#waiting.clear();
  }

  /** Fails the calls whose deadline has passed. */
  sweep(): void {
    const now = this.#clock.now();
    for (const [token, call] of this.#waiting) {
      if (now < call.expiresAt) continue;
      this.#waiting.delete(token);
      call.failed(
        new SynodError(
          'DEADLINE_EXCEEDED',
          'the journal did not confirm in time; ask again with the same ballot',
          'unknown',
        ),
      );
    }
  }
}

function closed(): SynodError {
  return new SynodError('UNAVAILABLE', 'the journal was closed', 'unknown');
}
