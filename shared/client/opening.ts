/** The opening of one session. All proposals that need the session share it, but each waits with its own signal and time limit. */
import { messageOf } from '../base/errors.ts';
import { realClock } from '../process/clock.ts';
import { ClientError } from './errors.ts';
import { OutOfTime } from './retry.ts';
import type { Session } from './session.ts';
import { waitWithin } from './waiters.ts';

export interface Patience {
  /** What remains of the caller's time. Milliseconds. */
  readonly timeoutMs: number;
  /** The caller's time limit, and its name, for errors. */
  readonly wholeMs: number;
  readonly timeoutName: string;
  readonly signal: AbortSignal | undefined;
}

export class Opening {
  /** The same in every attempt, because a failed one may have opened the session. */
  readonly client: Buffer;
  /** Undefined until it is open. */
  session: Session | undefined;
  /** Why the last attempt failed. */
  trouble: unknown;
  #isRunning = false;
  /** Those who wait for the attempt. A race with its promise would keep all who have given up, for as long as it takes. */
  readonly #callers = new Set<(attempt: Promise<Session>) => void>();

  constructor(client: Buffer) {
    this.client = client;
  }

  /**
   * Waits for the session, and calls `open` if nobody is opening it. Others depend on that call, so it must ignore the caller's signal.
   * If it runs out of time, a caller that still has time starts the next one.
   */
  async wait(open: () => Promise<Session>, { timeoutMs, wholeMs, timeoutName, signal }: Patience): Promise<Session> {
    const end = realClock.now() + timeoutMs;
    const late = (): ClientError => {
      const last = this.trouble === undefined ? '' : `; last: ${messageOf(this.trouble)}`;
      const text = `the session was not opened within ${Math.round(wholeMs)} ms (${timeoutName})${last}`;
      return new ClientError('DEADLINE_EXCEEDED', text, 'none');
    };
    // Its own call ends in time, and its error says more.
    for (let isOwn = !this.#isRunning; ; isOwn = false) {
      try {
        const ms = isOwn ? Infinity : end - realClock.now();
        return await waitWithin({ ms, late, signal }, (over) => this.#join(open, over));
      } catch (error) {
        if (error instanceof OutOfTime && !isOwn && realClock.now() < end) continue;
        // Opening a session again returns the first one, so a failed opening has no effect.
        throw error instanceof ClientError ? error.withOutcome('none') : error;
      }
    }
  }

  #join(open: () => Promise<Session>, over: Promise<never>): Promise<Session> {
    if (this.session !== undefined) return Promise.resolve(this.session);
    return new Promise((resolve) => {
      this.#callers.add(resolve);
      over.catch(() => {
        if (this.#callers.delete(resolve)) resolve(over);
      });
      if (!this.#isRunning) void this.#run(open());
    });
  }

  async #run(attempt: Promise<Session>): Promise<void> {
    this.#isRunning = true;
    this.session = await attempt.catch(() => undefined);
    this.#isRunning = false;
    for (const resolve of this.#callers) resolve(attempt);
    this.#callers.clear();
  }
}
