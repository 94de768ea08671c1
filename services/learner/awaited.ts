/**
 * Tracks the logs on which a read, watch or subscriber is waiting at this learner, and reports them to the acceptors.
 * Acceptors send the votes of those logs immediately, and batch all others. A log stays on the list for a tick after
 * its last waiter leaves, so that a steady reader causes no messages.
 */
import type { Awaited } from '#shared/paxos/messages.ts';

interface Interest {
  waiters: number;
  /** Whether a waiter has come since the last tick. */
  isRecent: boolean;
}

export interface AwaitedPorts {
  /** Sends a message to every connected acceptor. */
  readonly broadcast: (message: Awaited) => void;
}

export class AwaitedVotes {
  readonly #ports: AwaitedPorts;
  readonly #logs = new Map<string, Interest>();

  constructor(ports: AwaitedPorts) {
    this.#ports = ports;
  }

  /** Registers a waiter for new values of this log. Call the returned function exactly once, when the wait is over. */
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

  /** Returns the messages that give a newly connected acceptor the current list of awaited logs. */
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
