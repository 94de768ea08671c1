/**
 * Finds a silent learner before pings do. They wait 10 s, because on a slow link their answers come behind large
 * values. A small call has the same trouble, so a client whose call was only late leaves the matter to the pings for a
 * while: each move begins a revision anew.
 */
import { DEFAULT_TIMING } from '../../base/timing.ts';
import { isTransient } from '../../base/retry.ts';
import { realClock } from '../../process/clock.ts';
import type { Connection } from '../../rpc/connection.ts';
import type { Clock } from '../../base/clock.ts';
import { ClusterService } from '../../wire/gen-store/etcd/rpc.ts';
import { ClientError } from '../errors.ts';

/** After so long without an answer, an address counts as silent. Milliseconds. */
export const SILENT_MS = 2 * DEFAULT_TIMING.tickMs;
/** How long a link counts as slow after a late answer. Milliseconds. */
export const SLOW_FOR_MS = 10 * DEFAULT_TIMING.idleMs;

type Asked = Pick<Connection, 'unary'>;

export class Silence {
  readonly #closed: AbortSignal;
  readonly #clock: Clock;
  /** All watches of a connection share one call. */
  readonly #checks = new Map<Asked, Promise<boolean>>();
  #slowUntil = -Infinity;

  constructor(closed: AbortSignal, clock = realClock) {
    this.#closed = closed;
    this.#clock = clock;
  }

  /** Resolves with true if the connection should be left. It never rejects. */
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
        // A connection that breaks ends its watches by itself.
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
