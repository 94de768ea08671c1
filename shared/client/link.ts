/**
 * A client's connection to one address, with an optional standby connection. A client's only address may be a load
 * balancer, which chooses a learner for each connection. If the learner behind the first connection vanishes or cannot
 * serve, the second one may reach another.
 */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { ClientError } from './errors.ts';

/**
 * The minimum milliseconds between two switches, so that callers with short time limits do not open a connection per
 * call.
 */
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

  /** The connection for new calls. It connects when the first call is made. */
  get connection(): Connection {
    return this.#used;
  }

  /**
   * Reconnects or switches after an error that another learner might not give, so that the load balancer chooses again.
   * Errors on the standby connection are ignored. Do not call this for a broken stream: a switch can itself break
   * streams, so each switch would cause the next.
   */
  leaveAfter(error: ClientError, failed: Connection): void {
    const isStopped = error.reason === 'log-stopped';
    if (isStopped && failed === this.#used && failed.isUp && failed.unaryCalls === 0) failed.renew();
    else if (isStopped || error.silent || error.code === 'UNAVAILABLE') this.switchFrom(failed);
  }

  /**
   * Moves new calls to another connection, if they still use `failed`. `failed` stays open as the standby, because its
   * learner may only be slow, and closing it would make the outcome of waiting writes unknown. For the same reason, the
   * standby is not renewed while unary calls wait on it. If the load balancer refuses the new connection, calls go back
   * to the standby.
   */
  switchFrom(failed: Connection): void {
    if (failed !== this.#used || failed.isClosed) return;
    const standby = this.#standby;
    if (failed.isUp) {
      const now = this.#clock.now();
      if ((standby?.unaryCalls ?? 0) > 0 || now - this.#switchedAt < SWITCH_EVERY_MS) return;
      this.#switchedAt = now;
      // Renew the standby instead of closing it, because a caller may hold it between two calls. Its streams break by
      // the next ping, and their readers resume.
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
