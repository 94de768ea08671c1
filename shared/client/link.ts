/**
 * A client's connection to one address. The only address of a client may be that of a balancer, which chooses a learner
 * for each connection. So there can be a standby connection, for when the learner behind the first has vanished or
 * cannot serve.
 */
import { DEFAULT_TIMING } from '../base/timing.ts';
import type { Connection } from '../rpc/connection.ts';
import type { Clock } from '../base/clock.ts';
import type { ClientError } from './errors.ts';

/** Callers with short time limits must not make a connection for each call. Milliseconds. */
export const SWITCH_EVERY_MS = DEFAULT_TIMING.tickMs;

export class Link {
  readonly #open: () => Connection;
  readonly #clock: Pick<Clock, 'now'>;
  #used: Connection;
  #standby: Connection | undefined;
  #switchedAt = -Infinity;

  constructor(open: () => Connection, clock: Pick<Clock, 'now'>) {
    this.#open = open;
    this.#clock = clock;
    this.#used = open();
  }

  /** The connection for new calls. It connects at the first one. */
  get connection(): Connection {
    return this.#used;
  }

  /**
   * Lets the balancer choose again if another learner may do better. Errors on the standby say nothing about the
   * connection in use. Not for streams that break: a switch can break streams, so each one would cause the next.
   */
  leaveAfter(error: ClientError, failed: Connection): void {
    const isStopped = error.reason === 'log-stopped';
    if (isStopped && failed === this.#used && failed.isUp && failed.unaryCalls === 0) failed.renew();
    else if (isStopped || error.silent || error.code === 'UNAVAILABLE') this.switchFrom(failed);
  }

  /**
   * If new calls still use `failed`, moves them to another connection. `failed` stays open as the standby, because its
   * learner may only be slow, and writes that wait there would end with outcome unknown. For the same reason the
   * standby is not renewed while unary calls wait on it. Calls go back to it if the balancer refuses the new
   * connection.
   */
  switchFrom(failed: Connection): void {
    if (failed !== this.#used || failed.isClosed) return;
    const standby = this.#standby;
    if (failed.isUp) {
      const now = this.#clock.now();
      if ((standby?.unaryCalls ?? 0) > 0 || now - this.#switchedAt < SWITCH_EVERY_MS) return;
      this.#switchedAt = now;
      // Not closed: a caller may hold it between two calls. Its streams break by the next ping, and their readers
      // resume.
      standby?.renew();
    } else if (!failed.hasFailed || standby?.isUp !== true) return;
    this.#used = standby ?? this.#open();
    this.#standby = failed;
  }

  get isClosed(): boolean {
    return this.#used.isClosed && this.#standby?.isClosed !== false;
  }

  /** Closes each connection once its unary calls have ended. */
  retire(): void {
    this.#used.retire();
    this.#standby?.retire();
  }

  close(): void {
    this.#used.close();
    this.#standby?.close();
  }
}
