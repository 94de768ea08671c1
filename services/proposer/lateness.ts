/**
 * How much longer answers may take because the members are overloaded.
 *
 * If hundreds of logs wait for slow members, their rounds all run out of time. They campaign again, proposers take logs from each other,
 * and that work makes the next rounds late as well. So one request at a time is timed, and the time limits follow it. A few logs add
 * nothing: their repeats are no load, and more time would only delay a failover.
 */
import type { ToAcceptor } from '../../shared/paxos/messages.ts';
import type { QuorumSystem } from '../../shared/paxos/quorum/quorum.ts';
import { EXTRA_MS_MAX, HOLD_MS } from './load.ts';

/** A wait counts only if so many logs sent requests during it. */
const MANY_LOGS = 16;
/** A new leader needs so many round trips for its first value: it asks, prepares, loads the session table, and sends. */
const ROUND_TRIPS = 4;

interface Timed {
  readonly log: string;
  readonly at: number;
  /** The logs that sent requests since, up to `MANY_LOGS`. */
  readonly logs: Set<string>;
  /** Positions of the acceptors that answered. */
  answered: number;
}

export class Lateness {
  readonly #quorum: QuorumSystem;
  readonly #usualMs: number;
  #timed: Timed | undefined;
  #now = 0;
  #ms = 0;
  #msAt = 0;

  /** `timeoutMs`: what a phase may take without an addition. Waits up to half of it are usual. */
  constructor(quorum: QuorumSystem, timeoutMs: number) {
    this.#quorum = quorum;
    this.#usualMs = timeoutMs / 2;
  }

  /** The same for other acceptors. */
  with(quorum: QuorumSystem): Lateness {
    return new Lateness(quorum, 2 * this.#usualMs);
  }

  /** To be called for each message to all acceptors. */
  sent(message: ToAcceptor): void {
    if (message.kind !== 'prepare' && message.kind !== 'accept') return;
    const { logs } = (this.#timed ??= { log: message.log, at: this.#now, logs: new Set(), answered: 0 });
    if (logs.size < MANY_LOGS) logs.add(message.log);
  }

  /** To be called for each message of an acceptor. One slow acceptor delays no round, so a quorum ends the wait. */
  heard(acceptor: number, log: string): void {
    if (this.#timed?.log !== log) return;
    this.#timed.answered |= 1 << acceptor;
    if (this.#quorum.isPhase2(this.#timed.answered)) this.#timed = undefined;
  }

  /** The milliseconds to add to time limits from now on. */
  tick(now: number): number {
    this.#now = now;
    const waitedMs = this.#timed?.logs.size === MANY_LOGS ? now - this.#timed.at : 0;
    // A longer wait would add no more, and the request may be lost.
    if (this.#timed !== undefined && now - this.#timed.at > this.#usualMs + EXTRA_MS_MAX / ROUND_TRIPS)
      this.#timed = undefined;
    const ms = waitedMs > this.#usualMs ? Math.min(EXTRA_MS_MAX, Math.floor(ROUND_TRIPS * waitedMs)) : 0;
    if (ms < this.#ms && now - this.#msAt < HOLD_MS) return this.#ms;
    this.#msAt = now;
    return (this.#ms = ms);
  }
}
