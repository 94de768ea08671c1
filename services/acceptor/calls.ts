/** Unary calls that wait for an answer of the machine. One sweep ends all calls whose deadline has passed, so no call needs a timer. */
import { SynodError } from '../../shared/base/errors.ts';
import type { AcceptorEvent } from '../../shared/paxos/acceptor/acceptor.ts';
import type { Fetched, FromAcceptor } from '../../shared/paxos/messages.ts';
import type { Clock } from '../../shared/base/clock.ts';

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

/** Tokens of calls begin with this. */
export const CALL = 'u';

/** The gate can drop an event (R17). Without this limit, its call would wait until the caller's deadline, which may be days. Milliseconds. */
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

  /** Posts the event that `of` makes with the call's token, and waits for the answer. */
  ask(timeoutMs: number, of: (token: string) => AcceptorEvent): Promise<CallAnswer> {
    if (this.#isClosed) return Promise.reject(closed());
    return new Promise((done, failed) => {
      const token = `${CALL}${this.#next++}`;
      this.#waiting.set(token, { done, failed, expiresAt: this.#clock.now() + Math.min(timeoutMs, WAIT_MS_MAX) });
      this.#post(of(token));
    });
  }

  /** Ends a call. An answer to a call that has ended already is ignored. */
  settle(token: string, answer: CallAnswer): void {
    this.#waiting.get(token)?.done(answer);
    this.#waiting.delete(token);
  }

  /** Ends all calls: no answer and no sweep will come any more, and a caller that waits would not turn to another acceptor. */
  close(): void {
    this.#isClosed = true;
    for (const call of this.#waiting.values()) call.failed(closed());
    this.#waiting.clear();
  }

  /** Ends the calls whose deadline has passed. */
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
