/**
 * Detects an unresponsive learner with a small call, sooner than keepalive pings would. Pings wait 10 s, because on a
 * slow link their replies queue behind large values. The small call can be delayed in the same way, so after a reply
 * that was merely late, detection is left to the pings for a while. Otherwise a watch would keep moving, and each move
 * restarts the transfer of its current revision.
 */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { isTransient } from '#shared/base/retry.ts';
import { realClock } from '#shared/process/clock.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import type { Clock } from '#shared/base/clock.ts';
import { ClusterService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ClientError } from '../errors.ts';

/** An address counts as silent after this many milliseconds without a reply. */
export const SILENT_MS = 2 * DEFAULT_TIMING.tickMs;
/** For this many milliseconds after a late reply, the link counts as slow and is not checked. */
export const SLOW_FOR_MS = 10 * DEFAULT_TIMING.idleMs;

type Asked = Pick<Connection, 'unary'>;

export class Silence {
  readonly #closed: AbortSignal;
  readonly #clock: Clock;
  /** The check in progress on each connection, which all its watches share. */
  readonly #checks = new Map<Asked, Promise<boolean>>();
  #slowUntil = -Infinity;

  constructor(closed: AbortSignal, clock = realClock) {
    this.#closed = closed;
    this.#clock = clock;
  }

  /** Resolves with true if the connection is silent and should be abandoned. Never rejects. */
  check(connection: Asked): Promise<boolean> {
    if (this.#clock.now() < this.#slowUntil) return Promise.resolve(false);
    const check = this.#checks.get(connection) ?? this.#ask(connection).finally(() => this.#checks.delete(connection));
    this.#checks.set(connection, check);
    return check;
  }

  #ask(connection: Asked): Promise<boolean> {
    return new Promise((resolve) => {
      let isLate = false;
      const cancel = this.#clock.after(SILENT_MS, () => {
        isLate = true;
        resolve(true);
      });
      const end = (isAnswered: boolean): void => {
        if (isAnswered && isLate) this.#slowUntil = this.#clock.now() + SLOW_FOR_MS;
        cancel();
        // Not silent: either a reply came, or the connection broke, which ends its watches anyway.
        resolve(false);
      };
      connection
        .unary(
          ClusterService.memberList,
          { linearizable: false },
          { timeoutMs: DEFAULT_TIMING.stallMs, signal: this.#closed },
        )
        .then(
          () => {
            end(true);
          },
          (error: unknown) => {
            end(error instanceof ClientError && !isTransient(error));
          },
        );
    });
  }
}
