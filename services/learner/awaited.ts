/**
 * Tells the acceptors which votes somebody waits for at this learner. They send those at once, and all others in
 * batches. A log stays awaited for a tick after its last waiter has left, so that a steady reader causes no messages.
 */
import type { Awaited } from '../../shared/paxos/messages.ts';

interface Interest {
  /** What the acceptors were told. */
  told: Awaited;
  waiters: number;
  /** A waiter has come since the last tick. */
  isRecent: boolean;
}

export interface AwaitedPorts {
  /** To every acceptor that is heard. */
  readonly broadcast: (message: Awaited) => void;
}

export class AwaitedVotes {
  readonly #ports: AwaitedPorts;
  readonly #logs = new Map<string, Interest>();

  constructor(ports: AwaitedPorts) {
    this.#ports = ports;
  }

  /** Somebody waits for whatever is chosen in this log, until the returned function is called, once. */
  attend(log: string): () => void {
    const interest = this.#of(log);
    interest.waiters++;
    interest.isRecent = true;
    if (!interest.told.isAll) this.#tell(interest, { isAll: true });
    return () => {
      interest.waiters--;
    };
  }

  /** This learner's own commands in the log bear this client id. */
  proposesAs(log: string, client: string): void {
    this.#tell(this.#of(log), { client });
  }

  /** What a new stream to an acceptor is to be told. */
  all(): Awaited[] {
    return Array.from(this.#logs.values(), ({ told }) => told);
  }

  tick(): void {
    for (const [log, interest] of this.#logs) {
      if (interest.told.isAll && interest.waiters === 0 && !interest.isRecent) this.#tell(interest, { isAll: false });
      interest.isRecent = false;
      if (!interest.told.isAll && interest.told.client === undefined) this.#logs.delete(log);
    }
  }

  #of(log: string): Interest {
    let interest = this.#logs.get(log);
    if (interest === undefined) {
      interest = { told: { kind: 'awaited', log, isAll: false, client: undefined }, waiters: 0, isRecent: false };
      this.#logs.set(log, interest);
    }
    return interest;
  }

  #tell(interest: Interest, change: Partial<Awaited>): void {
    interest.told = { ...interest.told, ...change };
    this.#ports.broadcast(interest.told);
  }
}
