/**
 * Tells the acceptors in which logs a read, a watch or a subscriber waits at this learner. They send the votes of those at once, and
 * others in batches. A log stays awaited for a tick after its last waiter has left, so that a steady reader causes no messages.
 */
import type { Awaited } from '../../shared/paxos/messages.ts';

interface Interest {
  waiters: number;
  /** Whether a waiter has come since the last tick. */
  isRecent: boolean;
}

export interface AwaitedPorts {
  /** Sends to every acceptor that is heard. */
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
    const interest = this.#logs.getOrInsertComputed(log, () => {
      this.#ports.broadcast({ kind: 'awaited', log, isAll: true });
      return { waiters: 0, isRecent: true };
    });
    interest.waiters++;
    interest.isRecent = true;
    return () => {
      interest.waiters--;
    };
  }

  /** What a new stream to an acceptor is to be told. */
  all(): Awaited[] {
    return Array.from(this.#logs.keys(), (log) => ({ kind: 'awaited', log, isAll: true }));
  }

  tick(): void {
    for (const [log, interest] of this.#logs) {
      if (interest.waiters === 0 && !interest.isRecent) {
        this.#logs.delete(log);
        this.#ports.broadcast({ kind: 'awaited', log, isAll: false });
      }
      interest.isRecent = false;
    }
  }
}
