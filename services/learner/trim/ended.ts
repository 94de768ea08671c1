/**
 * Removes the logs that a retention command has ended (`shared/machine/retention.ts`), here and at the acceptors. An
 * acceptor that was down meanwhile still sends messages about such a log, and is then notified again. So neither a late
 * message nor an old disk can bring a log back.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Learner } from '#shared/paxos/learner.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { Acceptors } from '../acceptors.ts';

interface Node {
  readonly replica: Replica;
  readonly quorum: QuorumSystem;
  readonly acceptors: Acceptors;
  readonly machine: Learner;
  onEnded(log: string): void;
}

/** Maximum number of ended logs of which the acceptors are notified in one tick. */
const NOTICES_PER_TICK = 1_000;
/** A bit set that contains every acceptor. */
const ALL = -1;

export class EndedLogs {
  readonly #node: Node;
  readonly #clock: Clock;
  /**
   * For each ended log, a bit set of the acceptors that have confirmed dropping it. The entry is removed once enough
   * acceptors, and all connected ones, have.
   */
  readonly #open = new Map<string, number>();
  readonly #waiting = new Set<() => void>();

  constructor(node: Node, clock: Clock) {
    this.#node = node;
    this.#clock = clock;
  }

  /** Whether a log was ended, as far as this learner knows. */
  has(log: string): boolean {
    return this.#node.replica.isGone(log);
  }

  /** Drops all ended logs. Call this at startup, and after a copy has replaced the retention log. */
  dropAll(): void {
    const { replica, machine } = this.#node;
    for (const log of new Set([...machine.names(), ...replica.names()])) this.drop(log);
  }

  /** Drops the log if it was ended. */
  drop(log: string): void {
    const { replica } = this.#node;
    if (!replica.isEnded(log)) return;
    replica.end(log);
    this.#node.onEnded(log);
    this.#open.set(log, 0);
    this.#notify(log, 0);
  }

  /**
   * R17: clears the confirmations after a reconfiguration, because each of the new acceptors must confirm for itself.
   */
  reconfigure(): void {
    for (const log of this.#open.keys()) this.#open.set(log, 0);
  }

  /** Notifies an acceptor again, because it has sent a message about a log that was ended. */
  remind(acceptor: number, log: string): void {
    const by = this.#open.get(log) ?? ALL;
    this.#open.set(log, by & ~(1 << acceptor));
    this.#send(acceptor, log);
  }

  /** Records an acceptor's confirmation that it has dropped the log. */
  dropped(acceptor: number, log: string): void {
    const by = this.#open.get(log);
    if (by === undefined) return;
    this.#open.set(log, by | (1 << acceptor));
    this.#settle(log);
    for (const check of this.#waiting) check();
  }

  /**
   * Repeats the unconfirmed notices. An acceptor drops a log only when enough learners have notified it, and messages
   * may be lost. Call this about once a second.
   */
  tick(): void {
    for (const [log, by] of [...this.#open].slice(0, NOTICES_PER_TICK)) {
      this.#settle(log);
      if (!this.#open.delete(log)) continue;
      // Reinsert the log at the end of the map, so that the next tick starts with other logs.
      this.#open.set(log, by);
      this.#notify(log, by);
    }
  }

  /**
   * Resolves once too few acceptors still have the log to choose a value in it. Rejects with
   * DEADLINE_EXCEEDED after `timeoutMs`, although the removal continues.
   */
  over(log: string, timeoutMs: number): Promise<void> {
    const isOver = (): boolean => {
      const by = this.#open.get(log);
      return by === undefined || this.#isOver(by);
    };
    if (isOver()) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const check = (): void => {
        if (!isOver()) return;
        cancel();
        this.#waiting.delete(check);
        resolve();
      };
      this.#waiting.add(check);
      const cancel = this.#clock.after(timeoutMs, () => {
        this.#waiting.delete(check);
        reject(
          new SynodError(
            'DEADLINE_EXCEEDED',
            `log "${log}" is being ended, and that goes on by itself: acceptors drop a log when enough learners have applied the command. Until then it may take values, which go with it. If this lasts, synodctl status shows learners that are down or not listed`,
            'unknown',
          ),
        );
      });
    });
  }

  #notify(log: string, by: number): void {
    for (const { position } of this.#node.acceptors.all) if ((by & (1 << position)) === 0) this.#send(position, log);
  }

  #send(acceptor: number, log: string): void {
    this.#node.acceptors.send(acceptor, { kind: 'ended', log });
  }

  /**
   * Stops tracking a log once enough acceptors, and all connected ones, have dropped it. The others are notified by
   * `remind` when they mention the log.
   */
  #settle(log: string): void {
    const by = this.#open.get(log) ?? 0;
    if (this.#isOver(by) && (this.#node.acceptors.connected & ~by) === 0) this.#open.delete(log);
  }

  /** Whether every possible quorum contains an acceptor from the bit set `by`, which have dropped the log. */
  #isOver(by: number): boolean {
    const { quorum } = this.#node;
    const rest = ((1 << quorum.size) - 1) & ~by;
    return !quorum.isPhase1(rest) && !quorum.isPhase2(rest) && !quorum.isFast(rest);
  }
}
