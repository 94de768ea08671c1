/**
 * The connections of a store's client: one for each address. The only address may be that of a balancer, which chooses a learner for each
 * connection. So it has a spare connection, for when the learner behind the first has vanished or is cut off.
 */
import type { Connection } from '../../platform/grpc/connection.ts';
import type { Clock } from '../../ports/clock.ts';

/** Callers with short time limits must not make a connection for each call. Milliseconds. */
export const TURN_EVERY_MS = 1_000;

export class Connections {
  readonly #open: (address: string) => Connection;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #used = new Map<string, Connection>();
  readonly #spares = new Map<string, Connection>();
  #turnedAt = -Infinity;

  constructor(open: (address: string) => Connection, clock: Pick<Clock, 'now'>) {
    this.#open = open;
    this.#clock = clock;
  }

  /** The connection for new calls to this address. It connects at the first call. */
  to(address: string): Connection {
    const connection = this.#used.get(address) ?? this.#open(address);
    this.#used.set(address, connection);
    return connection;
  }

  /** The same, if there is one already. */
  get(address: string): Connection | undefined {
    return this.#used.get(address);
  }

  /**
   * If new calls still use `failed`, moves them to another connection. `failed` stays open as the spare, because its learner may only be slow, and
   * writes that wait there would end with outcome unknown. For the same reason the spare is not renewed while unary calls wait on it.
   * Calls go back to it if the balancer refuses the new connection.
   */
  turnFrom(failed: Connection): void {
    const { address } = failed;
    if (failed !== this.#used.get(address)) return;
    const spare = this.#spares.get(address);
    if (failed.isUp) {
      const now = this.#clock.now();
      if ((spare?.unaryCalls ?? 0) > 0 || now - this.#turnedAt < TURN_EVERY_MS) return;
      this.#turnedAt = now;
      // Not closed: a caller may hold it between two calls. Its streams break by the next ping; watches and renewals resume.
      spare?.renew();
    } else if (!failed.hasFailed || spare?.isUp !== true) return;
    this.#used.set(address, spare ?? this.#open(address));
    this.#spares.set(address, failed);
  }

  isSpare(connection: Connection): boolean {
    return this.#spares.get(connection.address) === connection;
  }

  close(): void {
    for (const connection of [...this.#used.values(), ...this.#spares.values()]) connection.close();
  }
}
