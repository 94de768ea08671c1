/** A check that is made once each time that a connection has connected: a name or a port may lead elsewhere then. */
import type { Connection } from '../../platform/grpc/connection.ts';

export class Checks {
  readonly #check: (connection: Connection) => Promise<void>;
  readonly #begun = new Map<Connection, Promise<void>>();
  /** Those whose end is waited for. */
  readonly #watched = new Set<Connection>();

  constructor(check: (connection: Connection) => Promise<void>) {
    this.#check = check;
  }

  /** Resolves once the check has passed. Callers share one that is under way; after a failure, the next caller begins another. */
  pass(connection: Connection): Promise<void> {
    const begun = this.#begun.get(connection);
    if (begun !== undefined) return begun;
    const check = this.#check(connection);
    this.#begun.set(connection, check);
    check.catch(() => {
      if (this.#begun.get(connection) === check) this.forget(connection);
    });
    if (this.#watched.has(connection)) return check;
    this.#watched.add(connection);
    connection.onceDown(() => {
      this.#watched.delete(connection);
      this.forget(connection);
    });
    return check;
  }

  forget(connection: Connection): void {
    this.#begun.delete(connection);
  }
}
