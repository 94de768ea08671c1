/**
 * Logs that a command ended (`shared/machine/retention.ts`). This learner drops them, and has the acceptors drop them. An acceptor that
 * was away meanwhile still reports such a log, and is told again: so no late message and no old disk brings a log back.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import type { QuorumSystem } from '../../../shared/paxos/quorum/quorum.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import type { Learner } from '../../../shared/paxos/learner.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { Acceptors } from '../acceptors.ts';

interface Node {
  readonly replica: Replica;
  readonly quorum: QuorumSystem;
  readonly acceptors: Acceptors;
  readonly machine: Learner;
  onEnded(log: string): void;
}

/** Logs that the acceptors are told of in one tick. */
const TOLD_AT_ONCE = 1_000;
/** Every acceptor. */
const ALL = -1;

export class EndedLogs {
  readonly #node: Node;
  readonly #clock: Clock;
  /** The acceptors that have dropped a log, as far as is known, by log, until all that are heard have. */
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

  /** Drops all logs that were ended. Call it at the start, and after what ended them came as a copy. */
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
    this.#tell(log, 0);
  }

  /** R17: the acceptors are others from now on. Each says for itself that it has dropped a log. */
  reconfigure(): void {
    for (const log of this.#open.keys()) this.#open.set(log, 0);
  }

  /** An acceptor still reports a log that was ended. */
  remind(acceptor: number, log: string): void {
    const by = this.#open.get(log) ?? ALL;
    this.#open.set(log, by & ~(1 << acceptor));
    this.#send(acceptor, log);
  }

  /** An acceptor has dropped the log. */
  dropped(acceptor: number, log: string): void {
    const by = this.#open.get(log);
    if (by === undefined) return;
    this.#open.set(log, by | (1 << acceptor));
    this.#settle(log);
    for (const look of this.#waiting) look();
  }

  /** Call it about once a second: acceptors drop a log when enough learners say so, and messages may be lost. */
  tick(): void {
    for (const [log, by] of [...this.#open].slice(0, TOLD_AT_ONCE)) {
      this.#settle(log);
      if (!this.#open.delete(log)) continue;
      // It goes to the end of the line.
      this.#open.set(log, by);
      this.#tell(log, by);
    }
  }

  /**
   * Resolves when no value can be chosen in the log any more. Rejects with DEADLINE_EXCEEDED if too few acceptors have dropped it in time;
   * they will.
   */
  over(log: string, timeoutMs: number): Promise<void> {
    const isOver = (): boolean => {
      const by = this.#open.get(log);
      return by === undefined || this.#isOver(by);
    };
    if (isOver()) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const look = (): void => {
        if (!isOver()) return;
        cancel();
        this.#waiting.delete(look);
        resolve();
      };
      this.#waiting.add(look);
      const cancel = this.#clock.after(timeoutMs, () => {
        this.#waiting.delete(look);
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

  #tell(log: string, by: number): void {
    for (const { position } of this.#node.acceptors.all) if ((by & (1 << position)) === 0) this.#send(position, log);
  }

  #send(acceptor: number, log: string): void {
    this.#node.acceptors.send(acceptor, { kind: 'ended', log });
  }

  /** Acceptors that are not heard are told when they report the log. */
  #settle(log: string): void {
    const by = this.#open.get(log) ?? 0;
    if (this.#isOver(by) && (this.#node.acceptors.connected & ~by) === 0) this.#open.delete(log);
  }

  /** Whether every quorum has an acceptor that dropped the log. */
  #isOver(by: number): boolean {
    const { quorum } = this.#node;
    const rest = ((1 << quorum.size) - 1) & ~by;
    return !quorum.isPhase1(rest) && !quorum.isPhase2(rest) && !quorum.isFast(rest);
  }
}
